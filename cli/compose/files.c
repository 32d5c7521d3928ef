/* Finds the default stack files, as Compose does when the user specifies none. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"

enum { SEARCH_DEPTH_MAX = 64 }; /* directories to search, including the current one */

const char *const compose_default_names[] = {"compose.yaml", "compose.yml", "docker-compose.yml",
					     "docker-compose.yaml", NULL};
const char *const compose_override_names[] = {"compose.override.yml", "compose.override.yaml",
					      "docker-compose.override.yml",
					      "docker-compose.override.yaml", NULL};

static bool file_exists(struct compose_loader *l, const char *path)
{
	sw_autofree char *text = NULL;
	struct sw_error ignored;
	size_t len;

	return loader_read_file(l, path, YAML_BYTES_MAX, &text, &len, &ignored) != SW_ENOTFOUND;
}

static void warn_about_others(struct compose_loader *l, const char *directory, const char *chosen,
			      const char *const *others)
{
	for (; *others != NULL; others++) {
		sw_autofree char *path = sw_asprintf("%s%s", directory, *others);

		if (file_exists(l, path))
			diag_report_at(l->diag, DIAG_WARNING,
				       loader_add_source(l, l->scopes[0], path, "", 0), 0, 0, NULL,
				       "this file is ignored, because %s is used instead", chosen);
	}
}

/*
 * Returns the path of the first candidate that exists in `directory`, or NULL. `directory` is a
 * path prefix, such as "" or "../".
 */
static char *find_first_existing_file(struct compose_loader *l, const char *directory,
				      const char *const *candidates)
{
	for (; *candidates != NULL; candidates++) {
		sw_autofree char *path = sw_asprintf("%s%s", directory, *candidates);

		if (!file_exists(l, path))
			continue;
		warn_about_others(l, directory, *candidates, candidates + 1);
		return take_ptr(&path);
	}
	return NULL;
}

/*
 * Returns the files listed in COMPOSE_FILE. If that variable is not set, searches upward from the
 * current directory for a file with a default name. In that case, the result is the file that was
 * found, followed by its override file if there is one.
 *
 * Variables are looked up in `cwd_scope`, which combines the environment with the current
 * directory's .env file.
 */
char **find_default_stack_files(const struct scope *cwd_scope)
{
	const char *file_list = scope_get_var(cwd_scope, "COMPOSE_FILE");
	const char *separator = scope_get_var(cwd_scope, "COMPOSE_PATH_SEPARATOR");
	sw_autofree char *directory =
		cwd_scope->outer /* --project-directory */ ? sw_asprintf("%s/", cwd_scope->dir)
							   : sw_strdup("");

	if (!sw_is_empty(file_list))
		return sw_strv_split(file_list, sw_is_empty(separator) ? ':' : *separator);
	for (int i = 0; i < SEARCH_DEPTH_MAX; i++) {
		sw_autofree char *file = find_first_existing_file(cwd_scope->loader, directory,
								  compose_default_names),
				 *parent = NULL;

		if (file != NULL) {
			sw_autofree char *override = find_first_existing_file(
				cwd_scope->loader, directory, compose_override_names);
			char **files = sw_strv_add(NULL, file);

			return override != NULL ? sw_strv_add(files, override) : files;
		}
		parent = sw_asprintf("%s../", directory);
		free(directory);
		directory = take_ptr(&parent);
	}
	return NULL;
}
