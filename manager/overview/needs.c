/*
 * Lists the problems that need an operator's attention (each is called a "need"), and writes the
 * summary above the grid. Each cause is listed once, however many tasks it affects. A service's
 * verdict summarizes its tasks and its problems.
 */
#include "base/buf.h"
#include "base/id.h"
#include "base/str.h"
#include "manager/overview/internal.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum {
	NEEDS_MAX = 24,
	NAMES_MAX = 5,              /* node names listed in one need */
	PLACEMENT_GRACE_MS = 10000, /* how long a task may wait for a node before it is reported */
	NEAR_MISS_TTL_MS = 10000,   /* how long the result of describe_near_miss is cached */
	NOTICE_TTL_MS = 60 * 60 * 1000, /* how long a past event, such as a rollback, is listed */
};

struct number_text {
	char s[32];
};

/* Formats a number with thousands separators, as in "12,345". */
static struct number_text format_number(uint64_t n)
{
	struct number_text text = {0};
	char digits[24];
	int length = snprintf(digits, sizeof digits, "%" PRIu64, n);

	for (int i = 0, position = 0; i < length; i++) {
		if (i > 0 && (length - i) % 3 == 0)
			text.s[position++] = ',';
		text.s[position++] = digits[i];
	}
	return text;
}

static const char *task_is_or_tasks_are(uint64_t n)
{
	return n == 1 ? "task is" : "tasks are";
}

/*
 * Inserts a new need after all needs that are at least as urgent. The list has one spare entry
 * beyond NEEDS_MAX, so that the caller can always fill in the new need, even if it is dropped
 * later.
 */
static Pb__Need *need_new(struct reply_builder *b, Pb__NeedKind kind, int64_t since_ms,
			  char *owned_title)
{
	Pb__OverviewReply *r = b->reply;
	Pb__Need *need = msg_new(&pb__need__descriptor);
	size_t position;

	need->kind = kind;
	need->since_ms = since_ms;
	need->title = owned_title;
	if (r->n_needs > NEEDS_MAX)
		msg_free(&r->needs[--r->n_needs]->base);
	for (position = r->n_needs++; position > 0 && r->needs[position - 1]->kind > kind;
	     position--)
		r->needs[position] = r->needs[position - 1];
	r->needs[position] = need;
	r->total_needs++;
	return need;
}

__attribute__((format(printf, 2, 3))) static void need_add_detail(Pb__Need *need,
								  const char *format, ...)
{
	char text[2 * TEXT_BYTES_MAX];
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	if (text[0] != 0)
		msg_add(&need->details, &need->n_details, sw_shorten(text, TEXT_BYTES_MAX));
}

/* Adds a status message as a detail, with a capital letter and a full stop. */
static void need_add_sentence(Pb__Need *need, const char *message)
{
	if (message[0] != 0)
		need_add_detail(need, "%c%s%s", toupper((unsigned char)message[0]), message + 1,
				sw_ends_with(message, ".") ? "" : ".");
}

/* ---- services ---- */

/*
 * Adds a need with the title "NAME PROBLEM" and the command "swarmctl SUBCOMMAND NAME", where NAME
 * is the service's name.
 */
static Pb__Need *service_need_new(struct reply_builder *b, const Pb__Service *s, Pb__NeedKind kind,
				  int64_t since_ms, const char *problem, const char *subcommand)
{
	Pb__Need *need = need_new(b, kind, since_ms, sw_asprintf("%s %s", s->spec->name, problem));

	need->service_id = s->id;
	need->name = sw_strdup(s->spec->name);
	need->command = sw_asprintf("swarmctl %s %s", subcommand, s->spec->name);
	return need;
}

static void need_add_running_count(Pb__Need *need, const struct service_verdict *v)
{
	need_add_detail(need, "%s of %s %s running.", format_number(v->running).s,
			format_number(v->desired).s, task_is_or_tasks_are(v->desired));
}

/* Returns the task's ID, or 0 if `t` is NULL or was rejected and therefore has no logs. */
static uint64_t task_id_for_logs(const Pb__Task *t)
{
	return t != NULL && t->state != PB__TASK_STATE__TASK_REJECTED ? t->id : 0;
}

