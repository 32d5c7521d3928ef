add_executable(reference_tables tables.c)
target_link_libraries(reference_tables PRIVATE sw_flags sw_cli sw_compose)

set(generate ${CMAKE_CURRENT_SOURCE_DIR}/generate $<TARGET_FILE:reference_tables> $<TARGET_FILE:swarm-agentd>)
add_custom_target(reference COMMAND ${generate} write VERBATIM)
add_dependencies(reference reference_tables swarm-agentd)

sw_test(wire.reference wire ${generate} check)
