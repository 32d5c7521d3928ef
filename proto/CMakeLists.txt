# The .proto files are compiled into the build directory. Include a generated header with a path such as
# "proto/types.pb-c.h".
set(protos routing preview volume types deploy overview store control dispatch ca raft local peer health task_access probe project history adopt saved_cluster logins buildkit)
list(TRANSFORM protos APPEND .proto OUTPUT_VARIABLE proto_files)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${proto_files})
include(${PROJECT_SOURCE_DIR}/cmake/rpc_signatures.cmake)
list(REMOVE_ITEM proto_files health.proto buildkit.proto) # their services are not ours
sw_rpc_signatures(${CMAKE_CURRENT_BINARY_DIR}/signatures.h ${proto_files})
set(generated_sources)
pkg_get_variable(PROTOBUFC_INCLUDE libprotobuf-c includedir)
foreach(p ${protos})
	file(STRINGS ${p}.proto imports REGEX "^import \"[a-z_]+\\.proto\"")
	string(REGEX MATCHALL "[a-z_]+\\.proto" imports "${imports}")
	add_custom_command(
		OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/${p}.pb-c.c ${CMAKE_CURRENT_BINARY_DIR}/${p}.pb-c.h
		COMMAND ${PROTOC_C} --proto_path=${CMAKE_CURRENT_SOURCE_DIR}
			--proto_path=${PROTOBUFC_INCLUDE} --proto_path=${PROTOBUF_INCLUDE}
			--c_out=${CMAKE_CURRENT_BINARY_DIR} ${p}.proto
		DEPENDS ${p}.proto ${imports})
	list(APPEND generated_sources ${CMAKE_CURRENT_BINARY_DIR}/${p}.pb-c.c)
endforeach()
add_library(sw_schema STATIC ${generated_sources})
target_include_directories(sw_schema PUBLIC ${CMAKE_CURRENT_BINARY_DIR} ${PROJECT_BINARY_DIR})
target_link_libraries(sw_schema PUBLIC PkgConfig::PROTOBUFC)
target_compile_options(sw_schema PRIVATE -w)

sw_library(proto TOPICS backup container data image monitor network node operator preview route standby DEPS base schema)
sw_library(condition DIR condition DEPS proto)
sw_library(deploy DIR deploy DEPS proto)
sw_library(pki DIR pki DEPS base PACKAGES PkgConfig::OPENSSL)
sw_library(rpc DIR rpc DEPS base proto pki PACKAGES PkgConfig::NGHTTP2 PkgConfig::OPENSSL PkgConfig::UV)

# llhttp must reject a header that ends in a bare CR. Version 9 always does; earlier ones need their strict mode.
if(LLHTTP_FOUND)
	add_library(llhttp ALIAS PkgConfig::LLHTTP)
else()
	add_library(llhttp STATIC ${LLHTTP_SOURCES}/llhttp.c ${LLHTTP_SOURCES}/api.c ${LLHTTP_SOURCES}/http.c)
	target_include_directories(llhttp SYSTEM PUBLIC ${LLHTTP_INCLUDE})
	target_compile_definitions(llhttp PUBLIC LLHTTP_STRICT_MODE=1)
	target_compile_options(llhttp PRIVATE -w -fno-strict-aliasing)
endif()
sw_library(http DIR http DEPS base PACKAGES llhttp PkgConfig::UV)
