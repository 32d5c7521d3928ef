cmake_minimum_required(VERSION 3.25...4.4) # cmake/tools.cmake requires 4.4, and says when an older one will do
project(swarm VERSION 0.7.0 LANGUAGES C)

include(cmake/tools.cmake)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
	set(CMAKE_BUILD_TYPE Release)
endif()

option(SW_WERROR "Treat warnings as errors" OFF)
if(DEFINED ENV{SW_WERROR}) # CI sets it; it also overrides the choice of an existing build directory
	set(SW_WERROR "$ENV{SW_WERROR}" CACHE BOOL "Treat warnings as errors" FORCE)
endif()
option(SW_CLIENT_ONLY "Build only swarmctl, and no tests" ${APPLE})
option(SW_FUZZ "Build the fuzzers (clang only)" OFF)
option(SW_TESTS "Build the tests" ON)
option(SW_STATIC_RAFT "Link libraft statically" OFF)
set(SW_SANITIZE "" CACHE STRING "Sanitizers, in the syntax of -fsanitize=")

include(cmake/flags.cmake)
include(cmake/library.cmake)
include(cmake/embed.cmake)
include(cmake/packages.cmake)

# All programs except swarmctl are installed in this directory. Do not change the path: the configuration of every
# existing container refers to swarm-shim in this directory.
set(SW_INSTALL_DIR libexec/swarm-node)

add_subdirectory(base)
add_subdirectory(proto)
add_subdirectory(runtime)
add_subdirectory(cli)
if(SW_CLIENT_ONLY)
	return()
endif()
add_subdirectory(manager)
add_subdirectory(overlay)
add_subdirectory(agent)
if(SW_TESTS)
	enable_testing()
	add_subdirectory(tests)
endif()
