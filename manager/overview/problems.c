/*
 * Writes two parts of the cluster overview: the summary at the top, and the list of problems that
 * need an operator's attention. Each cause is listed once, no matter how many tasks it affects. The
 * problems of a service are derived from its verdict, which describes the state of its tasks.
 */
#include "base/buf.h"
#include "base/id.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/overview/entry.h"
#include "manager/overview/internal.h"
#include "manager/volumes/status.h"
#include "manager/volumes/sync_status.h"
#include "proto/condition/legacy.h"
#include "proto/condition/task.h"
#include "proto/http_route.h"
#include "proto/http_status.h"
#include "proto/msg.h"
#include "proto/ports.h"
#include "proto/service_state.h"
#include "proto/sync_state.h"
#include "proto/volume_group.h"

#include <ctype.h>
#include <stdio.h>

enum {
	PROBLEMS_MAX = 24,
	CLOSEST_FIT_TTL_MS = 10000, /* how long describe_closest_fit caches a result */
};

static size_t max_problems(const struct reply_builder *b)
{
	return b->context->max_problems != 0 ? b->context->max_problems : PROBLEMS_MAX;
}

uint64_t problem_key(const char *topic, const char *subject)
{
	return (sw_hash_str(topic) * 31 + sw_hash_str(subject)) | 1;
}

/*
 * The list has room for one more entry than a reply may have, so the caller always gets a problem
 * to fill in. The extra problem, which is the least urgent one, is dropped later.
 */
static void insert_by_urgency(struct reply_builder *b, Pb__Problem *problem)
{
	Pb__OverviewReply *r = b->reply;
	size_t position;

	if (r->n_problems > max_problems(b))
		msg_free(&r->problems[--r->n_problems]->base);
	for (position = r->n_problems++;
	     position > 0 && r->problems[position - 1]->kind > problem->kind; position--)
		r->problems[position] = r->problems[position - 1];
	r->problems[position] = problem;
	r->total_problems++;
}

Pb__Problem *problem_insert(struct reply_builder *b, Pb__ProblemKind kind, int64_t since_ms,
			    char *title)
{
	Pb__Problem *problem = msg_new(&pb__problem__descriptor);

	problem->kind = kind;
	problem->since_ms = since_ms;
	problem->title = title;
	problem->key = problem_key("title", title);
	insert_by_urgency(b, problem);
	return problem;
}

/* ---- services ---- */

/*
 * Adds a problem with the title "NAME PHRASE" and the command "swarmctl SUBCOMMAND NAME", where
 * NAME is the service's name.
 */
static Pb__Problem *insert_service_problem(struct reply_builder *b, const Pb__Service *s,
					   Pb__ProblemKind kind, int64_t since_ms,
					   const char *phrase, const char *subcommand)
{
	Pb__Problem *problem =
		problem_insert(b, kind, since_ms, sw_asprintf("%s %s", s->spec->name, phrase));

	problem->service_id = s->id;
	problem->name = sw_strdup(s->spec->name);
	problem->command = sw_asprintf("swarmctl %s %s", subcommand, s->spec->name);
	return problem;
}

/*
 * Called by sched_explain for each node. Remembers the node that comes closest to having room for
 * the task.
 */
static void update_closest_fit(void *arg, const struct sched_node_result *result)
{
	struct closest_fit *closest_fit = arg;
	double fit_score = result->requested != NULL
				   ? sched_fit_score(result->requested, result->free_nano_cpus,
						     result->free_memory)
				   : -1;

	if (fit_score <= closest_fit->fit_score)
		return;
	closest_fit->fit_score = fit_score;
	snprintf(closest_fit->text, sizeof closest_fit->text,
		 "The closest fit is %s, which is short of %s.",
		 store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)result->node),
		 result->detail);
}

/* Returns a sentence about the node that comes closest to fitting the task, or "". */
static const char *describe_closest_fit(struct reply_builder *b, const Pb__Task *t)
{
	struct closest_fit *cache = b->overview->closest_fits, *free_entry = NULL;

	for (size_t i = 0; i < SW_COUNT(b->overview->closest_fits); i++)
		if (cache[i].expires_ms <= b->context->now_ms)
			free_entry = &cache[i];
		else if (cache[i].task_id == t->id)
			return cache[i].text;
	/* Other reasons, such as the node that holds the task's volumes, already explain the wait. */
	if (free_entry == NULL || b->context->sched == NULL || t->node_id != 0 ||
	    task_reason(t) != PB__TASK_REASON__REASON_NO_NODE)
		return "";
	*free_entry = (struct closest_fit){.task_id = t->id,
					   .expires_ms = b->context->now_ms + CLOSEST_FIT_TTL_MS,
					   .fit_score = -1};
	sched_explain(b->context->sched, t, update_closest_fit, free_entry);
	return free_entry->text;
}

