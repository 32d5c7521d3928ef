# The tests in this directory need a browser, so they are run by tests/page/run instead of CTest.
add_executable(fake_cluster fake_cluster.c fake_past.c)
target_link_libraries(fake_cluster PRIVATE sw_flags sw_control)
