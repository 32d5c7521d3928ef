/** The files in page/ and the fonts, compiled into the program (cmake/embed.cmake). */
#pragma once

struct embedded_file {
	const char *name;
	const char *data, *end; /* the first byte, and one past the last */
};

/** Terminated by an entry whose name is NULL. */
extern const struct embedded_file page_files[];