static void add_need_for_paused_update(struct reply_builder *b, const struct service_verdict *v)
{
	const Pb__Service *s = v->service;
	bool is_update = s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED,
	     can_roll_back = is_update && s->prev_spec != NULL;
	Pb__Need *need = service_need_new(
		b, s, v->running == 0 ? PB__NEED_KIND__NEED_OUTAGE : PB__NEED_KIND__NEED_UPDATE,
		s->updated_ms, is_update ? "cannot update" : "cannot roll back",
		can_roll_back ? "service rollback" : "explain");

	need->can_roll_back = can_roll_back;
	need->task_id = task_id_for_logs(v->n_failing > 0 ? v->failing[0] : v->persistent_failure);
	need_add_sentence(need, sw_skip_prefix(s->update->message, "update paused: ")
					?: s->update->message);
	need_add_running_count(need, v);
}

static void add_need_for_failing_tasks(struct reply_builder *b, const struct service_verdict *v)
{
	const Pb__Task *t = v->persistent_failure;
	uint32_t restarts = t->restarts + t->attempt;
	Pb__Need *need = service_need_new(
		b, v->service,
		v->running == 0 ? PB__NEED_KIND__NEED_OUTAGE : PB__NEED_KIND__NEED_FAILING,
		restarts > 0 ? 0 : t->updated_ms, restarts > 0 ? "keeps failing" : "has failed",
		task_id_for_logs(t) != 0 ? "service logs" : "explain");

	need->task_id = task_id_for_logs(t);
	if (restarts > 0)
		need_add_detail(need, "%u restart%s so far%s%s", restarts, restarts == 1 ? "" : "s",
				t->message[0] != 0 ? ": " : ".", t->message);
	else
		need_add_sentence(need, t->message);
	need_add_running_count(need, v);
}

/* Called by sched_explain for each node. Remembers the node that fits the task best. */
static void near_miss_on_result(void *arg, const struct sched_node_result *result)
{
	struct near_miss *m = arg;
	double fit_score = result->requested != NULL
				   ? sched_fit_score(result->requested, result->free_nano_cpus,
						     result->free_memory)
				   : -1;

	if (fit_score <= m->fit_score)
		return;
	m->fit_score = fit_score;
	snprintf(m->text, sizeof m->text, "The closest fit is %s, which is short of %s.",
		 store_name_of(PB__KIND__KIND_NODE, (const struct store_object *)result->node),
		 result->detail);
}

/* Returns a sentence about the node that comes closest to fitting the task, or "". */
static const char *describe_near_miss(struct reply_builder *b, const Pb__Task *t)
{
	struct near_miss *cache = b->overview->near_misses, *free_entry = NULL;

	for (size_t i = 0; i < SW_COUNT(b->overview->near_misses); i++)
		if (cache[i].expires_ms <= b->context->now_ms)
			free_entry = &cache[i];
		else if (cache[i].task_id == t->id)
			return cache[i].text;
	/*
	 * A task that is waiting for addresses, or for the node with its data, already has a more
	 * specific message.
	 */
	if (free_entry == NULL || b->context->sched == NULL || t->node_id != 0 ||
	    sw_skip_prefix(t->message, "no suitable node") == NULL)
		return "";
	*free_entry = (struct near_miss){.task_id = t->id,
					 .expires_ms = b->context->now_ms + NEAR_MISS_TTL_MS,
					 .fit_score = -1};
	sched_explain(b->context->sched, t, near_miss_on_result, free_entry);
	return free_entry->text;
}

static void add_need_for_waiting_tasks(struct reply_builder *b, const struct service_verdict *v)
{
	const char *near_miss = describe_near_miss(b, v->waiting_task);
	sw_autofree char *problem =
		sw_asprintf("has no suitable node for %s task%s", format_number(v->total.waiting).s,
			    v->total.waiting == 1 ? "" : "s");
	Pb__Need *need = service_need_new(b, v->service,
					  v->running == 0 ? PB__NEED_KIND__NEED_OUTAGE
							  : PB__NEED_KIND__NEED_PLACEMENT,
					  v->waiting_task->created_ms, problem, "explain");

	if (near_miss[0] != 0)
		need_add_detail(need, "%s", near_miss);
	else
		need_add_sentence(need, v->waiting_task->message);
	need_add_running_count(need, v);
}

