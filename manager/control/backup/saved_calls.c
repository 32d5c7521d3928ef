/* The operators' calls about targets that keep the cluster. */
#include "manager/control/backup/saved_cluster.h"

#include "base/portable.h"
#include "base/str.h"
#include "manager/control/backup/releases.h"
#include "manager/volumes/requests.h"
#include "proto/deploy/missing_parts.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { RELEASE_MAX_BYTES = 32 << 20, NAME_LEN = 64 };
#define LOAD_TIMEOUT_MS (48 * 3600 * 1000ULL)

int saved_cluster_check_target_change(const struct store *s, bool is_local,
				      const Pb__BackupTargetSetRequest *r, struct sw_error *err)
{
	const Pb__BackupTarget *old = (const Pb__BackupTarget *)store_find_by_name(
		s, PB__KIND__KIND_BACKUP_TARGET, r->spec->name);
	bool has_kept = old != NULL && old->spec->keeps_cluster;

	if (!r->spec->keeps_cluster && has_kept && r->replace && !r->ends_keeping)
		return sw_fail(err, SW_EPRECOND,
			       "%s holds the saved cluster: pass --keep-cluster to continue saving "
			       "it, or --keep-cluster=false to end it",
			       r->spec->name);
	if (!r->spec->keeps_cluster)
		return 0;
	/* Whoever chooses the repository and its password gets the CA's key, as with a backup file. */
	if (!is_local)
		return sw_fail(err, SW_EDENIED,
			       "only root on a manager's own host can have the cluster saved to a "
			       "target: run this command there, or with --context ssh://root@HOST");
	return 0;
}

/* ---- rollbacks ---- */

static bool was_restored_since(const struct store *s, int64_t time_ms)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;) {
		const Pb__BackupTarget *t = (const Pb__BackupTarget *)o;

		if (t->spec->keeps_cluster && t->survey != NULL && t->survey->restored_ms > time_ms)
			return true;
	}
	return false;
}

void saved_cluster_note_rollback(const struct store *s, const Pb__StackGeneration *g,
				 Pb__StackApplyReply *reply)
{
	if (!was_restored_since(s, g->created_ms))
		return;
	sw_automsg Pb__KeptRelease *used = msg_new(&pb__kept_release__descriptor);
	sw_auto(release_uses) struct release_uses uses = {used};

	for (size_t i = 0; i < g->spec->n_services; i++)
		release_uses_add(&uses, s, g->spec->services[i]->task);
	if (used->n_trees > 0)
		msg_add_str(&reply->notes, &reply->n_notes, PHRASE_FILES_ARE_KEPT);
}

/* ---- KeptFetch, KeptPlan and KeptDeploy ---- */

enum purpose { PURPOSE_FETCH, PURPOSE_PLAN, PURPOSE_DEPLOY };

struct load {
	struct control *control;
	struct rpc_stream *caller; /* NULL once it has gone */
	struct rpc_stream *agent;
	enum purpose purpose;
	Pb__KeptReleaseRequest *request;
	struct sw_buf release;
	/* The leader's own deploy has these instead of a caller. */
	char *actor;
	ctl_write_cb *on_end;
	void *on_end_arg;
};

static void load_free(struct load *load)
{
	struct control *c = load->control;

	if (load->release.len > 0)
		sw_wipe(load->release.data, load->release.len);
	sw_buf_fini(&load->release);
	msg_free(&load->request->base);
	free(load->actor);
	free(load);
	sw_refcount_release(&c->refcount);
}

static void load_answer(const struct load *load, const struct sw_error *err)
{
	if (load->caller != NULL)
		rpc_stream_finish(load->caller, err);
	else if (load->on_end != NULL)
		load->on_end(load->on_end_arg, err);
}

static void load_on_caller_gone(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct load *load = arg;

	(void)s, (void)status;
	load->caller = NULL;
	rpc_stream_cancel(load->agent);
}

static void load_on_event(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__KeptEvent *event = (const Pb__KeptEvent *)m;
	struct load *load = arg;

	if (event->data.len > 0) {
		sw_buf_add(&load->release, event->data.data, event->data.len);
		return;
	}
	/* Events are few and small, so the queue is full only if the caller has stopped reading. */
	if (load->purpose == PURPOSE_FETCH && load->caller != NULL &&
	    !rpc_stream_send(load->caller, m))
		rpc_stream_cancel(s);
}

