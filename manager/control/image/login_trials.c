#include "manager/control/internal.h"

#include "base/str.h"
#include "manager/sched/builders.h"
#include "proto/container.h"
#include "proto/image/registry_login.h"
#include "proto/logins.pb-c.h"
#include "proto/methods.h"
#include "proto/task_state.h"

enum {
	DEFAULT_ROUND_MS = 60000,
	ROUNDS_PER_TRIAL = 60,
	ROUNDS_WITHOUT_VERDICT = 10,
	CALLS_MAX = 8,
	CALL_TIMEOUT_MS = 3 * 60 * 1000, /* the node waits for a registry that is away */
	BACKLOG_DELAY_MS = 1000,
};

static const struct rpc_method trial_method = {RPC_Peer_TryLogin};

struct repository {
	struct control *control;
	uint64_t login_version; /* stands for all the logins that apply */
	uint64_t task_id;       /* whose node made the last trial */
	uint64_t seen_round;    /* the last in which a service used the repository */
	uint64_t due_ms;
	unsigned n_refusals; /* in a row */
	bool is_busy;
};

static uint64_t round_ms(const struct control *c)
{
	return c->env.login_round_ms != 0 ? c->env.login_round_ms : DEFAULT_ROUND_MS;
}

/* Returns a number that changes with any login for the image, or 0 if the cluster has none. */
static uint64_t find_login_version(const struct store *store, const char *image)
{
	sw_autostrv char **names = registry_login_names(image);
	uint64_t sum = 0;

	for (char **name = names; *name != NULL; name++) {
		const struct store_object *login =
			store_find_by_name(store, PB__KIND__KIND_REGISTRY, *name);

		if (login != NULL)
			sum += login->version;
	}
	return sum;
}

/* No registry has an image that was built here, whatever its name. */
static bool is_built(const struct store *store, const char *name)
{
	const Pb__Image *image = ctl_find_image(store, name);

	return image != NULL && image->local;
}

static bool can_try(const struct store *store, const Pb__Task *t)
{
	return t != NULL && t->state == PB__TASK_STATE__TASK_RUNNING && task_counts_as_replica(t) &&
	       builders_can_reach(store_node(store, t->node_id));
}

static const Pb__Task *find_task(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (can_try(store, t))
			return t;
	return NULL;
}

/* A single refusal may come from a passing fault, so the next round repeats the trial. */
static unsigned rounds_until_next_trial(const struct repository *r, bool has_verdict)
{
	if (!has_verdict)
		return ROUNDS_WITHOUT_VERDICT;
	if (r->n_refusals == 1)
		return 1;
	return ROUNDS_PER_TRIAL;
}

static void trial_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	const Pb__LoginVerdict *verdict = (const Pb__LoginVerdict *)reply;
	struct repository *r = arg;
	struct control *c = r->control;
	struct login_trials *trials = &c->login_trials;
	bool has_verdict = status->code == 0 && verdict != NULL;

	r->is_busy = false;
	if (has_verdict)
		r->n_refusals = verdict->is_refused ? r->n_refusals + 1 : 0;
	r->due_ms = uv_now(c->env.loop) + rounds_until_next_trial(r, has_verdict) * round_ms(c);
	trials->n_calls--;
	if (trials->n_calls == 0 && trials->has_backlog && !c->refcount.closing)
		sw_timer_set(&trials->timer, BACKLOG_DELAY_MS);
	sw_refcount_release(&c->refcount);
}

static void start_trial(struct repository *r, const Pb__Service *s, const Pb__Task *t,
			const char *image)
{
	struct control *c = r->control;
	Pb__LoginTrial trial = PB__LOGIN_TRIAL__INIT;

	trial.task_id = t->id;
	trial.service = s->spec->name;
	trial.image = (char *)image;
	trial.was_refused = r->n_refusals > 0;
	trial.notice_ms = 2 * round_ms(c) * ROUNDS_PER_TRIAL;
	r->task_id = t->id;
	r->is_busy = true;
	c->login_trials.n_calls++;
	sw_refcount_acquire(&c->refcount);
	rpc_call_unary(ctl_get_or_open_channel(c, store_node(c->env.store, t->node_id)),
		       &trial_method, &trial.base, CALL_TIMEOUT_MS, trial_on_reply, r);
}

