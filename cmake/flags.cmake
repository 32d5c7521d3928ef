# Compiler flags for all our own code. Generated code gets only the include paths.
add_library(sw_flags INTERFACE)
target_compile_options(sw_flags INTERFACE
	-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wconversion -Wvla
	-Wno-sign-conversion -Wno-missing-field-initializers
	-fno-omit-frame-pointer -fno-strict-aliasing)
target_compile_definitions(sw_flags INTERFACE _GNU_SOURCE SW_VERSION="${PROJECT_VERSION}")
target_include_directories(sw_flags INTERFACE ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR})
if(SW_WERROR)
	target_compile_options(sw_flags INTERFACE -Werror)
endif()
if(CMAKE_C_COMPILER_ID MATCHES "Clang")
	target_compile_options(sw_flags INTERFACE -Wno-gnu-variable-sized-type-not-at-end)
endif()

# Since GCC 15, {0} clears only the first member of a union. The code that protoc-c generates needs all of a oneof
# cleared, or unpacking frees a wild pointer. Padding is cleared too, so that none of the stack is sent or stored.
include(CheckCompilerFlag)
check_compiler_flag(C -fzero-init-padding-bits=all HAS_ZERO_INIT_OPTION)
if(HAS_ZERO_INIT_OPTION)
	set(SW_ZERO_INIT -fzero-init-padding-bits=all)
endif()
add_compile_options(${SW_ZERO_INIT})

set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(SW_SANITIZE)
	add_compile_options(-fsanitize=${SW_SANITIZE} -fno-sanitize-recover=all)
	add_link_options(-fsanitize=${SW_SANITIZE})
elseif(CMAKE_BUILD_TYPE STREQUAL "Release")
	add_compile_options(-D_FORTIFY_SOURCE=2 -fstack-protector-strong -ffunction-sections -fdata-sections)
	if(APPLE)
		add_link_options(-Wl,-dead_strip)
	else()
		add_link_options(-Wl,--gc-sections -Wl,-z,relro,-z,now -pie -s)
	endif()
	set(CMAKE_C_FLAGS_RELEASE "-O2")
endif()
if(SW_FUZZ)
	# The unit tests run in this build too, so it only counts branches. Tracing each comparison costs a function call.
	# libFuzzer still sees the arguments of strcmp() and memcmp().
	add_compile_options(-fsanitize=fuzzer-no-link -fno-sanitize-coverage=trace-cmp,stack-depth,indirect-calls)
	# With fixed addresses, a program need not relocate the sanitizers' large tables each time it starts.
	add_link_options(-no-pie)
	# The shared runtime links faster than the static one, about which gold also prints a hundred warnings each time.
	execute_process(COMMAND ${CMAKE_C_COMPILER} -print-file-name=libclang_rt.asan-${CMAKE_SYSTEM_PROCESSOR}.so
		OUTPUT_VARIABLE asan_runtime OUTPUT_STRIP_TRAILING_WHITESPACE)
	if(IS_ABSOLUTE "${asan_runtime}")
		get_filename_component(asan_directory ${asan_runtime} DIRECTORY)
		add_link_options(-shared-libsan -Wl,-rpath,${asan_directory})
	endif()
endif()
