# Every container has its own swarm-shim process. The program is linked statically against musl, so that it uses only
# tens of KiB of memory and needs no shared libraries.
file(GLOB shim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
file(GLOB shim_headers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.h)
list(APPEND shim_sources ${PROJECT_SOURCE_DIR}/base/overlayfs.c)
set(shim ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/swarm-shim)
# The kernel's headers are searched after musl's (-idirafter), because some file names occur in both.
execute_process(COMMAND ${MUSL_GCC} -print-multiarch OUTPUT_VARIABLE multiarch OUTPUT_STRIP_TRAILING_WHITESPACE)
if(CMAKE_C_COMPILER_ID STREQUAL GNU) # musl-gcc is a wrapper, which would otherwise call the distribution's gcc
	set(real_gcc REALGCC=${CMAKE_C_COMPILER})
	set(gcc_options ${SW_ZERO_INIT})
endif()
add_custom_command(OUTPUT ${shim}
	COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
	COMMAND ${CMAKE_COMMAND} -E env ${real_gcc} ${MUSL_GCC} -std=gnu2x ${gcc_options} -D_GNU_SOURCE -Os -static -s -Wall -Wextra -Werror
		-Wno-format-truncation -fno-asynchronous-unwind-tables -ffunction-sections
		-Wl,--gc-sections -idirafter /usr/include -idirafter /usr/include/${multiarch}
		-I ${PROJECT_SOURCE_DIR} ${shim_sources} -o ${shim}
	DEPENDS ${shim_sources} ${shim_headers}
	COMMENT "Building the static swarm-shim"
	VERBATIM)
add_custom_target(swarm-shim ALL DEPENDS ${shim})
install(PROGRAMS ${shim} DESTINATION ${SW_INSTALL_DIR})
