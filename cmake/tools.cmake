# Swarm is written in C23, and is developed and tested with GCC 16 and CMake 4.4.
#
# Its packages are built inside Debian 12, so that they run with an old glibc, and the demo and the client are built with
# whatever a fresh system offers. The scripts for those set SW_STOCK_TOOLS. .ci/newest-glibc checks that Debian 12's
# compiler still parses every source.
option(SW_STOCK_TOOLS "Accept the older compiler and CMake of a stable distribution" OFF)

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)

function(sw_require_tool NAME FOUND WANTED)
	if(FOUND VERSION_LESS WANTED AND NOT SW_STOCK_TOOLS)
		message(FATAL_ERROR "Swarm needs ${NAME} ${WANTED}, but this is ${FOUND}. "
			"Install it, or build with this one by adding -DSW_STOCK_TOOLS=ON")
	endif()
endfunction()

sw_require_tool(CMake ${CMAKE_VERSION} 4.4)
if(CMAKE_C_COMPILER_ID STREQUAL GNU)
	sw_require_tool(GCC ${CMAKE_C_COMPILER_VERSION} 16)
endif()
