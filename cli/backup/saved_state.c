#include "cli/backup/saved_state.h"

#include "base/mem.h"
#include "base/portable.h"
#include "cli/backup/project_calls.h"
#include "proto/msg.h"

enum { STATE_MAX_BYTES = 1 << 30, TIMEOUT_MS = 60 * 60 * 1000 };

struct download {
	struct saved_state *state;
	struct sw_buf content;
};

static void download_on_event(const ProtobufCMessage *m, void *arg)
{
	const Pb__KeptEvent *event = (const Pb__KeptEvent *)m;
	struct download *d = arg;

	if (*event->snapshot != 0 && d->state->snapshot == NULL) {
		d->state->snapshot = sw_strdup(event->snapshot);
		d->state->origin = sw_strdup(event->origin);
		d->state->saved_ms = event->saved_ms;
	}
	if (event->data.len > 0)
		sw_buf_add(&d->content, event->data.data, event->data.len);
}

/* *ret says which state it was even after a failure. */
static int download(struct client *client, const Pb__KeptStateRequest *request,
		    struct saved_state *ret, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = download_on_event,
					      .timeout_ms = TIMEOUT_MS};
	const Pb__BackupTargetSpec *target = request->target;
	struct download d = {ret, SW_BUF_INIT(STATE_MAX_BYTES)};
	int rc = client_call_streaming(client, METHOD_KeptState, &request->base, &ops, &d, err);

	if (rc == 0 && (d.content.overflow || d.content.len == 0))
		rc = sw_fail(err, SW_ECORRUPT, "the state in %s is empty or too large",
			     target->repository);
	if (rc == 0)
		rc = backup_parse_kept(&d.content, target->repository, &ret->backup, err);
	if (d.content.data != NULL)
		sw_wipe(d.content.data, d.content.len);
	sw_buf_fini(&d.content);
	return rc;
}

/* Only proof of damage leads to an older state. An outage says nothing about the newest. */
int saved_state_fetch(struct client *client, const struct reporter *out,
		      const Pb__KeptStateRequest *wish, struct saved_state *ret,
		      struct sw_error *err)
{
	sw_automsg Pb__KeptStateRequest *request = msg_clone_of(Pb__KeptStateRequest, wish);
	int rc;

	*ret = (struct saved_state){0};
	/* An agent that does not date the state can't pass over it either. */
	while ((rc = download(client, request, ret, err)) == SW_ECORRUPT && ret->saved_ms != 0) {
		reporter_warn(out, "the state of %s is damaged: %s", utc_text(ret->saved_ms).text,
			      err->msg);
		msg_add_str(&request->damaged, &request->n_damaged, ret->snapshot);
		saved_state_fini(ret);
	}
	if (rc == 0 && request->n_damaged > 0)
		reporter_warn(out,
			      "using the older state of %s, which lacks the deploys and secrets "
			      "since then",
			      utc_text(ret->saved_ms).text);
	if (rc == SW_ENOTFOUND && request->n_damaged > 0)
		rc = sw_fail(err, SW_ECORRUPT, "%.200s has no earlier state that can be read",
			     wish->target->repository);
	if (rc != 0)
		saved_state_fini(ret);
	return rc;
}

void saved_state_fini(struct saved_state *s)
{
	backup_fini(&s->backup);
	free(s->origin);
	free(s->snapshot);
	*s = (struct saved_state){0};
}
