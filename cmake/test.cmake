# sw_test(NAME LABELS COMMAND...): adds a test, whose times go to test-times.txt in the build directory. LABELS is a
# list. The command may be the name of a target. The exit status 77 means that the test was skipped.
function(sw_test NAME LABELS PROGRAM)
	if(TARGET ${PROGRAM})
		set(PROGRAM $<TARGET_FILE:${PROGRAM}>)
	endif()
	set(timeout 1800)
	if(LABELS MATCHES "unit|wire|fuzz")
		set(timeout 900)
	endif()
	add_test(NAME ${NAME} COMMAND measure ${CMAKE_BINARY_DIR}/test-times.txt ${NAME} ${PROGRAM} ${ARGN})
	set_tests_properties(${NAME} PROPERTIES LABELS "${LABELS}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77)
endfunction()

# sw_test_sources(TARGET SOURCE...): adds sources that several tests share, and compiles each only once. They are linked
# as objects, because many replace a function of the product, and the linker would not take those from a library.
function(sw_test_sources TARGET)
	foreach(source ${ARGN})
		file(REAL_PATH ${source} path)
		file(RELATIVE_PATH object ${PROJECT_SOURCE_DIR} ${path})
		string(MAKE_C_IDENTIFIER ${object} object)
		if(NOT TARGET ${object})
			add_library(${object} OBJECT ${path})
			target_link_libraries(${object} PRIVATE sw_test_flags sw_schema llhttp PkgConfig::NL)
		endif()
		target_sources(${TARGET} PRIVATE $<TARGET_OBJECTS:${object}>)
	endforeach()
endfunction()
