#include "manager/control/operator/clients.h"

#include "base/str.h"
#include "manager/control/internal.h"
#include "proto/deploy/plan.h"
#include "proto/format_features.h"
#include "proto/methods.h"
#include "proto/operator/client_release.h"

enum { RECORD_INTERVAL_MS = 1000 };

/* The code is not SW_EUNSUPP, which old clients take for an old manager, and then go on in silence. */
static int refuse(const char *release, struct sw_error *err)
{
	return sw_fail(
		err, SW_EPRECOND,
		"swarmctl %s is too old for this cluster: get its own with " CLIENT_GET_COMMAND,
		release);
}

/* ---- each call ---- */

static void record_on_result(void *arg, int rc, const struct sw_error *err)
{
	struct control *c = arg;

	(void)rc, (void)err; /* after a failure, the key's next call tries again */
	c->is_recording_client = false;
	sw_refcount_release(&c->refcount);
}

static bool can_propose(const struct control *c)
{
	struct sw_error err = {0};

	if (c->refcount.closing || *c->outage != 0 || c->is_recording_client)
		return false;
	return c->env.leader_channel == NULL ||
	       (c->env.leader_channel(c->env.arg, &err) == NULL && err.code == 0);
}

/* Notes the release for `status`. Two clients that share a key must not make a write of each call. */
static void record_release(struct control *c, const Pb__Operator *key, uint32_t release)
{
	uint64_t now_ms = uv_now(c->env.loop);
	bool is_too_soon = key->client_release != 0 && now_ms < c->next_client_record_ms;

	if (key->client_release == release || is_too_soon || !can_propose(c))
		return;
	struct store_tx *tx =
		store_tx_new(c->env.store, c->env.proposer.wall_ms(c->env.proposer.arg));
	Pb__Operator *edited = store_tx_edit(tx, PB__KIND__KIND_OPERATOR, key->id);

	edited->client_release = release;
	edited->updated_ms = key->updated_ms; /* a renewal takes the key's lifetime from it */
	c->is_recording_client = true;
	c->next_client_record_ms = now_ms + RECORD_INTERVAL_MS;
	sw_refcount_acquire(&c->refcount);
	c->env.proposer.propose(c->env.proposer.arg, tx, record_on_result, c);
	store_tx_free(tx);
}

int control_admit_client(struct control *c, const struct rpc_stream *s,
			 const struct rpc_method *method, struct sw_error *err)
{
	uint32_t release = rpc_stream_peer_release(s);
	const struct rpc_peer *peer = rpc_stream_peer(s);

	/* A node is judged by the format that it reports. */
	if (release == 0 || peer->node_id != 0 ||
	    sw_skip_prefix(method->path, CONTROL_PATH) == NULL)
		return 0;
	const Pb__Operator *key = (const Pb__Operator *)store_find_by_name(
		c->env.store, PB__KIND__KIND_OPERATOR, peer->name);

	if (key != NULL && peer->role != RPC_ROLE_LOCAL)
		record_release(c, key, release);
	return release < oldest_supported_format ? refuse(format_version_text(release).text, err)
						 : 0;
}

/* ---- a deploy ---- */

static const struct format_requirement *find_unknown_key(const struct store *s,
							 const struct format_requirement *table,
							 uint32_t release, const Pb__Stack *stack)
{
	const struct format_requirement *row =
		format_find_unsupported(table, release, &stack->base);
	struct store_iter it = {0};

	for (const Pb__Service *service;
	     row == NULL && (service = store_next_stack_service(s, stack->id, &it)) != NULL;)
		if (!service->removing && !service->one_off)
			row = format_find_unsupported(table, release, &service->spec->base);
	return row;
}

/* Release 0.6 does not warn by itself, and its followers forward calls under their own release. */
static int stand_in_for_headers(uint32_t release, const Pb__StackApplyRequest *r,
				Pb__StackApplyReply *reply, struct sw_error *err)
{
	if (!r->dry_run && (r->risk_terms == NULL || !r->risk_terms->takes_backups))
		return refuse("before 0.6", err);
	/* No client of release 0.6 sends this. */
	if (r->risk_terms != NULL && r->risk_terms->variables != NULL)
		return 0;
	plan_warn_about_command(reply, CLIENT_OUTDATED_WARNING, format_version_text(release).text,
				format_version_text(newest_supported_format).text);
	return 0;
}

int client_check_deploy(const struct store *s, const struct format_requirement *table,
			uint32_t release, const Pb__StackApplyRequest *r,
			Pb__StackApplyReply *reply, struct sw_error *err)
{
	if (release == 0 || release >= newest_supported_format)
		return 0;
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, r->spec->name);
	const struct format_requirement *row =
		stack != NULL ? find_unknown_key(s, table, release, stack) : NULL;

	if (row != NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"nothing was changed: %s has a setting of release %s (%s), which swarmctl "
			"%s does not know and would remove: get the cluster's own "
			"with " CLIENT_GET_COMMAND,
			stack->name, format_version_text(row->min_version).text,
			row->field ?: row->message->short_name, format_version_text(release).text);
	return !format_has(release, FEATURE_RELEASE_HEADERS)
		       ? stand_in_for_headers(release, r, reply, err)
		       : 0;
}