static void add_notice(struct reply_builder *b, const Pb__Service *s, int64_t occurred_ms,
		       const char *problem, const char *detail)
{
	if (occurred_ms != 0 && b->context->now_ms - occurred_ms < NOTICE_TTL_MS)
		need_add_sentence(service_need_new(b, s, PB__NEED_KIND__NEED_NOTICE, occurred_ms,
						   problem, "service ps"),
				  detail);
}

static void add_service_needs(struct reply_builder *b, const struct service_verdict *v)
{
	const Pb__Service *s = v->service;

	if (s->removing || s->one_off)
		return;
	if (service_update_is_paused(s))
		add_need_for_paused_update(b, v);
	else if (v->persistent_failure != NULL)
		add_need_for_failing_tasks(b, v);
	else if (v->waiting_task != NULL &&
		 b->context->now_ms - v->waiting_task->created_ms >= PLACEMENT_GRACE_MS)
		add_need_for_waiting_tasks(b, v);
	else if (s->update != NULL && s->update->state == PB__UPDATE_STATE__ROLLBACK_COMPLETED &&
		 s->update->automatic)
		add_notice(b, s, s->update->completed_ms, "was rolled back", s->update->message);
	else if (service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED))
		add_notice(b, s, service_last_run(s)->ended_ms, "failed in its last run", "");
	else if (s->job != NULL)
		add_notice(b, s, s->job->missed_ms, "missed a run", s->job->message);
}

/* ---- nodes ---- */

/* A node that is both drained and down is assumed to be under maintenance. */
static bool node_is_unexpectedly_down(const Pb__Node *n)
{
	return node_is_down(n) && n->spec->availability != PB__AVAILABILITY__DRAIN;
}

/* Tasks of global services are not counted, because they are never replaced. */
static void need_add_lost_tasks(Pb__Need *need, const struct tally *tally, uint64_t node_id)
{
	struct store_iter it = {0};
	uint64_t lost = 0, replaced = 0;

	for (const Pb__Task *t; (t = store_next_node_task(tally->store, node_id, &it)) != NULL;)
		if (t->slot != 0 && tally_class_of(t) != TALLY_ENDED &&
		    t->desired != PB__TASK_STATE__TASK_REMOVE) {
			lost++;
			replaced += tally_is_superseded(tally, t);
		}
	if (lost > 0)
		need_add_detail(need, "Tasks replaced on other nodes: %s of %s.",
				format_number(replaced).s, format_number(lost).s);
}

/* Adds a single need for all nodes that satisfy `is_affected`, if there are any. */
static void add_node_need(struct reply_builder *b, bool (*is_affected)(const Pb__Node *),
			  const char *singular_problem, const char *plural_problem)
{
	const struct overview *o = b->overview;
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(TEXT_BYTES_MAX);
	const struct axis_item *first = NULL;
	size_t count = 0;

	for (size_t i = 0; i < o->nodes.n_items; i++) {
		const struct axis_item *item = &o->nodes.items[i];

		if (item->priority < AXIS_PROBLEM || !is_affected(store_node(o->store, item->id)))
			continue;
		first = first ?: item;
		if (count++ < NAMES_MAX)
			sw_buf_addf(&names, "%s%s", count > 1 ? ", " : "", item->name);
	}
	if (first == NULL)
		return;
	const Pb__Node *n = store_node(o->store, first->id);
	Pb__Need *need = need_new(
		b, PB__NEED_KIND__NEED_NODE, node_is_down(n) ? n->state_ms : 0,
		count == 1 ? sw_asprintf("%s %s", first->name, singular_problem)
			   : sw_asprintf("%s nodes %s", format_number(count).s, plural_problem));

	need->node_id = n->id;
	need->name = sw_strdup(first->name);
	/*
	 * The command uses the ID, because a node chooses its own hostname, which may not be safe
	 * to paste into a shell.
	 */
	need->command = count == 1 ? sw_asprintf("swarmctl explain %s", sw_id(n->id).s)
				   : sw_strdup("swarmctl node ls");
	if (count > 1)
		need_add_detail(need, "%s%s", sw_buf_str(&names),
				count > NAMES_MAX ? " and others" : "");
	need_add_sentence(need, node_is_down(n) ? n->message : n->description->trouble);
	if (count == 1 && node_is_down(n))
		need_add_lost_tasks(need, &o->tally, n->id);
}

/* ---- managers ---- */

