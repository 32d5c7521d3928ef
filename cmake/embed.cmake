# sw_embed(TARGET TABLE HEADER FILE...): compiles the files into the target, as `const struct embedded_file TABLE[]`.
# HEADER declares the struct and the table. Each row is {name, start, end}, and the last row is zeroed.
function(sw_embed TARGET TABLE HEADER)
	set(source ${CMAKE_CURRENT_BINARY_DIR}/${TABLE}.c)
	set(declarations "#include \"${HEADER}\"\n")
	set(rows)
	set(section .rodata)
	set(prefix "") # of C names in assembly
	if(APPLE)
		set(section __TEXT,__const)
		set(prefix _)
	endif()
	foreach(file ${ARGN})
		get_filename_component(name ${file} NAME)
		string(MAKE_C_IDENTIFIER "${TABLE}_${name}" symbol)
		if(APPLE) # its linker would otherwise be free to move the end label away from the data
			set(end_directive ".alt_entry _${symbol}_end\\n")
		endif()
		string(APPEND declarations
			"__asm__(\".pushsection ${section}\\n${prefix}${symbol}: .incbin \\\"${file}\\\"\\n"
			"${end_directive}${prefix}${symbol}_end: .byte 0\\n.popsection\");\n"
			"__attribute__((visibility(\"hidden\"))) extern const char ${symbol}[], ${symbol}_end[];\n")
		# A compiler cache does not see what .incbin reads, so the source itself has to change with the file.
		get_source_file_property(is_generated ${file} GENERATED)
		if(NOT is_generated)
			file(SHA256 ${file} digest)
			string(APPEND declarations "struct content_${digest};\n")
			set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
		endif()
		string(APPEND rows "\t{\"${name}\", ${symbol}, ${symbol}_end},\n")
	endforeach()
	file(CONFIGURE OUTPUT ${source}
		CONTENT "${declarations}const struct embedded_file ${TABLE}[] = {\n${rows}\t{0},\n};\n")
	set_source_files_properties(${source} PROPERTIES OBJECT_DEPENDS "${ARGN}")
	target_sources(${TARGET} PRIVATE ${source})
endfunction()
