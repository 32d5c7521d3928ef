#include "cli/deploy/preview_calls.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/preview/preview_terms.h"

#include <sys/param.h>
#include <unistd.h>

enum {
	REMOVAL_TIMEOUT_MS = 5 * 60 * 1000,
	POLL_MIN_MS = 20,
	POLL_MAX_MS = 500,
	NODE_PATIENCE_MS = 1000, /* after this, the awaited nodes may be worth a look */
};

bool preview_name_is_possible(const char *stack)
{
	return preview_find_separator(stack) != NULL;
}

/* Sets *ret to NULL if there is no such preview. The caller frees it. */
static int fetch_row(struct client *c, const char *stack, Pb__PreviewRow **ret,
		     struct sw_error *err)
{
	Pb__PreviewListRequest request = PB__PREVIEW_LIST_REQUEST__INIT;
	sw_autofree char *parent =
		sw_strndup(stack, (size_t)(preview_find_separator(stack) - stack));
	sw_automsg Pb__PreviewListReply *list = NULL;

	*ret = NULL;
	request.parent = parent;
	if (client_call(c, METHOD_PreviewList, &request.base, &list, err) != 0)
		return err->code;
	for (size_t i = 0; *ret == NULL && i < list->n_rows; i++)
		if (sw_streq(list->rows[i]->stack, stack))
			*ret = msg_clone_of(Pb__PreviewRow, list->rows[i]);
	return 0;
}

int preview_open(struct client *c, const Pb__PreviewOpenRequest *request,
		 Pb__PreviewOpenReply **ret, struct sw_error *err)
{
	if (client_call(c, METHOD_PreviewOpen, &request->base, ret, err) != 0)
		return err->code;
	const Pb__PreviewOpenReply *reply = *ret;
	const char *rest = reply->preview != NULL
				   ? sw_skip_prefix(reply->stack, reply->preview->parent)
				   : NULL;

	if (reply->policy == NULL || rest == NULL || sw_skip_prefix(rest, "--") == NULL)
		return sw_fail(err, SW_ECORRUPT, "the manager's answer describes no preview");
	return 0;
}

int preview_look_up(struct client *c, const char *stack, Pb__PreviewOpenReply **ret,
		    struct sw_error *err)
{
	Pb__PreviewOpenRequest request = PB__PREVIEW_OPEN_REQUEST__INIT;
	sw_automsg Pb__PreviewRow *row = NULL;
	int rc = preview_name_is_possible(stack) ? fetch_row(c, stack, &row, err) : 0;

	*ret = NULL;
	if (row == NULL)
		return rc == SW_EUNSUPP ? 0 : rc; /* a manager from before previews has none */
	request.parent = row->preview->parent;
	request.name = (char *)preview_find_separator(stack) + strlen("--");
	request.is_rehearsal = row->preview->is_rehearsal;
	request.dry_run = true;
	return preview_open(c, &request, ret, err);
}

int preview_exists(struct client *c, const char *stack, bool *ret, struct sw_error *err)
{
	sw_automsg Pb__PreviewRow *row = NULL;
	const int rc = preview_name_is_possible(stack) ? fetch_row(c, stack, &row, err) : 0;

	*ret = row != NULL;
	return rc == SW_EUNSUPP ? 0 : rc;
}

/* ---- the end ---- */

static bool is_down(const struct object_list *nodes, const char *name)
{
	for (size_t i = 0; i < nodes->n_items; i++) {
		const Pb__Node *n = (const Pb__Node *)nodes->items[i];

		if (n->description != NULL && sw_streq(n->description->hostname, name))
			return n->state == PB__NODE_STATE__NODE_DOWN;
	}
	return false;
}

static bool awaits_only_down_nodes(struct client *c, const Pb__PreviewRow *row)
{
	sw_auto(object_list) struct object_list nodes = {0};
	struct sw_error ignored; /* the deadline ends the wait then */

	if (row->n_awaited_nodes == 0 ||
	    client_list_all(c, PB__KIND__KIND_NODE, &nodes, &ignored) != 0)
		return false;
	for (size_t i = 0; i < row->n_awaited_nodes; i++)
		if (!is_down(&nodes, row->awaited_nodes[i]))
			return false;
	return true;
}

int preview_wait_until_gone(struct client *c, const struct reporter *out, const char *stack,
			    uint64_t timeout_ms, struct sw_error *err)
{
	for (const uint64_t began_ms = sw_mono_ms();;) {
		sw_automsg Pb__PreviewRow *row = NULL;

		if (fetch_row(c, stack, &row, err) != 0)
			return sw_wrap(err, "%s has ended, but its removal can't be followed",
				       stack);
		/* In another phase, it is a new one of the same name. */
		if (row == NULL || row->preview->phase != PB__PREVIEW_PHASE__PREVIEW_ENDING)
			return 0;
		const uint64_t waited_ms = sw_mono_ms() - began_ms;

		if (waited_ms >= NODE_PATIENCE_MS && awaits_only_down_nodes(c, row)) {
			for (size_t i = 0; i < row->n_awaited_nodes; i++)
				reporter_warn(
					out,
					"%s is down, and erases its part of %s when it returns",
					row->awaited_nodes[i], stack);
			return 0;
		}
		if (waited_ms >= (timeout_ms ?: REMOVAL_TIMEOUT_MS))
			return sw_fail(err, SW_ETIMEOUT,
				       "%s is still being removed%s%s; that continues by itself",
				       stack, row->n_awaited_nodes > 0 ? " from " : "",
				       row->n_awaited_nodes > 0 ? row->awaited_nodes[0] : "");
		/* So the wait ends at most a twentieth too late. */
		usleep(1000 * (useconds_t)MIN(MAX(waited_ms / 20, POLL_MIN_MS), POLL_MAX_MS));
	}
}

int preview_request_end(struct client *c, const char *stack, uint64_t token, struct sw_error *err)
{
	Pb__PreviewEndRequest request = PB__PREVIEW_END_REQUEST__INIT;
	sw_automsg Pb__Empty *reply = NULL;

	request.stack = (char *)stack;
	request.client_token = token;
	return client_call(c, METHOD_PreviewEnd, &request.base, &reply, err);
}

int preview_end_and_wait(struct client *c, const struct reporter *out, const char *stack,
			 uint64_t token, uint64_t timeout_ms, bool *ret_existed,
			 struct sw_error *err)
{
	const int rc = preview_request_end(c, stack, token, err);

	if (ret_existed != NULL)
		*ret_existed = rc != SW_ENOTFOUND;
	if (rc != 0)
		return rc == SW_ENOTFOUND ? 0 : rc;
	return preview_wait_until_gone(c, out, stack, timeout_ms, err);
}
