foreach(name build-output calls install-deps old-keyring settings tools)
	sw_test(portable.${name} unit ${CMAKE_CURRENT_SOURCE_DIR}/${name})
endforeach()
sw_test(portable.client unit ${CMAKE_CURRENT_SOURCE_DIR}/client $<TARGET_FILE:swarmctl>)
