/* `init USER@HOST`: installs Swarm over ssh, creates a cluster there, and selects its context. */
#include "cli/cmd/cmd.h"

#include "base/fs.h"
#include "base/str.h"
#include "cli/backup/backup_file.h"
#include "cli/backup/credentials.h"
#include "cli/backup/passphrase.h"
#include "cli/client/context.h"
#include "cli/cmd/init.h"
#include "cli/cmd/settings.h"
#include "cli/deploy/docker_data.h"
#include "cli/ssh/remote.h"
#include "cli/tunnel/saved.h"
#include "proto/msg.h"

/* A context that leads only to this host may be replaced: its cluster is gone. */
static int check_name_is_free(const char *name, const struct ssh *s, struct sw_error *err)
{
	sw_auto(context) struct context old = {0};
	sw_autofree char *path = context_path(name);

	if (!sw_path_exists(path) ||
	    (context_load(name, &old, err) == 0 && sw_strv_len(old.addresses) == 1 &&
	     sw_streq(old.addresses[0], s->destination.url)))
		return 0;
	return sw_fail(err, SW_EEXIST, "context %s already exists: choose another name with --name",
		       name);
}

static int install_if_needed(const struct ssh *s, const struct release *release,
			     struct remote_state *state, struct sw_error *err)
{
	int rc;

	if (state->has_agent && state->has_relay) {
		printf("Swarm %s is already installed\n", state->version);
		return 0;
	}
	if (release->location == NULL)
		return sw_fail(err, SW_EPRECOND, NO_RELEASE_TEXT);
	rc = remote_install(s, release, err) ?: remote_describe(s, state, err);
	if (rc == 0 && !state->has_relay)
		return sw_fail(err, SW_EUNSUPP,
			       "this release is too old to be managed over ssh: name a newer one "
			       "with --release");
	return rc;
}

/* ---- the call of `init` on the host ---- */

static char **add_file(char **words, const char *option, const char *text)
{
	return *text != 0 ? sw_strv_add(sw_strv_add(words, option), text) : words;
}

static int add_target_files(const struct cli *cli, char ***words, struct sw_error *err)
{
	sw_automsg Pb__BackupTargetSpec *spec = NULL;

	if (init_read_target(cli, &spec, err) != 0)
		return err->code;
	sw_autofree char *credentials = credentials_format(spec);

	*words = add_file(*words, "password-file", spec->password);
	*words = add_file(*words, "credentials", credentials);
	*words = add_file(*words, "ssh-key", spec->ssh_key);
	*words = add_file(*words, "known-hosts", spec->known_hosts);
	return 0;
}

/* The backup is opened here too, so that a wrong passphrase shows before anything is installed. */
static int add_passphrase(struct cli *cli, char ***words, struct sw_error *err)
{
	char *passphrase = NULL;
	struct backup backup;
	int rc = passphrase_read(cli, /* confirm */ false, &passphrase, err)
			 ?: backup_read(cli_option_value(cli, "from-backup"), passphrase, &backup,
					err);

	if (rc == 0) {
		backup_fini(&backup);
		*words = add_file(*words, "passphrase-file", passphrase);
	}
	passphrase_free(passphrase);
	return rc;
}

/* The host may be in another time zone. The last of several values counts. */
static int add_state_time(const struct cli *cli, char ***words, struct sw_error *err)
{
	int64_t until_ms;

	if (init_read_state_time(cli, &until_ms, err) != 0)
		return err->code;
	sw_autofree char *word = sw_asprintf("--state-at=%lld", (long long)(until_ms / 1000));

	if (until_ms != 0)
		*words = sw_strv_add(*words, word);
	return 0;
}

/* Sets *words to a call of a function of remote.sh. The caller frees it, even after an error. */
static int compose_call(struct cli *cli, char ***words, struct sw_error *err)
{
	bool has_backup = cli_option_value(cli, "from-backup") != NULL;
	int rc = 0;

	if (has_backup || init_is_from_target(cli)) {
		*words = sw_strv_add(NULL, "init_with_files");
		rc = has_backup ? add_passphrase(cli, words, err)
				: add_target_files(cli, words, err);
		*words = sw_strv_add(*words, "--");
	} else {
		*words = sw_strv_add(sw_strv_add(sw_strv_add(NULL, "enroll"), ""), "init");
	}
	if (has_backup)
		*words = sw_strv_add(*words, "--from-backup=" REMOTE_BACKUP_PATH);
	*words = remote_add_forwarded_options(cli, *words);
	return rc ?: add_state_time(cli, words, err);
}

/* ---- setting up ---- */

struct setup {
	struct cli *cli;
	const struct ssh *ssh;
	const struct release *release;
	const char *context;
	char *const *call;
	struct remote_state state;
};