static int deploy(struct load *load, struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Control_StackApply};
	static const struct ctl_write_method write = {&method, ctl_tx_for_saved_release};
	sw_automsg Pb__StackApplyRequest *request = NULL;
	Pb__KeptRelease *release = msg_unpack(&pb__kept_release__descriptor,
					      sw_buf_str(&load->release), load->release.len);

	if (release == NULL || load->release.overflow) {
		release_free(release);
		return sw_fail(err, SW_ECORRUPT, "the release's snapshot is damaged");
	}
	int rc = release_make_request(load->control->env.store, load->request->stack, release,
				      &request, err);

	release_free(release);
	if (rc != 0)
		return rc;
	request->operation_id = load->request->operation_id;
	if (load->purpose == PURPOSE_PLAN) {
		request->dry_run = true;
		request->risk_terms = take_ptr(&load->request->risk_terms);
	}
	if (load->caller != NULL)
		ctl_start_write(load->control, load->caller, &request->base, &write);
	else
		ctl_start_own_write(load->control, load->actor, &request->base, &write,
				    load->on_end, load->on_end_arg);
	return 0;
}

static void load_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct load *load = arg;
	struct sw_error err = *status;
	bool is_awaited = load->caller != NULL || load->on_end != NULL;

	(void)s;
	if (load->caller != NULL)
		rpc_stream_set_ops(load->caller, NULL, NULL);
	if (err.code == 0 && load->control->refcount.closing)
		sw_fail(&err, SW_ECANCELED, "this manager is stopping: try again");
	if (is_awaited &&
	    (err.code != 0 || load->purpose == PURPOSE_FETCH || deploy(load, &err) != 0))
		load_answer(load, &err);
	load_free(load);
}

/* A target that no longer keeps the cluster, or is another cluster's, may have releases too. */
static int find_target(const struct store *s, const char *name, const Pb__BackupTarget **ret,
		       struct sw_error *err)
{
	struct store_iter it = {0};
	size_t n_found = 0;

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)o;

		if (*name != 0 ? sw_streq(target->spec->name, name) : target->spec->keeps_cluster) {
			*ret = target;
			n_found++;
		}
	}
	if (n_found == 1)
		return 0;
	if (*name != 0)
		sw_fail(err, SW_ENOTFOUND, "there is no backup target %.100s", name);
	else
		sw_fail(err, SW_EPRECOND, "%s the cluster's releases: name the one to read",
			n_found == 0 ? "no target keeps" : "several targets keep");
	return *name != 0 ? SW_ENOTFOUND : SW_EPRECOND;
}

/* The request takes the lists over. */
static void ask_for_parts(Pb__KeptLoadRequest *request, const Pb__KeptRelease *used)
{
	request->is_release_optional = true;
	request->images = used->images;
	request->n_images = used->n_images;
	request->trees = used->trees;
	request->n_trees = used->n_trees;
}

/* The services may have been updated since their release was deployed. */
static void ask_for_current(const struct store *s, Pb__KeptLoadRequest *request)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, request->stack);
	Pb__KeptRelease used = PB__KEPT_RELEASE__INIT;
	sw_auto(release_uses) struct release_uses uses = {&used, .includes_unknown = true};
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *service = (const Pb__Service *)o;

		if (service->stack_id == (stack != NULL ? stack->id : 0) && !service->removing &&
		    !service->one_off)
			release_uses_add(&uses, s, service->spec->task);
	}
	if (stack != NULL)
		request->release = release_name_of(stack);
	ask_for_parts(request, &used);
}

/* The target has these for as long as a saved state or a backup needs them. */
static int ask_for_generation(const struct store *s, const Pb__KeptReleaseRequest *r,
			      Pb__KeptLoadRequest *request, struct sw_error *err)
{
	Pb__KeptRelease used = PB__KEPT_RELEASE__INIT;
	sw_auto(release_uses) struct release_uses uses = {&used, .includes_unknown = true};
	const struct store_object *stack;
	const Pb__StackGeneration *g;

	if (store_find_by_id_or_name(s, PB__KIND__KIND_STACK, r->stack, &stack, err) != 0 ||
	    ctl_find_generation(s, (const Pb__Stack *)stack, r->generation, &g, err) != 0)
		return err->code;
	for (size_t i = 0; i < g->spec->n_services; i++)
		release_uses_add(&uses, s, g->spec->services[i]->task);
	ask_for_parts(request, &used);
	return 0;
}

