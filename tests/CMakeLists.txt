# Each unit/test_NAME.c is built as a separate program. Special comments in that file control the build:
#   // links: a b     the libraries to link. No others are linked, so a forbidden dependency causes a link error.
#   // with: lib/x.c  additional sources, relative to tests/
#   // runs: x        a program that the test starts, and that must therefore be built first
#   // wraps: f       redirects calls to f to the test's __wrap_f. Use this if the real f has to be linked too.
file(GLOB unit_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/test_*.c)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${unit_tests})
foreach(source ${unit_tests})
	get_filename_component(name ${source} NAME_WE)
	file(STRINGS ${source} libraries REGEX "^// links: " LIMIT_COUNT 1)
	string(REPLACE "// links: " "" libraries "${libraries}")
	string(REPLACE " " ";" libraries "${libraries}")
	file(STRINGS ${source} extra_sources REGEX "^// with: " LIMIT_COUNT 1)
	string(REPLACE "// with: " "" extra_sources "${extra_sources}")
	string(REPLACE " " ";" extra_sources "${extra_sources}")
	file(STRINGS ${source} programs REGEX "^// runs: " LIMIT_COUNT 1)
	string(REPLACE "// runs: " "" programs "${programs}")
	string(REPLACE " " ";" programs "${programs}")
	file(STRINGS ${source} wrapped_functions REGEX "^// wraps: " LIMIT_COUNT 1)
	string(REPLACE "// wraps: " "" wrapped_functions "${wrapped_functions}")
	string(REPLACE " " ";" wrapped_functions "${wrapped_functions}")
	add_executable(${name} ${source} ${extra_sources})
	target_compile_options(${name} PRIVATE -O0 -U_FORTIFY_SOURCE) # optimizing a test costs more time than it saves
	foreach(function ${wrapped_functions})
		target_link_options(${name} PRIVATE -Wl,--wrap=${function})
	endforeach()
	if(programs)
		add_dependencies(${name} ${programs})
	endif()
	target_link_libraries(${name} PRIVATE sw_flags PkgConfig::CMOCKA PkgConfig::JANSSON)
	if(name STREQUAL test_flows OR lib/net_probe.c IN_LIST extra_sources)
		target_link_libraries(${name} PRIVATE PkgConfig::CONNTRACK) # an independent view of the kernel's table
	endif()
	foreach(library ${libraries})
		target_link_libraries(${name} PRIVATE sw_${library})
	endforeach()
	target_compile_definitions(${name} PRIVATE
		SW_TEST_DATA="${CMAKE_CURRENT_SOURCE_DIR}/data"
		SW_CASES_DIR="${PROJECT_SOURCE_DIR}/../shared/cases")
	add_test(NAME unit.${name} COMMAND ${name})
	set_tests_properties(unit.${name} PROPERTIES TIMEOUT 600 LABELS unit SKIP_RETURN_CODE 77)
endforeach()
# These two tests use the same port, so they must not run at the same time.
set_tests_properties(unit.test_commands unit.test_join PROPERTIES RESOURCE_LOCK manager_port)

# Links all of each layer of cli/ with nothing but the layers that it declares.
file(CONFIGURE OUTPUT empty_main.c CONTENT "int main(void) { return 0; }\n")
foreach(layer tunnel client output service ssh backup map image project deploy)
	add_executable(layer_${layer} ${CMAKE_CURRENT_BINARY_DIR}/empty_main.c)
	set_target_properties(layer_${layer} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
	target_link_libraries(layer_${layer} PRIVATE sw_flags -Wl,--no-gc-sections
		-Wl,--whole-archive $<TARGET_FILE:sw_cli_${layer}> -Wl,--no-whole-archive sw_cli_${layer})
endforeach()

foreach(suite sim wire reference fuzz bench page portable integration)
	if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${suite}/CMakeLists.txt)
		add_subdirectory(${suite})
	endif()
endforeach()
