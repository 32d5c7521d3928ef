# Tests our RPC server with a stock gRPC client (python3-grpcio). The test encodes its messages by hand, so no gRPC
# code generator is needed.
set(generated_dir ${CMAKE_CURRENT_BINARY_DIR})
pkg_get_variable(PROTOBUFC_INCLUDE libprotobuf-c includedir)
add_custom_command(
	OUTPUT ${generated_dir}/wire.pb-c.c ${generated_dir}/wire.pb-c.h
	COMMAND ${PROTOC_C} --proto_path=${CMAKE_CURRENT_SOURCE_DIR} --proto_path=${PROTOBUFC_INCLUDE}
		--c_out=${generated_dir} wire.proto
	DEPENDS wire.proto)
add_library(wire_schema STATIC ${generated_dir}/wire.pb-c.c)
target_compile_options(wire_schema PRIVATE -w)
target_link_libraries(wire_schema PUBLIC PkgConfig::PROTOBUFC)
target_include_directories(wire_schema PUBLIC ${generated_dir})
add_executable(wire_server server.c)
target_link_libraries(wire_server PRIVATE sw_flags sw_rpc wire_schema)
sw_test(wire.grpc wire /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/test_wire.py
	$<TARGET_FILE:wire_server>)

sw_test(wire.released wire /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/released.py check ${CMAKE_BINARY_DIR}/bin)