static void add_site_problems(struct reply_builder *b, const Pb__Service *s,
			      const Pb__HttpSite *site)
{
	const Pb__Certificate *previous = NULL;
	Pb__Problem *problem = NULL;

	for (size_t i = 0; i < site->n_rules; i++) {
		const Pb__Certificate *c = store_certificate(
			b->overview->store, http_certificate_id(site->rules[i]->host));

		if (c == previous || !http_rule_needs_certificate(site->rules[i]) ||
		    !http_certificate_needs_attention(c, b->context->now_ms))
			continue;
		sw_autofree char *text = http_describe_certificate(c, b->context->now_ms);

		previous = c;
		if (problem == NULL)
			problem = insert_service_problem(b, s, PB__PROBLEM_KIND__PROBLEM_FAILING, 0,
							 "needs a certificate", "explain");
		if (problem->n_details < PROBLEM_NAMES_MAX)
			problem_add_detail(problem, "%s: %s.", c->name, text);
	}
	size_t n_harmless = 0;

	for (size_t i = 0; i < site->n_problems; i++)
		n_harmless += site_problem_is_harmless(site->problems[i]);
	/* A service that is served in part is listed only for a while. */
	if (site->n_problems == n_harmless ||
	    (http_site_forwards(site) && b->context->now_ms - site->updated_ms >= NOTICE_TTL_MS))
		return;
	problem = insert_service_problem(b, s, PB__PROBLEM_KIND__PROBLEM_NOTICE, site->updated_ms,
					 "is not served as it asks", "explain");
	for (size_t i = 0; i < site->n_problems && i < PROBLEM_NAMES_MAX; i++)
		problem_add_sentence(problem, site->problems[i]);
}

Pb__Problem *overview_describe_condition(const struct store *s, const struct condition *c,
					 const char *closest_fit)
{
	const struct finding *f = condition_main_finding(c);
	struct finding_hints hints = {.closest_fit = closest_fit};
	const struct store_object *node;

	if (f == NULL)
		return NULL;
	node = f->task != NULL ? store_get(s, PB__KIND__KIND_NODE, f->task->node_id) : NULL;
	if (node != NULL)
		hints.node = store_object_name(PB__KIND__KIND_NODE, node);
	return finding_describe(c, f, &hints);
}

static void add_service_problems(struct reply_builder *b, const struct service_verdict *v)
{
	const Pb__Service *s = v->condition.service;
	const struct finding *f = condition_main_finding(&v->condition);
	Pb__Problem *problem;

	if (!s->removing && !s->one_off && store_http_site(b->overview->store, s->id) != NULL)
		add_site_problems(b, s, store_http_site(b->overview->store, s->id));
	if (f == NULL)
		return;
	problem = overview_describe_condition(
		b->overview->store, &v->condition,
		f->kind == FINDING_NO_NODE ? describe_closest_fit(b, f->task) : NULL);
	problem->key = problem_key("service", s->spec->name); /* its title may change */
	insert_by_urgency(b, problem);
}

static void add_notices_for_data_left_behind(struct reply_builder *b)
{
	const struct store *store = b->overview->store;
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)object;
		const Pb__Service *s = copy_left_behind_by(store, c);
		const struct store_object *node =
			s != NULL ? store_get(store, PB__KIND__KIND_NODE, c->node_id) : NULL;
		Pb__Problem *problem;

		if (node == NULL)
			continue;
		problem = insert_service_problem(b, s, PB__PROBLEM_KIND__PROBLEM_NOTICE,
						 c->updated_ms, "left data behind", "service ps");
		problem_add_detail(problem, "%s has moved, but its %s \"%s\" is still on %s.",
				   c->last_user, tie_noun(c->name), c->name,
				   store_object_name(PB__KIND__KIND_NODE, node));
		problem_add_detail(problem,
				   "The command below dismisses this, and deletes no files.");
		free(problem->command);
		problem->command = tie_command("forget", c->name);
	}
}

static void add_notice_for_rival(void *builder, const Pb__Service *s, const Pb__VolumeCopy *used,
				 const Pb__Node *rival)
{
	Pb__Problem *problem = insert_service_problem(builder, s, PB__PROBLEM_KIND__PROBLEM_NOTICE,
						      rival->state_ms, "has other data", "explain");
	sw_autofree char *name = member_display_name(used->name);

	problem_add_detail(problem, "%s also has a %s \"%s\", which the service does not use.",
			   rival->description->hostname, tie_noun(used->name), name);
	problem_add_detail(problem, "The command below compares the copies.");
}

