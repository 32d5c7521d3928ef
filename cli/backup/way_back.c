#include "cli/backup/way_back.h"

#include "proto/msg.h"

int way_back_list(struct client *client, const char *project, Pb__StackHistoryReply **ret,
		  struct sw_error *err)
{
	Pb__StackHistoryRequest request = PB__STACK_HISTORY_REQUEST__INIT;
	struct sw_error why;

	request.stack = (char *)project;
	int rc = client_call(client, METHOD_StackHistory, &request.base, ret, &why);

	if (rc == SW_EUNSUPP) {
		*ret = msg_new(&pb__stack_history_reply__descriptor);
		return 0;
	}
	if (rc != 0)
		*err = why;
	return rc;
}

void way_back_print(FILE *f, const Pb__HistoryItem *item)
{
	if (item == NULL || *item->undo_command == 0)
		return;
	/* The two streams may share a terminal. */
	fflush(stdout);
	if (*item->obstacle != 0)
		fprintf(f, "To take this back later (%s now): %s\n", item->obstacle,
			item->undo_command);
	else
		fprintf(f, "To take this back: %s\n", item->undo_command);
}

static bool is_wanted(const Pb__DataChange *e, uint64_t number, uint64_t operation_id)
{
	return number != 0 ? e->number == number : e->operation_id == operation_id;
}

void way_back_announce(struct client *client, const struct reporter *out, const char *project,
		       uint64_t number, uint64_t operation_id)
{
	sw_automsg Pb__StackHistoryReply *list = NULL;
	struct sw_error why;

	if (*project == 0 || (number == 0 && operation_id == 0))
		return;
	/* The change is made, so this must not fail the command, or hide why it has failed. */
	if (way_back_list(client, project, &list, &why) != 0) {
		reporter_warn(out,
			      "can't tell how to take this back (swarmctl stack history %s): %s",
			      project, why.msg);
		return;
	}
	for (size_t i = 0; i < list->n_items; i++)
		if (is_wanted(list->items[i]->entry, number, operation_id))
			way_back_print(out->err, list->items[i]);
}
