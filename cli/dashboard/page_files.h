/**
 * The dashboard's static files: the contents of the "page" directory, plus the fonts. They are
 * compiled into the program by cmake/embed.cmake.
 */
#pragma once

struct embedded_file {
	const char *name;
	const char *data; /* the file's first byte */
	const char *end;  /* one past the file's last byte */
};

/** Terminated by an entry whose name is NULL. */
extern const struct embedded_file page_files[];
