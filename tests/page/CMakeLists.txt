# The tests in this directory need a browser. tests/page/run starts them.
add_executable(fake_cluster fake_cluster.c fake_past.c)
target_link_libraries(fake_cluster PRIVATE sw_flags sw_control)