static int prepare_host(struct setup *x, struct sw_error *err)
{
	const char *backup = cli_option_value(x->cli, "from-backup");
	int rc = 0;

	if (init_is_from_target(x->cli))
		rc = remote_call(x->ssh, REMOTE_WORDS("install_restic"), NULL, err);
	if (rc == 0)
		rc = install_if_needed(x->ssh, x->release, &x->state, err);
	if (rc == 0 && backup != NULL)
		rc = remote_upload_backup(x->ssh, backup, err);
	return rc ?: saved_set(SAVED_PENDING_INIT, x->ssh->destination.url, "", err);
}

static int run_init(struct setup *x, struct sw_error *err)
{
	return remote_call(x->ssh, (const char *const *)x->call, NULL, err)
		       ?: remote_describe(x->ssh, &x->state, err);
}

static int save_context(const struct setup *x, struct sw_error *err)
{
	const struct context context = {.addresses =
						(char *[]){(char *)x->ssh->destination.url, NULL}};
	int rc = remote_add_stand_in(x->cli, x->ssh, err)
			 ?: remote_remember_first_server(x->cli, x->ssh, x->state.node_id, err);

	if (rc != 0 || (rc = release_remember(x->cli, x->release, err)) != 0)
		return rc;
	return context_store(x->context, &context, err) ?: context_use(x->context, err);
}

/* A restore that has left something undone has printed the next steps, and those need the context. */
static void save_context_after_failure(struct setup *x)
{
	struct sw_error err;

	if (remote_describe(x->ssh, &x->state, &err) != 0 || !x->state.is_manager)
		return;
	if (save_context(x, &err) == 0)
		printf("Context %s is selected.\n", x->context);
	else
		cli_warn("%s", err.msg);
}

static int set_up(struct setup *x, struct sw_error *err)
{
	const char *url = x->ssh->destination.url;
	sw_autofree char *pending = saved_get(SAVED_PENDING_INIT, url);
	/* The host itself knows whether its cluster is a restore that can go on. */
	bool is_restore = init_is_from_target(x->cli);
	int rc = remote_describe(x->ssh, &x->state, err);
	bool was_in_cluster = x->state.in_cluster;

	if (rc != 0)
		return rc;
	if (was_in_cluster && (!x->state.is_manager || (pending == NULL && !is_restore)))
		return sw_fail(err, SW_EPRECOND, INIT_IN_CLUSTER_TEXT);
	if ((rc = check_name_is_free(x->context, x->ssh, err)) != 0 ||
	    (!was_in_cluster && (rc = prepare_host(x, err)) != 0))
		return rc;
	if (was_in_cluster && !is_restore)
		cli_warn("an earlier attempt created the cluster, and its settings stay: see "
			 "\"swarmctl cluster inspect\"");
	else
		rc = run_init(x, err);
	if (rc == SW_EPRECOND && is_restore && (!was_in_cluster || pending != NULL))
		save_context_after_failure(x);
	if (rc != 0 || (rc = save_context(x, err)) != 0)
		return rc;
	saved_remove(SAVED_PENDING_INIT, url);
	return 0;
}

static void print_next_step(const char *context)
{
	/* The new cluster is meant, whatever context the command line or the environment selects. */
	struct cli_parsed_option option = {"context", context};
	struct cli cli = {.options = &option, .n_options = 1};
	sw_autostrv char **projects = NULL;
	struct client *c;

	if (cli_get_client(&cli, &c, &(struct sw_error){0}) == 0)
		projects = docker_data_list_projects(c, cli_reporter(&cli));
	if (cli.client != NULL)
		client_free(cli.client);
	printf("\nContext %s is selected. Next, run %s, or \"swarmctl node add USER@HOST\".\n",
	       context,
	       projects != NULL ? "\"swarmctl adopt\" to see how Docker's projects can move here"
				: "\"swarmctl up\" beside a Compose file");
}

int cmd_init_remote(struct cli *cli, struct sw_error *err)
{
	sw_auto(release) struct release release = {0};
	sw_auto(ssh) struct ssh s = {0};
	sw_autofree char *name = NULL;
	sw_autostrv char **call = NULL;
	const char *override = getenv("SWARM_CONTEXT");
	int rc;

	if ((rc = settings_check_options(cli, err)) != 0 ||
	    (rc = compose_call(cli, &call, err)) != 0 ||
	    (rc = release_find(cli, &release, err)) != 0 ||
	    (rc = ssh_init(&s, cli->args[0], cli_option_value(cli, "ssh"), err)) != 0)
		return rc;
	name = sw_strdup(cli_option_value(cli, "name")) ?: remote_context_name(&s);
	if ((rc = context_check_new_name(name, err)) != 0)
		return rc;
	if (set_up(&(struct setup){cli, &s, &release, name, call}, err) != 0)
		return sw_wrap(err, "%s", cli->args[0]);
	if (init_is_from_target(cli) || cli_option_value(cli, "from-backup") != NULL)
		printf("\nContext %s is selected.\n", name);
	else
		print_next_step(name);
	if (override != NULL && !sw_streq(override, name))
		cli_warn("SWARM_CONTEXT overrides the selected context: unset it");
	return 0;
}
