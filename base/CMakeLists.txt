sw_library(base PACKAGES PkgConfig::UV PkgConfig::OPENSSL PkgConfig::JANSSON Iconv::Iconv pthread m)
if(SW_CLIENT_ONLY)
	set_source_files_properties(curl.c log_files.c overlayfs.c PROPERTIES HEADER_FILE_ONLY ON) # only nodes need them
endif()
