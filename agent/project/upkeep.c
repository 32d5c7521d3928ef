/* Now and then, fetches the trees that this node should keep, and deletes what nothing uses. */
#include "agent/project/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/data/project_mount.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { INTERVAL_MS = 60 * 1000, ROSTER_DELAY_MS = 5000 };
/* A tree is sent before the deploy that refers to it, so it gets this long to come into use. */
enum { GRACE_MS = 60 * 60 * 1000 };
enum { TREES_PER_REQUEST_MAX = 10000 };

static const struct rpc_method trees_method = {RPC_Projects_Trees};

struct round {
	struct projects *projects;
	char **mounted, **idle, **incomplete; /* trees */
	size_t n_fetched;
	struct sw_error err; /* the last failure of this round */
	Pb__ProjectTreesReply *reply;
};

static void finish(struct round *r)
{
	sw_timer_set(&r->projects->upkeep_timer, INTERVAL_MS);
	sw_trouble_set_result("cannot copy or delete the files of a project", r->err.code, &r->err);
	sw_strv_free(r->mounted);
	sw_strv_free(r->idle);
	sw_strv_free(r->incomplete);
	msg_free((ProtobufCMessage *)r->reply);
	free(r);
}

static void fetch_next(void *arg);

/* Returns "" if only a rollback needs the tree, and NULL if the reply does not name it. */
static const char *project_of(const Pb__ProjectTreesReply *reply, const char *tree)
{
	for (size_t i = 0; i < reply->n_wanted && i < reply->n_projects; i++)
		if (sw_streq(reply->wanted[i], tree))
			return reply->projects[i];
	return NULL;
}

static void note_failed_fetch(struct round *r, const struct sw_error *err)
{
	const char *project = project_of(r->reply, r->incomplete[r->n_fetched - 1]);
	bool is_of_past_release = project != NULL && *project == 0;

	/* After the loss of all nodes, such files are gone for good, and no deploy sends them again. */
	if (is_of_past_release && err->code == SW_EUNAVAIL)
		return;
	r->err = *err;
	if (!sw_is_empty(project))
		sw_wrap(&r->err, "the files of %.100s, which its next deploy sends again", project);
}

static void upkeep_on_fetched(void *arg, const Pb__ProjectLocateReply *located,
			      const struct sw_error *err)
{
	(void)located;
	if (err != NULL)
		note_failed_fetch(arg, err);
	fetch_next(arg);
}

static void fetch_next(void *arg)
{
	struct round *r = arg;
	char *tree = r->incomplete != NULL ? r->incomplete[r->n_fetched++] : NULL;

	if (tree != NULL)
		fetch_trees(r->projects, 0, (char *const[]){tree, NULL}, 0, upkeep_on_fetched, r);
	else
		finish(r);
}

static void review_in_thread(void *arg)
{
	struct round *r = arg;
	struct blobs *blobs = r->projects->blobs;
	struct sw_error err;

	if (r->reply->n_unused > 0 &&
	    blobs_remove_trees(blobs, r->reply->unused, r->reply->n_unused, sw_wall_ms() - GRACE_MS,
			       &err) != 0)
		r->err = err;
	for (size_t i = 0; i < r->reply->n_wanted; i++)
		if (project_tree_is_valid(r->reply->wanted[i]) &&
		    !blobs_has_tree(blobs, r->reply->wanted[i]))
			r->incomplete = sw_strv_add(r->incomplete, r->reply->wanted[i]);
}

static void upkeep_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct round *r = arg;

	(void)status;
	r->reply = m != NULL ? msg_clone(m) : NULL;
	if (r->reply != NULL && r->reply->n_unused + r->reply->n_wanted > 0)
		projects_queue_work(r->projects, review_in_thread, fetch_next, r);
	else
		finish(r);
}

static void ask_manager(void *arg)
{
	struct round *r = arg;
	struct rpc_channel *manager = session_channel(r->projects->env.session);
	Pb__ProjectTreesRequest request = PB__PROJECT_TREES_REQUEST__INIT;
	size_t n = sw_strv_len(r->idle);

	request.stored = r->idle;
	request.n_stored = n < TREES_PER_REQUEST_MAX ? n : TREES_PER_REQUEST_MAX;
	if (manager != NULL)
		rpc_call_unary(manager, &trees_method, &request.base, MANAGER_TIMEOUT_MS,
			       upkeep_on_reply, r);
	else
		finish(r);
}

static void collect_in_thread(void *arg)
{
	struct round *r = arg;

	places_remove_versions(r->projects->places, r->mounted, sw_wall_ms() - INTERVAL_MS);
	r->idle = blobs_list_trees(r->projects->blobs, sw_wall_ms() - GRACE_MS);
}

static void upkeep_on_timer(struct sw_timer *timer)
{
	struct projects *p = container_of(timer, struct projects, upkeep_timer);
	struct round *r = sw_new(struct round);

	r->projects = p;
	/* A node that has a session has loaded its tasks, so it knows which versions are mounted. */
	if (session_channel(p->env.session) == NULL ||
	    sw_mono_ms() - p->collected_ms < GRACE_MS / 6) {
		ask_manager(r);
		return;
	}
	p->collected_ms = sw_mono_ms();
	r->mounted = uses_list_trees(p);
	projects_queue_work(p, collect_in_thread, ask_manager, r);
}

void upkeep_init(struct projects *p)
{
	p->collected_ms = sw_mono_ms();
	sw_timer_init(&p->upkeep_timer, p->env.loop, NULL, upkeep_on_timer);
	sw_timer_set(&p->upkeep_timer, INTERVAL_MS);
}

void projects_on_roster(struct projects *p)
{
	if (sw_timer_is_set(&p->upkeep_timer)) /* otherwise a round is in progress */
		sw_timer_set(&p->upkeep_timer, ROSTER_DELAY_MS);
}
