# rt_driver is a minimal stand-in for the agent. runtime.sh uses it to test the container runtime.
add_executable(rt_driver rt_driver.c)
target_link_libraries(rt_driver PRIVATE sw_flags sw_container sw_image sw_volume)
add_dependencies(rt_driver swarm-shim)

# saved_driver lets saved_cluster.sh read a state or a release from a backup target.
add_executable(saved_driver saved_driver.c)
target_link_libraries(saved_driver PRIVATE sw_flags sw_cli_backup)

# upgrade.sh needs programs that pose as a later release. They are built from the normal sources, but with
# SW_NEXT_RELEASE defined, which raises the version numbers in proto/format_version.c.
foreach(program manager:swarm-managerd agent:swarm-agentd cli:swarmctl)
	string(REPLACE ":" ";" program ${program})
	list(GET program 0 directory)
	list(GET program 1 name)
	add_executable(next-${name} ${PROJECT_SOURCE_DIR}/${directory}/main.c
		${PROJECT_SOURCE_DIR}/proto/format_version.c)
	target_compile_definitions(next-${name} PRIVATE SW_NEXT_RELEASE)
	target_link_libraries(next-${name} PRIVATE sw_flags sw_${directory})
	set_target_properties(next-${name} PROPERTIES OUTPUT_NAME ${name}
		RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/next)
endforeach()
foreach(name swarm-shim swarm-nft swarm-tar swarm-mirror swarm-dockerd)
	add_custom_command(TARGET next-swarm-agentd POST_BUILD
		COMMAND ${CMAKE_COMMAND} -E create_symlink ../${name} ${CMAKE_BINARY_DIR}/bin/next/${name})
endforeach()

# These tests run real nodes on this host. A line in a script's header makes it a test, and gives its tier and about how
# long it takes (see tests/README.md). A script may have several lines, each with a name and arguments:
#   # Test: functional, 40 s
#   # Test old_release_hold: slow, 470 s: hold
set(folders adopt backup container data deploy guides image install journeys monitor network node operator preview route standby timing)
list(TRANSFORM folders APPEND /*.sh OUTPUT_VARIABLE patterns)
file(GLOB required CONFIGURE_DEPENDS *.sh ${patterns})
list(FILTER required EXCLUDE REGEX "/(lib|guides/images)\\.sh$")
file(GLOB optional CONFIGURE_DEPENDS api/*.sh ../*/run)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${required} ${optional})
set(tiers "journey|functional|threads|timing|slow")
foreach(script ${required} ${optional})
	file(STRINGS ${script} lines REGEX "^# Test( [a-z0-9_]+)?: ")
	if(NOT lines AND script IN_LIST required)
		message(FATAL_ERROR "${script}: expected a line such as \"# Test: functional, 40 s\"")
	endif()
	foreach(line ${lines})
		if(NOT line MATCHES "^# Test ?([a-z0-9_]*): (${tiers}), ([0-9]+) s(: (.+))?$")
			message(FATAL_ERROR "${script}: expected \"# Test[ NAME]: ${tiers}, N s[: ARGUMENTS]\", found \"${line}\"")
		endif()
		set(name "${CMAKE_MATCH_1}")
		set(tier ${CMAKE_MATCH_2})
		set(seconds ${CMAKE_MATCH_3})
		separate_arguments(arguments UNIX_COMMAND "${CMAKE_MATCH_5}")
		if(name STREQUAL "")
			get_filename_component(name ${script} NAME_WE)
		endif()
		set(labels integration ${tier})
		if(tier STREQUAL functional AND seconds LESS 70) # CI runs the short ones first
			list(APPEND labels short)
		elseif(tier STREQUAL functional)
			list(APPEND labels long)
		endif()
		sw_test(${tier}.${name} "${labels}" ${script} ${arguments})
		set_tests_properties(${tier}.${name} PROPERTIES COST ${seconds} # the longest tests start first
			ENVIRONMENT "SWARM_BIN=${CMAKE_BINARY_DIR}/bin;TEST_TIER=${tier}")
		if(tier STREQUAL timing)
			set_tests_properties(${tier}.${name} PROPERTIES RUN_SERIAL ON)
		endif()
	endforeach()
endforeach()