static void add_volume_problem(void *builder, const struct volume_alert *alert)
{
	Pb__Problem *problem =
		problem_insert(builder, PB__PROBLEM_KIND__PROBLEM_FAILING, alert->since_ms,
			       sw_asprintf("%s %s", alert->name, alert->phrase));

	/* The phrase may end with an age, which must not make a new problem as it grows. */
	sw_autofree char *topic = sw_strndup(alert->phrase, strcspn(alert->phrase, "0123456789"));

	problem->key = problem_key(topic, alert->name);
	problem->name = sw_strdup(alert->name);
	problem->command = sw_strdup(alert->command);
	problem_add_sentence(problem, alert->detail);
}

/* Adds one problem for all the published ports that programs on the hosts have kept. */
static void add_notice_for_kept_ports(struct reply_builder *b)
{
	const struct store *store = b->overview->store;
	Pb__Problem *problem = NULL;
	struct store_iter it = {0};
	size_t n_kept = 0;

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__NodeDescription *d = ((const Pb__Node *)object)->description;

		for (size_t i = 0; d != NULL && i < d->n_kept_ports; i++) {
			const Pb__Service *s = store_service(store, d->kept_ports[i]->service_id);

			if (s == NULL || s->removing || node_is_down((const Pb__Node *)object) ||
			    n_kept++ >= PROBLEM_NAMES_MAX)
				continue;
			sw_autofree char *text = kept_port_describe(d->kept_ports[i], d->hostname);

			if (problem == NULL)
				problem = insert_service_problem(
					b, s, PB__PROBLEM_KIND__PROBLEM_NOTICE, 0,
					"does not get a published port everywhere",
					"service inspect");
			problem_add_detail(problem, "%s: %s.", s->spec->name, text);
		}
	}
	if (n_kept > PROBLEM_NAMES_MAX)
		problem_add_detail(problem, "And %zu more.", n_kept - PROBLEM_NAMES_MAX);
	if (problem != NULL)
		problem_add_detail(problem,
				   "Stop the program, or publish another port or address.");
}

/* ---- nodes ---- */

/* A node chooses its own name, which may be ambiguous, or unsafe to paste into a shell. */
char *problem_explain_node_command(const struct reply_builder *b, const Pb__Node *n)
{
	const struct overview *o = b->overview;
	const char *name = n->description != NULL ? n->description->hostname : "";
	bool is_usable = isalnum((unsigned char)*name) &&
			 name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-.")] == 0 &&
			 store_find_by_name(o->store, PB__KIND__KIND_SERVICE, name) == NULL &&
			 store_find_by_name(o->store, PB__KIND__KIND_STACK, name) == NULL;

	for (size_t i = 0; is_usable && i < o->nodes.n_items; i++)
		is_usable =
			o->nodes.items[i].id == n->id || !sw_streq(o->nodes.items[i].name, name);
	return sw_asprintf("swarmctl explain %s", is_usable ? name : sw_id_format(n->id).text);
}

/* A node that is both drained and down is assumed to be under maintenance. */
static bool node_is_unexpectedly_down(const Pb__Node *n)
{
	return node_is_down(n) && n->spec->availability != PB__AVAILABILITY__DRAIN;
}

/*
 * Adds a detail that says how many of a down node's tasks have been replaced. Tasks of global
 * services are not counted, because they are never replaced.
 */
static void problem_add_lost_tasks(Pb__Problem *problem, const struct tally *tally,
				   uint64_t node_id)
{
	struct store_iter it = {0};
	uint64_t n_lost = 0, n_replaced = 0;

	for (const Pb__Task *t; (t = store_next_node_task(tally->store, node_id, &it)) != NULL;)
		if (t->slot != 0 && task_phase(t) < PHASE_STOPPED &&
		    t->desired != PB__TASK_STATE__TASK_REMOVE) {
			n_lost++;
			n_replaced += tally_task_is_superseded(tally, t);
		}
	if (n_lost > 0)
		problem_add_detail(problem, "Tasks replaced on other nodes: %s of %s.",
				   format_number(n_replaced).text, format_number(n_lost).text);
}

