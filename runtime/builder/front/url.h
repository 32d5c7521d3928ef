/** Reads the URLs that name a build context, or a source of ADD. Does no I/O. */
#pragma once

#include "base/error.h"

/** No member is NULL. */
struct bld_git_url {
	char *remote;   /* what git is given */
	char *ref;      /* a branch, a tag, a commit or HEAD */
	char *subdir;   /* may be empty */
	char *checksum; /* how the commit's ID must begin; may be empty */
	bool keep_git_dir, skip_submodules;
};

bool bld_url_is_http(const char *text);
/** As in Docker, an HTTP URL names a repository only if its path ends in ".git". */
bool bld_url_is_git(const char *text);
/** Parses REMOTE[?KEY=VALUE&…][#REF[:SUBDIR]]. The caller frees `ret`, even after an error. */
int bld_git_url_parse(const char *text, struct bld_git_url *ret,
		      struct sw_error *err) SW_MUST_CHECK;
void bld_git_url_fini(struct bld_git_url *url);
/** The name that a download gets in a directory. The caller frees it. */
char *bld_url_file_name(const char *url);
/** Returns the URL without a login, for messages. The caller frees it. */
char *bld_url_without_login(const char *url);
