/** The fonts and the files in page/. cmake/embed.cmake compiles them into the program. */
#pragma once

struct embedded_file {
	const char *name;
	const char *data, *end; /* the first byte, and one past the last */
};

/** Terminated by an entry whose name is NULL. */
extern const struct embedded_file page_files[];