static const char *manager_name(const struct reply_builder *b, const Pb__ManagerStatus *m)
{
	const Pb__Node *n = store_node(b->overview->store, m->node_id);

	return n != NULL && n->description != NULL ? n->description->hostname : m->address;
}

static void add_quorum_need(struct reply_builder *b)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(TEXT_BYTES_MAX);
	size_t total = b->context->n_managers, unreachable = 0;
	const char *leader = NULL;
	Pb__Need *need;

	for (const Pb__ManagerStatus *m = b->context->managers; m < b->context->managers + total;
	     m++)
		if (m->leader)
			leader = manager_name(b, m);
		else if (!m->reachable)
			sw_buf_addf(&names, "%s%s", unreachable++ > 0 ? ", " : "",
				    manager_name(b, m));
	b->reply->has_leader = leader != NULL;
	b->reply->quorum = sw_asprintf("%zu manager%s, %s%s", total, total == 1 ? "" : "s",
				       leader != NULL ? "led by " : "no leader", leader ?: "");
	if (leader != NULL && unreachable == 0)
		return;
	need = need_new(b, PB__NEED_KIND__NEED_QUORUM, 0,
			leader == NULL
				? sw_strdup("No leader: nothing can be changed now")
				: sw_asprintf("%zu of %zu managers %s unreachable", unreachable,
					      total, unreachable == 1 ? "is" : "are"));
	if (unreachable > 0)
		need_add_detail(need, "No answer from %s.", sw_buf_str(&names));
	if (leader == NULL)
		need_add_detail(need,
				"Tasks keep running. Start the missing managers; if they are lost "
				"for good, see swarmctl cluster recover --help.");
	else if (2 * (total - unreachable - 1) <= total) /* no majority after another failure */
		need_add_detail(need, "If one more fails, the cluster will lose quorum.");
	if (leader != NULL)
		need->command = sw_strdup("swarmctl node ls");
}

/* ---- the summary ---- */

static char *format_headline(uint32_t n)
{
	static const char *const words[] = {"No",   "One", "Two",   "Three", "Four",
					    "Five", "Six", "Seven", "Eight", "Nine"};
	struct number_text digits = format_number(n);

	return sw_asprintf("%s %s attention.", n < SW_COUNT(words) ? words[n] : digits.s,
			   n == 1 ? "thing needs" : "things need");
}

static char *summarize_tasks(const struct reply_builder *b)
{
	uint64_t running = 0, desired = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++) {
		const struct service_verdict *v = &b->verdicts[i];

		/* Surplus tasks in one service do not make up for missing tasks in another. */
		running += v->running < v->desired ? v->running : v->desired;
		desired += v->desired;
	}
	if (desired == 0)
		return sw_strdup("Nothing is running.");
	if (running == desired && desired > 1)
		return sw_asprintf("All %s tasks are running.", format_number(desired).s);
	return sw_asprintf("%s of %s %s running.", format_number(running).s,
			   format_number(desired).s, task_is_or_tasks_are(desired));
}

static char *summarize_nodes(const struct store *s)
{
	size_t total = store_count(s, PB__KIND__KIND_NODE), ready = 0;
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		ready += ((const Pb__Node *)object)->state == PB__NODE_STATE__NODE_READY;
	return sw_asprintf("%s of %s %s up.", format_number(ready).s, format_number(total).s,
			   total == 1 ? "node is" : "nodes are");
}

void reply_add_needs(struct reply_builder *b)
{
	sw_autofree char *tasks = summarize_tasks(b), *nodes = summarize_nodes(b->overview->store);
	Pb__OverviewReply *r = b->reply;

	r->needs = sw_new_n(Pb__Need *, NEEDS_MAX + 1);
	add_quorum_need(b);
	add_node_need(b, node_is_unexpectedly_down, "is down", "are down");
	add_node_need(b, node_has_problem, "cannot run tasks", "cannot run tasks");
	for (size_t i = 0; i < b->overview->services.n_items; i++)
		add_service_needs(b, &b->verdicts[i]);
	if (r->n_needs > NEEDS_MAX)
		msg_free(&r->needs[--r->n_needs]->base);
	r->summary = r->total_needs > 0 ? sw_asprintf("%s %s", tasks, nodes) : take_ptr(&nodes);
	r->headline = r->total_needs > 0 ? format_headline(r->total_needs) : take_ptr(&tasks);
}