static const struct node_problem {
	const char *singular, *plural;
	Pb__NodeFault fault;                  /* as its agent reports it, */
	bool (*is_seen_in)(const Pb__Node *); /* or else what the managers observe */
} node_problems[] = {
	{"is down", "are down", .is_seen_in = node_is_unexpectedly_down},
	{"cannot write to its disk", "cannot write to their disks",
	 PB__NODE_FAULT__FAULT_DISK_FAILED},
	{"cannot run tasks", "cannot run tasks", PB__NODE_FAULT__FAULT_NO_TASKS},
	{"cannot set up its network", "cannot use their networks",
	 PB__NODE_FAULT__FAULT_NO_NETWORK},
	{"does not answer HTTP", "do not answer HTTP", PB__NODE_FAULT__FAULT_NO_HTTP},
	{"has been cloned", "have been cloned", .is_seen_in = node_has_clone},
	{"cannot be reached", "cannot be reached", .is_seen_in = node_is_unreachable},
};

static bool is_affected(const struct node_problem *kind, const Pb__Node *n)
{
	if (kind->is_seen_in != NULL)
		return kind->is_seen_in(n);
	if (kind->fault == PB__NODE_FAULT__FAULT_NO_TASKS &&
	    node_disk_fault(n->description) != NULL)
		return false; /* that row says it better */
	return !node_is_down(n) && node_fault(n->description, kind->fault) != NULL;
}

/*
 * Adds a single problem for all nodes that are affected by it, if there are any. The overview is
 * a grid of nodes and services (axis.h), and each axis_item here represents one node in that grid.
 */
static void add_node_problem(struct reply_builder *b, const struct node_problem *kind)
{
	const struct overview *o = b->overview;
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(TEXT_BYTES_MAX);
	const struct axis_item *first = NULL;
	size_t n_affected = 0;

	for (size_t i = 0; i < o->nodes.n_items; i++) {
		const struct axis_item *item = &o->nodes.items[i];

		if (item->priority < AXIS_PRIORITY_PROBLEM ||
		    !is_affected(kind, store_node(o->store, item->id)))
			continue;
		first = first ?: item;
		if (n_affected++ < PROBLEM_NAMES_MAX)
			sw_buf_addf(&names, "%s%s", n_affected > 1 ? ", " : "", item->name);
	}
	if (first == NULL)
		return;
	const Pb__Node *n = store_node(o->store, first->id);
	const char *phrase = kind->singular;

	if (kind->fault == PB__NODE_FAULT__FAULT_NO_NETWORK)
		phrase = node_fault_phrase(n->description, kind->fault, phrase);
	Pb__Problem *problem = problem_insert(
		b, PB__PROBLEM_KIND__PROBLEM_NODE, node_is_down(n) ? n->state_ms : 0,
		n_affected == 1
			? sw_asprintf("%s %.80s", first->name, phrase)
			: sw_asprintf("%s nodes %s", format_number(n_affected).text, kind->plural));

	problem->key = problem_key("nodes", kind->singular);
	problem->node_id = n->id;
	problem->name = sw_strdup(first->name);
	problem->command = n_affected == 1 ? problem_explain_node_command(b, n)
					   : sw_strdup("swarmctl node ls");
	if (n_affected > 1)
		problem_add_detail(problem, "%s%s", sw_buf_str(&names),
				   n_affected > PROBLEM_NAMES_MAX ? " and others" : "");
	if (kind->fault != PB__NODE_FAULT__FAULT_NONE)
		problem_add_sentence(problem, node_fault(n->description, kind->fault));
	else
		problem_add_sentence(problem, n->message);
	if (kind->fault == PB__NODE_FAULT__FAULT_DISK_FAILED)
		problem_add_detail(problem,
				   "Tasks that stay there may count as running, and yet not work.");
	if (n_affected == 1 && node_is_down(n))
		problem_add_lost_tasks(problem, &o->tally, n->id);
}

/* ---- the summary ---- */

static char *format_headline(uint32_t n_problems)
{
	static const char *const words[] = {"No",   "One", "Two",   "Three", "Four",
					    "Five", "Six", "Seven", "Eight", "Nine"};
	struct number_text digits = format_number(n_problems);

	return sw_asprintf("%s %s attention.",
			   n_problems < SW_COUNT(words) ? words[n_problems] : digits.text,
			   n_problems == 1 ? "thing needs" : "things need");
}

static char *summarize_running_tasks(const struct reply_builder *b)
{
	sw_autofree char *phrase = NULL;
	uint64_t running = 0, desired = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++) {
		const struct condition *c = &b->verdicts[i].condition;

		/* Surplus tasks in one service do not make up for missing tasks in another. */
		running += c->n_running < c->n_desired ? c->n_running : c->n_desired;
		desired += c->n_desired;
	}
	if (desired == 0)
		return sw_strdup("Nothing is running.");
	if (running == desired && desired == 2)
		return sw_strdup("Both tasks are running.");
	if (running == desired && desired > 2)
		return sw_asprintf("All %s tasks are running.", format_number(desired).text);
	phrase = format_count_with_verb(running, desired, "task");
	return sw_asprintf("%s running.", phrase);
}

