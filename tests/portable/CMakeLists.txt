foreach(name calls install-deps)
	sw_test(portable.${name} unit ${CMAKE_CURRENT_SOURCE_DIR}/${name})
endforeach()
