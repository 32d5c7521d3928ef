include(${PROJECT_SOURCE_DIR}/cmake/test.cmake)
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold HAS_GOLD)
if(HAS_GOLD) # it links the hundreds of test programs several times faster
	add_link_options(-fuse-ld=gold)
endif()

add_executable(measure lib/measure.c)
target_link_libraries(measure PRIVATE sw_flags)

# Optional cases from other projects, which tests/README.md describes.
set(cases_dir "$ENV{SWARM_TEST_CASES}")
if(NOT cases_dir)
	set(cases_dir "${PROJECT_SOURCE_DIR}/../shared/cases")
endif()

add_library(sw_test_flags INTERFACE)
target_link_libraries(sw_test_flags INTERFACE sw_flags PkgConfig::CMOCKA PkgConfig::JANSSON)
target_compile_options(sw_test_flags INTERFACE -O0 -U_FORTIFY_SOURCE) # optimizing a test costs more time than it saves
target_compile_definitions(sw_test_flags INTERFACE
	CMOCKA_DISABLE_DEPRECATION_WARNINGS # cmocka 1 lacks what version 2 recommends instead
	SW_TEST_DATA="${CMAKE_CURRENT_SOURCE_DIR}/data"
	SW_CASES_DIR="${cases_dir}")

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
	add_executable(${name} ${source})
	sw_test_sources(${name} ${extra_sources})
	foreach(function ${wrapped_functions})
		target_link_options(${name} PRIVATE -Wl,--wrap=${function})
	endforeach()
	if(programs)
		add_dependencies(${name} ${programs})
	endif()
	target_link_libraries(${name} PRIVATE sw_test_flags)
	if(name STREQUAL test_flows OR lib/net_probe.c IN_LIST extra_sources)
		target_link_libraries(${name} PRIVATE PkgConfig::CONNTRACK) # an independent view of the kernel's table
	endif()
	foreach(library ${libraries})
		target_link_libraries(${name} PRIVATE sw_${library})
	endforeach()
	sw_test(unit.${name} unit ${name})
endforeach()
sw_test(unit.lives unit /usr/bin/python3 -B -m lives.test_lives)
sw_test(unit.replies unit /usr/bin/python3 -B -m replies.test_replies)
set_tests_properties(unit.lives unit.replies PROPERTIES ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/compare)
sw_test(unit.obedient_rules unit /usr/bin/python3 -B -m obedient.test_rules)
set_tests_properties(unit.obedient_rules PROPERTIES ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/combinations)
sw_test(unit.counts_judge unit /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/counts/test_judge.py)
# These two tests use the same port, so they must not run at the same time.
set_tests_properties(unit.test_commands unit.test_join PROPERTIES RESOURCE_LOCK manager_port)
# The longest tests start first, so that none of them runs alone at the end.
set_tests_properties(unit.test_commands unit.test_manager unit.test_forward unit.test_rule_changes PROPERTIES COST 100)

# Links all of each layer of cli/ with nothing but the layers that it declares.
file(CONFIGURE OUTPUT empty_main.c CONTENT "int main(void) { return 0; }\n")
foreach(layer tunnel client output service ssh backup map image project names deploy)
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
