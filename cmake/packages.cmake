# Finds all third-party libraries and tools. Their Debian packages are listed in deploy/packages.list.
find_package(PkgConfig REQUIRED)
find_package(Iconv REQUIRED) # a part of the C library, except on a Mac
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(PROTOBUFC REQUIRED IMPORTED_TARGET libprotobuf-c)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl>=3)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(ARCHIVE REQUIRED IMPORTED_TARGET libarchive)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-0.1)
pkg_check_modules(LLHTTP QUIET IMPORTED_TARGET libllhttp)
if(NOT LLHTTP_FOUND) # Debian 12 ships it only as C sources
	find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp REQUIRED)
	find_path(LLHTTP_INCLUDE llhttp.h HINTS /usr/share/include/llhttp REQUIRED)
endif()
find_library(WSLAY wslay REQUIRED) # a WebSocket library
find_path(WSLAY_INCLUDE wslay/wslay.h REQUIRED)
if(NOT SW_CLIENT_ONLY)
	set(font_need REQUIRED)
endif()
find_path(B612_FONT_DIR B612-Regular.otf PATHS /usr/share/fonts/opentype/b612 ${font_need}) # the dashboard's font
find_program(HB_SUBSET hb-subset ${font_need}) # removes unused glyphs from that font
find_program(PROTOC_C protoc-c REQUIRED)
# protoc-c finds this file by itself only if protobuf has the same prefix, which is not so in Homebrew.
find_path(PROTOBUF_INCLUDE google/protobuf/descriptor.proto REQUIRED)
if(SW_CLIENT_ONLY)
	return()
endif()

pkg_check_modules(RAFT REQUIRED IMPORTED_TARGET raft>=0.22)
pkg_check_modules(SQLITE REQUIRED IMPORTED_TARGET sqlite3)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(XXHASH REQUIRED libxxhash>=0.8.1) # only its header is used
pkg_check_modules(NL REQUIRED IMPORTED_TARGET libnl-3.0)
pkg_check_modules(NFTABLES REQUIRED IMPORTED_TARGET libnftables)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp)
find_program(MUSL_GCC musl-gcc REQUIRED)
if(SW_TESTS)
	pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)
	pkg_check_modules(CONNTRACK REQUIRED IMPORTED_TARGET libnetfilter_conntrack)
endif()
if(SW_STATIC_RAFT)
	find_library(RAFT_STATIC_LIBRARY libraft.a REQUIRED)
	set_target_properties(PkgConfig::RAFT PROPERTIES INTERFACE_LINK_LIBRARIES ${RAFT_STATIC_LIBRARY})
endif()
