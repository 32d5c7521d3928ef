/*
 * Lets saved_cluster.sh call the functions that read from a target, one at a time:
 *
 *	saved_driver RUN-DIR state REPOSITORY PASSWORD
 *	saved_driver RUN-DIR fetch|deploy STACK RELEASE
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/saved_release.h"
#include "cli/backup/saved_state.h"
#include "proto/msg.h"

static int print_state(struct client *client, char *repository, char *password,
		       struct sw_error *err)
{
	Pb__BackupTargetSpec target = PB__BACKUP_TARGET_SPEC__INIT;
	sw_auto(saved_state) struct saved_state state = {0};

	target.repository = repository;
	target.password = password;
	const struct reporter out = {.out = stdout, .out_fd = 1, .err = stderr, .command = "state"};
	Pb__KeptStateRequest wish = PB__KEPT_STATE_REQUEST__INIT;

	wish.target = &target;
	if (saved_state_fetch(client, &out, &wish, &state, err) != 0)
		return err->code;
	sw_autofree char *text = backup_describe(&state.backup);

	printf("%s\n", text);
	return 0;
}

static int run(struct client *client, char **args, struct sw_error *err)
{
	const struct reporter out = {.out = stdout, .out_fd = 1, .err = stderr, .command = args[0]};
	sw_automsg Pb__StackApplyReply *reply = NULL;
	sw_autostrv char **lacks = NULL;

	if (sw_streq(args[0], "state"))
		return print_state(client, args[1], args[2], err);
	if (sw_streq(args[0], "deploy"))
		return saved_release_deploy(client, &out, NULL, args[1], args[2], 0, &reply, err);
	if (saved_release_fetch(client, &out, NULL, args[1], args[2], &lacks, err) != 0)
		return err->code;
	return lacks != NULL ? sw_fail(err, SW_ENOTFOUND, "lacks %s", lacks[0]) : 0;
}

int main(int argc, char **argv)
{
	struct client *client = NULL;
	struct sw_error err;

	if (argc != 5)
		return 2;
	int rc = client_new(&(struct client_options){.run_dir = argv[1]}, &client, &err);

	if (rc == 0) {
		rc = run(client, argv + 2, &err);
		client_free(client);
	}
	if (rc != 0)
		fprintf(stderr, "%s: %s\n", sw_code_name(rc), err.msg);
	return rc != 0;
}
