# Benchmarks print figures and assert nothing. tests/bench/run runs them.
add_executable(bench_leader bench_leader.c)
target_link_libraries(bench_leader PRIVATE sw_flags sw_leader)
add_executable(bench_fleet bench_fleet.c)
target_link_libraries(bench_fleet PRIVATE sw_flags sw_agent_cluster)
target_link_options(bench_fleet PRIVATE -Wl,--wrap=msg_unpack)
add_executable(bench_floor bench_floor.c)
target_link_libraries(bench_floor PRIVATE sw_flags sw_container sw_overlay_kernel)
sw_test(unit.bench_ratios unit /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/beside/test_ratios.py)
