# rt_driver is a minimal stand-in for the agent. runtime.sh uses it to test the container runtime.
add_executable(rt_driver rt_driver.c)
target_link_libraries(rt_driver PRIVATE sw_flags sw_container sw_image sw_volume)
add_dependencies(rt_driver swarm-shim)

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

# These tests run real nodes on this host. Each script creates and removes its own cluster.
set(bin_dir ${CMAKE_BINARY_DIR}/bin)
add_test(NAME integration.runtime
	COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/runtime.sh ${bin_dir})
set(integration_tests integration.runtime)
file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.sh)
foreach(script ${scripts})
	get_filename_component(name ${script} NAME_WE)
	if(name STREQUAL lib OR name STREQUAL runtime)
		continue()
	endif()
	add_test(NAME integration.${name} COMMAND ${script})
	set_tests_properties(integration.${name} PROPERTIES ENVIRONMENT SWARM_BIN=${bin_dir})
	list(APPEND integration_tests integration.${name})
endforeach()
# Of the sample applications, these three guard against lost data. tests/apps/run tests them all.
add_test(NAME integration.apps COMMAND ${PROJECT_SOURCE_DIR}/tests/apps/run storage board import)
set_tests_properties(integration.apps PROPERTIES ENVIRONMENT SWARM_BIN=${bin_dir})
list(APPEND integration_tests integration.apps)
add_test(NAME integration.compare COMMAND ${PROJECT_SOURCE_DIR}/tests/compare/run)
add_test(NAME integration.compare_life COMMAND ${PROJECT_SOURCE_DIR}/tests/compare/run --life)
set_tests_properties(integration.compare integration.compare_life PROPERTIES ENVIRONMENT SWARM_BIN=${bin_dir})
list(APPEND integration_tests integration.compare integration.compare_life)
add_test(NAME integration.combinations COMMAND ${PROJECT_SOURCE_DIR}/tests/combinations/run --from 2 --steps 20)
set_tests_properties(integration.combinations PROPERTIES ENVIRONMENT SWARM_BIN=${bin_dir})
list(APPEND integration_tests integration.combinations)
add_test(NAME integration.old_release_0_1 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/old_release.sh 2b36ae86)
set_tests_properties(integration.old_release_0_1 PROPERTIES ENVIRONMENT "SWARM_BIN=${bin_dir};LAB=oldrel1")
add_test(NAME integration.old_release_0_2 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/old_release.sh 0bc165bf)
set_tests_properties(integration.old_release_0_2 PROPERTIES ENVIRONMENT "SWARM_BIN=${bin_dir};LAB=oldrel2")
list(APPEND integration_tests integration.old_release_0_1 integration.old_release_0_2)
add_test(NAME integration.daily COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/api/daily.sh)
set_tests_properties(integration.daily PROPERTIES ENVIRONMENT SWARM_BIN=${bin_dir})
list(APPEND integration_tests integration.daily)
set_tests_properties(${integration_tests} PROPERTIES TIMEOUT 1800 LABELS integration SKIP_RETURN_CODE 77)
# These tests take minutes each. CI runs them, but `tests/run` skips them by default.
set(long_tests acme adopt adopt_stack api_changes api_cluster api_host apps autolock beside_docker chaos clones
	clouds combinations compare compare_life alerts http_public bad_release compose_rules containers daily dashboard devices
	docker faults firewall hostile http http_faults
	image_kills ingress installer interruptions members monitoring names node_limits old_release
	operations_docs ports project_data project_files reboots registries release sidecars ssh task_access
	history logs troubleshooting up_down upgrade volume_backups volume_limits volume_moves volume_snapshot volume_standby
	address_change distribution rotate settings tags)
# These keep a processor busy for minutes, some by building a release before the last. Only `tests/run slow` runs them.
set(slow_tests atsea dockerfile downgrade multistage old_release_0_1 old_release_0_2 package ports_upgrade vm)
foreach(label long slow)
	list(TRANSFORM ${label}_tests PREPEND integration.)
	set_tests_properties(${${label}_tests} PROPERTIES LABELS "integration;${label}")
endforeach()
# The vm test emulates a machine, which is slow. The alerts test causes 28 faults at once. Reserve three processors for
# each, so that few tests run alongside it.
set_tests_properties(integration.vm integration.alerts PROPERTIES PROCESSORS 3)
# The longest tests start first, so that none of them runs alone at the end.
foreach(name apps old_release disk rotate settings tags)
	set_tests_properties(integration.${name} PROPERTIES COST 100)
endforeach()