static int check_request(const struct store *s, const Pb__KeptReleaseRequest *r, bool deploys,
			 struct sw_error *err)
{
	size_t n_digits = strspn(r->release, "0123456789abcdef");

	if (*r->release != 0 || deploys)
		return n_digits == NAME_LEN && r->release[n_digits] == 0
			       ? 0
			       : sw_fail(err, SW_EINVAL,
					 "release \"%.80s\": expected %d hexadecimal digits",
					 r->release, NAME_LEN);
	if (*r->stack != 0 && !r->is_for_rollback &&
	    store_find_by_name(s, PB__KIND__KIND_STACK, r->stack) == NULL)
		return sw_fail(err, SW_ENOTFOUND, "stack %.100s is not deployed", r->stack);
	return 0;
}

static struct load *load_new(struct control *c, struct rpc_stream *caller,
			     const ProtobufCMessage *request, enum purpose purpose)
{
	struct load *load = sw_new(struct load);

	*load = (struct load){c, caller, .purpose = purpose, .request = msg_clone(request),
			      .release = SW_BUF_INIT(RELEASE_MAX_BYTES)};
	sw_refcount_acquire(&c->refcount);
	return load;
}

static int ask_runner(struct load *load, struct sw_error *err)
{
	struct control *c = load->control;
	const Pb__KeptReleaseRequest *r = load->request;
	const bool deploys = load->purpose != PURPOSE_FETCH;
	static const struct rpc_method method = {RPC_Peer_KeptLoad};
	static const struct rpc_stream_ops caller_ops = {.on_end = load_on_caller_gone};
	static const struct rpc_stream_ops ops = {.on_message = load_on_event,
						  .on_end = load_on_end};
	sw_automsg Pb__KeptLoadRequest *request = msg_new(&pb__kept_load_request__descriptor);
	const Pb__BackupTarget *target = NULL;
	const Pb__Node *runner = NULL;

	if (check_request(c->env.store, r, deploys, err) != 0 ||
	    find_target(c->env.store, r->target, &target, err) != 0 ||
	    volumes_find_runner(c->env.store, target->spec, &runner, err) != 0)
		return err->code;
	request->target = msg_clone_of(Pb__BackupTargetSpec, target->spec);
	request->only_reads = deploys;
	msg_set_str(&request->stack, r->stack);
	if (*r->release != 0)
		msg_set_str(&request->release, r->release);
	else if (!r->is_for_rollback)
		ask_for_current(c->env.store, request);
	else if (ask_for_generation(c->env.store, r, request, err) != 0)
		return err->code;
	if (load->caller != NULL)
		rpc_stream_set_ops(load->caller, &caller_ops, load);
	load->agent =
		rpc_call(ctl_get_or_open_channel(c, runner), &method, LOAD_TIMEOUT_MS, &ops, load);
	(void)!rpc_stream_send(load->agent, &request->base); /* a new stream has room */
	rpc_stream_half_close(load->agent);
	return 0;
}

static void load_start(struct load *load)
{
	struct sw_error err;

	if (ask_runner(load, &err) == 0)
		return;
	load_answer(load, &err);
	load_free(load);
}

void saved_cluster_deploy_awaited(struct control *c, const Pb__GroupOperation *op,
				  ctl_write_cb *on_end, void *arg)
{
	Pb__KeptReleaseRequest request = PB__KEPT_RELEASE_REQUEST__INIT;

	request.target = op->release->target;
	request.stack = op->project;
	request.release = op->release->release;
	request.operation_id = op->id;
	struct load *load = load_new(c, /* caller */ NULL, &request.base, PURPOSE_DEPLOY);

	load->actor = sw_strdup(op->actor);
	load->on_end = on_end;
	load->on_end_arg = arg;
	load_start(load);
}

static void on_fetch(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	load_start(load_new(arg, s, m, PURPOSE_FETCH));
}

static void on_deploy(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	load_start(load_new(arg, s, m, PURPOSE_DEPLOY));
}

static void on_plan(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	load_start(load_new(arg, s, m, PURPOSE_PLAN));
}

const struct rpc_method control_saved_methods[] = {
	{RPC_Control_KeptFetch, CALLERS_OF_KeptFetch, RPC_TO_LEADER, on_fetch},
	{RPC_Control_KeptDeploy, CALLERS_OF_KeptDeploy, RPC_TO_LEADER, on_deploy},
	{RPC_Control_KeptPlan, CALLERS_OF_KeptPlan, RPC_TO_LEADER, on_plan},
	{0},
};