static char *summarize_tasks(const struct reply_builder *b)
{
	sw_autofree char *running = summarize_running_tasks(b);
	struct sw_buf text = SW_BUF_INIT(1024);
	uint64_t n_stopped = 0, n_exited = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++) {
		const struct condition *c = &b->verdicts[i].condition;

		n_stopped += c->n_stopped;
		if (!service_is_job(c->service))
			n_exited += c->n_completed;
	}
	sw_buf_add_str(&text, running);
	if (n_stopped > 0)
		sw_buf_addf(&text, " %s %s stopped.", format_number(n_stopped).text,
			    n_stopped == 1 ? "task is" : "tasks are");
	if (n_exited > 0)
		sw_buf_addf(&text, " %s %s exited with 0.", format_number(n_exited).text,
			    n_exited == 1 ? "task has" : "tasks have");
	return sw_buf_take(&text);
}

static char *summarize_nodes(const struct store *s)
{
	size_t n_nodes = store_count(s, PB__KIND__KIND_NODE), n_ready = 0;
	sw_autofree char *phrase = NULL;
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		n_ready += ((const Pb__Node *)object)->state == PB__NODE_STATE__NODE_READY;
	phrase = format_count_with_verb(n_ready, n_nodes, "node");
	return sw_asprintf("%s up.", phrase);
}

static void add_disks_to_summary(const struct store *s, Pb__OverviewReply *r)
{
	sw_autofree char *phrase = NULL, *before = NULL;
	struct store_iter it = {0};
	size_t n = 0, n_in_sync = 0;

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		if (!group_is_synchronous(g))
			continue;
		n += g->n_members;
		n_in_sync += sync_due_ms(s, g) == 0 ? g->n_members : 0;
	}
	if (n == 0)
		return;
	phrase = format_count_with_verb(n_in_sync, n, "synchronous volume");
	before = r->summary;
	r->summary = sw_asprintf("%s %s on two disks.", before, phrase);
}

/* That is no problem until the backup fails or is overdue, but nobody should rely on it. */
static void add_unsaved_data_to_summary(const struct store *s, Pb__OverviewReply *r)
{
	sw_autofree char *sentence = volumes_name_unsaved(s);

	if (sentence == NULL)
		return;
	sw_autofree char *before = r->summary;

	r->summary = sw_asprintf("%s %s", before, sentence);
}

void reply_builder_add_problems(struct reply_builder *b)
{
	sw_autofree char *task_summary = summarize_tasks(b),
			 *node_summary = summarize_nodes(b->overview->store);
	Pb__OverviewReply *r = b->reply;

	r->problems = sw_new_n(Pb__Problem *, max_problems(b) + 1);
	reply_builder_add_managers(b);
	reply_builder_add_restored_cluster(b);
	for (size_t i = 0; i < SW_COUNT(node_problems); i++)
		add_node_problem(b, &node_problems[i]);
	for (size_t i = 0; i < b->overview->services.n_items; i++)
		add_service_problems(b, &b->verdicts[i]);
	add_notices_for_data_left_behind(b);
	reply_builder_add_hidden_data(b);
	claims_list_rivals(b->overview->store, add_notice_for_rival, b);
	volumes_list_alerts(b->overview->store, b->context->sched, b->context->now_ms,
			    add_volume_problem, b);
	add_notice_for_kept_ports(b);
	reply_builder_add_moves(b);
	reply_builder_add_entry_problem(b);
	reply_builder_add_troubles(b);
	if (r->n_problems > max_problems(b))
		msg_free(&r->problems[--r->n_problems]->base);
	for (size_t i = 0; i < r->n_problems; i++) {
		const Pb__Alert *alert = store_alert(b->overview->store, r->problems[i]->key);

		if (r->problems[i]->since_ms == 0 && alert != NULL)
			r->problems[i]->since_ms = alert->created_ms;
	}
	r->summary = r->total_problems > 0 ? sw_asprintf("%s %s", task_summary, node_summary)
					   : take_ptr(&node_summary);
	add_disks_to_summary(b->overview->store, r);
	add_unsaved_data_to_summary(b->overview->store, r);
	reply_builder_name_entry_node(b);
	r->headline = r->total_problems > 0 ? format_headline(r->total_problems)
					    : take_ptr(&task_summary);
	reply_builder_lead_with_outage(b);
}
