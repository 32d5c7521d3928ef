#include "cli/names/local_project.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/project/project.h"
#include "cli/service/project_files.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"

#include <sys/stat.h>
#include <unistd.h>

/* ---- the files ---- */

struct reading_files {
	enum pipe_policy pipes;
	bool has_spared_pipe;
};

static int read_file(void *arg, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	struct reading_files *r = arg;
	struct stat st;

	if (sw_streq(path, "-"))
		return sw_fail(err, SW_EPRECOND, "standard input is the command's");
	bool is_pipe = stat(path, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode) &&
		       !sw_streq(path, "/dev/null");

	if (!is_pipe || r->pipes == PIPES_READ)
		return sw_read_file(path, max_bytes, ret, ret_len, err);
	r->has_spared_pipe = true;
	return sw_fail(err, SW_EPRECOND, "%s is a pipe", path);
}

/* `pairs` has the form KEY=NAME. */
static void add_objects(struct catalog *c, enum name_kind kind, char *const *pairs)
{
	for (; pairs != NULL && *pairs != NULL; pairs++) {
		sw_autofree char *key = sw_strndup(*pairs, strcspn(*pairs, "="));

		catalog_add(c, (struct catalog_entry){kind, *pairs + strlen(key) + 1, key,
						      .is_own = true});
	}
}

static void fill_catalog(const struct compose_result *files, struct catalog *c)
{
	sw_autofree char *network = sw_asprintf("%s_default", files->name);

	catalog_add(c, (struct catalog_entry){NAME_STACK, files->name, .is_own = true});
	for (size_t i = 0; i < files->outline->n_services; i++) {
		char *key = files->outline->services[i]->name;
		sw_autofree char *name = sw_asprintf("%s_%s", files->name, key);
		const char *container = compose_find_value(files->container_names, key);

		catalog_add(c, (struct catalog_entry){NAME_SERVICE, name, key, files->name,
						      (char *)container, .is_own = true});
	}
	add_objects(c, NAME_VOLUME, files->volume_names);
	add_objects(c, NAME_NETWORK, files->network_names);
	add_objects(c, NAME_SECRET, files->secret_names);
	add_objects(c, NAME_CONFIG, files->config_names);
	if (compose_find_value(files->network_names, "default") == NULL)
		catalog_add(c, (struct catalog_entry){NAME_NETWORK, network, "default",
						      .is_own = true});
}

/* To other commands, such as `run`, the options --file and --env-file mean something else. */
static bool has_options_for_files(const struct command *c)
{
	return command_is_of_compose(c) || sw_skip_prefix(c->name, "stack ") != NULL;
}

bool local_project_load(const struct cli *cli, const char *name, enum pipe_policy pipes,
			struct local_project *ret)
{
	sw_auto(project_files) struct project_files files = {0};
	struct reading_files reading = {pipes};
	struct compose_options options = {.name = name,
					  .read = read_file,
					  .arg = &reading,
					  .compose_rules = true,
					  .skip_stack_spec = true,
					  .skip_env_files = true};

	*ret = (struct local_project){0};
	if (has_options_for_files(cli->command))
		project_files_read_options(cli, &files, &options);
	bool is_valid = compose_load(&options, &ret->files) == 0;

	/* An env file that was not read might have given the project another name. */
	ret->has_pipe = reading.has_spared_pipe;
	ret->is_loaded = is_valid && !ret->has_pipe;
	if (ret->is_loaded)
		fill_catalog(&ret->files, &ret->catalog);
	return ret->is_loaded;
}

void local_project_fini(struct local_project *p)
{
	compose_result_fini(&p->files);
	catalog_fini(&p->catalog);
	free(p->earlier_context);
}

/* ---- the cluster ---- */

int local_project_pin(struct cli *cli, struct local_project *p, struct sw_error *err)
{
	sw_autofree char *earlier = sw_strdup(cli_selected_context(cli));

	if (cli_pin_context(cli, p->files.context, err) != 0)
		return err->code;
	if (!sw_streq(earlier, cli_selected_context(cli))) {
		client_free(take_ptr(&cli->client));
		p->earlier_context = take_ptr(&earlier);
	}
	return 0;
}

void local_project_unpin(struct cli *cli, struct local_project *p)
{
	if (p->earlier_context == NULL)
		return;
	client_free(take_ptr(&cli->client));
	free(cli->current_context_name);
	cli->current_context_name = take_ptr(&p->earlier_context);
}

int local_project_enter(struct cli *cli, struct local_project *p, struct sw_error *err)
{
	struct client *c;
	int rc = local_project_pin(cli, p, err) ?: cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = project_check_claim(c, cli_reporter(cli), &p->files, err);
	if (rc != 0)
		local_project_unpin(cli, p);
	return rc;
}

/* ---- folders ---- */

/* `source` is as in a ProjectSource. */
static char *key_of_folder(const char *source)
{
	return *source == '.' && (source[1] == 0 || sw_skip_prefix(source, "../") != NULL)
		       ? sw_strdup(source)
		       : sw_asprintf("./%s", source);
}

/* `host_path` is NULL unless the folder is an ordinary path on a node. */
static void add_folder(struct local_project *p, const char *source, const char *host_path)
{
	sw_autofree char *place = project_source_path(p->files.name, source);
	sw_autofree char *name = member_display_name(host_path ?: place);
	sw_autofree char *key = key_of_folder(source);

	catalog_add(&p->catalog, (struct catalog_entry){NAME_VOLUME, name, key, .is_own = true});
}

int local_project_add_folders(struct cli *cli, struct local_project *p, struct sw_error *err)
{
	sw_auto(facts) struct facts facts = {.stack_name = p->files.name};
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0 || facts_read(c, FACT_PROJECT, &facts, err) != 0)
		return err->code;
	const Pb__Project *record = facts.project->project;

	for (size_t i = 0; record != NULL && i < record->n_sources; i++) {
		const Pb__ProjectSource *s = record->sources[i];
		bool is_in_place = s->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST;

		add_folder(p, s->name, is_in_place ? s->host_path : NULL);
	}
	return 0;
}

static bool has_folder(const struct local_project *p, const char *source)
{
	sw_autofree char *key = key_of_folder(source);

	for (size_t i = 0; i < p->catalog.n_entries; i++)
		if (sw_streq(p->catalog.entries[i].key ?: "", key))
			return true;
	return false;
}

char *local_project_find_folder(struct local_project *p, const char *path)
{
	sw_autofree char *cwd = getcwd(NULL, 0);
	sw_autofree char *absolute = sw_path_resolve(cwd ?: p->files.project_dir, path);
	sw_autofree char *from_here = project_source_name(p->files.project_dir, absolute);
	sw_autofree char *as_written = sw_path_clean(path);

	if (has_folder(p, from_here))
		return key_of_folder(from_here);
	/* Its backups may be all that is left of it. */
	if (!has_folder(p, as_written))
		add_folder(p, as_written, NULL);
	return key_of_folder(as_written);
}
