#include "cli/backup/kept_state.h"

#include "base/mem.h"
#include "base/portable.h"
#include "proto/kept.pb-c.h"

enum { STATE_MAX_BYTES = 1 << 30, TIMEOUT_MS = 60 * 60 * 1000 };

struct download {
	struct kept_state *state;
	struct sw_buf content;
};

static void download_on_event(const ProtobufCMessage *m, void *arg)
{
	const Pb__KeptEvent *event = (const Pb__KeptEvent *)m;
	struct download *d = arg;

	if (*event->snapshot != 0 && d->state->snapshot == NULL) {
		d->state->snapshot = sw_strdup(event->snapshot);
		d->state->origin = sw_strdup(event->origin);
	}
	if (event->data.len > 0)
		sw_buf_add(&d->content, event->data.data, event->data.len);
}

int kept_state_fetch(struct client *client, const Pb__BackupTargetSpec *target, const char *origin,
		     struct kept_state *ret, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = download_on_event,
					      .timeout_ms = TIMEOUT_MS};
	Pb__KeptStateRequest request = PB__KEPT_STATE_REQUEST__INIT;
	struct download d = {ret, SW_BUF_INIT(STATE_MAX_BYTES)};

	*ret = (struct kept_state){0};
	request.target = (Pb__BackupTargetSpec *)target;
	request.origin = (char *)(origin ?: "");
	int rc = client_call_streaming(client, METHOD_KeptState, &request.base, &ops, &d, err);

	if (rc == SW_EUNSUPP)
		sw_fail(err, rc, "this host's agent is too old to read a target: upgrade it");
	if (rc == 0 && (d.content.overflow || d.content.len == 0))
		rc = sw_fail(err, SW_ECORRUPT, "the state in %s is empty or too large",
			     target->repository);
	if (rc == 0)
		rc = backup_parse_kept(&d.content, target->repository, &ret->backup, err);
	if (d.content.data != NULL)
		sw_wipe(d.content.data, d.content.len);
	sw_buf_fini(&d.content);
	if (rc != 0)
		kept_state_fini(ret);
	return rc;
}

void kept_state_fini(struct kept_state *s)
{
	backup_fini(&s->backup);
	free(s->origin);
	free(s->snapshot);
	*s = (struct kept_state){0};
}
