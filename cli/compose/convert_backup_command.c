/* Converts a service's `x-swarm-before-backup`. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/backup/backup_command.h"
#include "proto/msg.h"

/* `words` is in the form of a health check's test. */
static int set_command(Pb__BackupCommand *out, const struct yaml_node *words, struct sw_error *err)
{
	const char *form = words->n_children > 0 ? words->items[0]->text : "";
	bool uses_shell = sw_streq(form, "CMD-SHELL");

	if (!uses_shell && !sw_streq(form, "CMD"))
		return sw_fail(err, SW_EINVAL,
			       "a list must begin with NONE, CMD or CMD-SHELL, not \"%.60s\"",
			       form);
	if (words->n_children < 2 || sw_is_empty(words->items[1]->text))
		return sw_fail(err, SW_EINVAL, "the command is empty");
	if (uses_shell && words->n_children > 2)
		return sw_fail(err, SW_EINVAL, "CMD-SHELL takes one string: join the others to it");
	if (uses_shell) {
		msg_add_str(&out->command, &out->n_command, "/bin/sh");
		msg_add_str(&out->command, &out->n_command, "-c");
	}
	for (size_t i = 1; i < words->n_children; i++)
		msg_add_str(&out->command, &out->n_command, words->items[i]->text);
	return 0;
}

void convert_backup_command(struct converter *c, Pb__ServiceSpec *out,
			    const struct yaml_node *service, const struct compose_path *path)
{
	const struct compose_path key_path = {path, BACKUP_COMMAND_KEY, 0};
	const struct yaml_node *node = yaml_get(service, BACKUP_COMMAND_KEY);
	const struct yaml_node *words = yaml_get(node, "command");
	struct sw_error err;

	/* The schema has reported a command that is missing, or no list. */
	if (words == NULL || words->kind != YAML_SEQ)
		return;
	if (words->n_children > 0 && sw_streq(words->items[0]->text, "NONE"))
		return;
	sw_automsg Pb__BackupCommand *command = msg_new(&pb__backup_command__descriptor);

	command->timeout_ms = convert_duration_ms(node, "timeout");
	bool has_timeout = yaml_get_text(node, "timeout") != NULL;

	if (has_timeout &&
	    (command->timeout_ms == 0 || command->timeout_ms > BACKUP_COMMAND_MAX_MS))
		converter_report_error(c, node, &key_path, "timeout", "must be from 1ms to 1h");
	else if (set_command(command, words, &err) != 0)
		converter_report_error(c, node, &key_path, "command", "%s", err.msg);
	else
		out->before_backup = take_ptr(&command);
}