static struct repository *find_or_add_repository(struct control *c, const char *image)
{
	sw_autofree char *name = registry_login_repository(image);
	struct repository *r = sw_strmap_get(&c->login_trials.repositories, name);

	if (r == NULL) {
		r = sw_new(struct repository);
		r->control = c;
		sw_strmap_set(&c->login_trials.repositories, name, r);
	}
	return r;
}

/* A notice belongs to a task, and ends with it. So it stays with that task, or is made anew. */
static void try_if_due(struct repository *r, const Pb__Service *s, const char *image)
{
	struct control *c = r->control;
	const struct store *store = c->env.store;
	const Pb__Task *t = store_task(store, r->task_id);
	bool has_notice = r->n_refusals > 1;
	bool stays_with_task = has_notice && can_try(store, t);
	bool has_lost_notice = has_notice && r->task_id != 0 && !stays_with_task;

	if (has_lost_notice) {
		r->task_id = 0;
		r->due_ms = 0;
	}
	if (uv_now(c->env.loop) < r->due_ms || (stays_with_task && t->service_id != s->id))
		return;
	if (c->login_trials.n_calls == CALLS_MAX) {
		c->login_trials.has_backlog = true;
		return;
	}
	if (!stays_with_task)
		t = find_task(store, s);
	if (t != NULL && !is_built(store, image))
		start_trial(r, s, t, image);
}

static void examine_image(struct control *c, const Pb__Service *s, const char *image)
{
	uint64_t version = find_login_version(c->env.store, image);

	if (version == 0)
		return;
	struct repository *r = find_or_add_repository(c, image);

	r->seen_round = c->login_trials.n_rounds;
	if (r->is_busy)
		return;
	if (r->login_version != version) {
		r->login_version = version;
		r->n_refusals = 0;
		r->due_ms = 0;
	}
	try_if_due(r, s, image);
}

static void examine_services(struct control *c)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = (const Pb__Service *)o;
		const Pb__ContainerSpec *container = s->spec->task->container;
		const char *image;

		if (s->removing || s->one_off || sw_streq(container->pull_policy, "never"))
			continue;
		for (size_t i = 0; (image = container_nth_image(container, i)) != NULL; i++)
			examine_image(c, s, image);
	}
}

static void forget_unused_repositories(struct login_trials *trials)
{
	sw_autostrv char **unused = NULL;

	for (size_t i = 0; i < trials->repositories.n_entries; i++) {
		const struct repository *r = trials->repositories.entries[i].value;

		if (r->seen_round != trials->n_rounds && !r->is_busy)
			unused = sw_strv_add(unused, trials->repositories.entries[i].key);
	}
	for (char **name = unused; name != NULL && *name != NULL; name++)
		free(sw_strmap_remove(&trials->repositories, *name));
}

static void login_trials_on_timer(struct sw_timer *timer)
{
	struct control *c = container_of(timer, struct control, login_trials.timer);

	c->login_trials.n_rounds++;
	c->login_trials.has_backlog = false;
	if (store_count(c->env.store, PB__KIND__KIND_REGISTRY) > 0)
		examine_services(c);
	forget_unused_repositories(&c->login_trials);
	sw_timer_set(timer, round_ms(c));
}

void login_trials_init(struct control *c)
{
	sw_timer_init(&c->login_trials.timer, c->env.loop, &c->refcount, login_trials_on_timer);
}

void login_trials_set_is_leader(struct control *c, bool is_leader)
{
	c->login_trials.has_backlog = false;
	if (is_leader)
		sw_timer_set(&c->login_trials.timer, round_ms(c));
	else
		sw_timer_stop(&c->login_trials.timer);
}

void login_trials_close(struct control *c)
{
	sw_timer_close(&c->login_trials.timer);
}

void login_trials_fini(struct control *c)
{
	sw_strmap_fini(&c->login_trials.repositories, free);
}
