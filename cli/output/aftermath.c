#include "cli/output/aftermath.h"

#include "base/buf.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/output/addresses.h"
#include "proto/condition/problems.h"
#include "proto/condition/task.h"
#include "proto/msg.h"

enum { WARNINGS_MAX = 10, WARNING_MAX_BYTES = 8192 };

/* What had to be read, because the deploy's facts lack it or no longer hold. */
struct answers {
	Pb__ExplainReply *explanation; /* NULL from a manager that can't explain a stack */
	struct object_list nodes;
};

static void answers_fini(struct answers *a)
{
	msg_cleanup(&a->explanation);
	object_list_fini(&a->nodes);
}

static bool any_publishes_port(const struct ordered_map *services)
{
	struct ordered_map_iter it = ordered_map_begin(services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		if (s->n_ports > 0)
			return true;
	return false;
}

/* `subject_id` is 0 if no explanation is needed. */
static int read_answers(struct client *c, uint64_t subject_id, bool needs_nodes,
			struct answers *ret, struct sw_error *err)
{
	struct sw_id_text id = sw_id_format(subject_id);
	Pb__ListRequest list = PB__LIST_REQUEST__INIT;
	Pb__Ref ref = PB__REF__INIT;
	struct client_read reads[2];
	size_t n = 0;

	list.kind = PB__KIND__KIND_NODE;
	ref.ref = id.text;
	if (needs_nodes)
		reads[n++] = (struct client_read){METHOD_List, &list.base, &ret->nodes};
	if (subject_id != 0)
		reads[n++] = (struct client_read){METHOD_Explain, &ref.base, &ret->explanation,
						  CLIENT_ANY_ERROR};
	return client_read_all(c, reads, n, err);
}

static void warn_about_problem(struct waiting *waiting, const Pb__Problem *p)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(WARNING_MAX_BYTES);

	sw_buf_addf(&text, "%s.", p->title);
	for (size_t i = 0; i < p->n_details; i++)
		sw_buf_addf(&text, "\n  %s", p->details[i]);
	if (*p->command != 0)
		sw_buf_addf(&text, "\n  Next step: %s", p->command);
	waiting_warn(waiting, "%s", sw_buf_str(&text));
}

static bool was_known_before(const struct waiting *waiting, const Pb__Problem *p)
{
	const Pb__ExplainReply *before = waiting->problems_before;

	for (size_t i = 0; before != NULL && i < before->n_problems; i++)
		if (before->problems[i]->key == p->key &&
		    sw_streq(before->problems[i]->code, p->code))
			return true;
	return false;
}

/* A problem that has lasted for a while has a beginning, if only that of its alert. */
static bool has_come_with_change(const struct waiting *waiting, const struct watch *observed,
				 const Pb__Problem *p, int64_t began_ms)
{
	const Pb__Service *s = watch_service(observed, p->service_id);

	if (s != NULL && !waiting_has_changed(waiting, s->spec->name))
		return false;
	return (p->since_ms == 0 || p->since_ms >= began_ms) && !was_known_before(waiting, p);
}

static void warn_about_problems(struct waiting *waiting, const struct watch *observed,
				const Pb__ExplainReply *explanation, int64_t began_ms)
{
	size_t n = 0;

	for (size_t i = 0; i < explanation->n_problems; i++) {
		const Pb__Problem *p = explanation->problems[i];
		const struct problem_row *row = problem_find_row(p->code);

		if (row != NULL && row->is_told_by_deploy)
			continue;
		if (has_come_with_change(waiting, observed, p, began_ms) && n++ < WARNINGS_MAX)
			warn_about_problem(waiting, p);
	}
	if (n > WARNINGS_MAX)
		waiting_warn(waiting, "there are %zu more problems: see \"swarmctl status\"",
			     n - WARNINGS_MAX);
}

void aftermath_warn_about_tasks(struct waiting *waiting, const struct watch *observed)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__Service *s = watch_service(observed, t->service_id);

		if (s == NULL || !waiting_has_changed(waiting, s->spec->name) ||
		    (task_has_ended(t) && t->revision_id != s->revision_id))
			continue;
		/* A route's port is judged with the route. The task may still name a former one. */
		const char *closed_port = s->spec->n_http == 0 ? task_closed_port(t) : NULL;
		const char *notice = closed_port ?: task_notice(t);

		if (notice == NULL || !waiting_is_news(waiting, notice))
			continue;
		sw_autofree char *name = task_short_name(t, s);

		reporter_warn(waiting->out, "%s: %s", name, notice);
	}
}

int aftermath_report(struct waiting *waiting, const struct watch *observed, uint64_t stack_id,
		     uint64_t service_id, int64_t began_ms, bool prints_addresses,
		     struct sw_error *err)
{
	const struct facts *node_facts = waiting_find_facts(waiting, FACT_NODES);
	const struct facts *problem_facts = waiting_find_facts(waiting, FACT_PROBLEMS);
	bool lacks_nodes = node_facts == NULL && any_publishes_port(&observed->services);
	uint64_t subject_id = stack_id != 0 ? stack_id : service_id;
	sw_auto(answers) struct answers read = {0};
	int rc = read_answers(waiting->client, problem_facts == NULL ? subject_id : 0,
			      lacks_nodes && prints_addresses, &read, err);
	const Pb__ExplainReply *explanation =
		problem_facts != NULL ? problem_facts->problems : read.explanation;

	if (rc != 0)
		return sw_wrap(err, "the tasks are running, but their ports can't be checked");
	const struct object_list *nodes = node_facts != NULL ? &node_facts->nodes : &read.nodes;

	if (explanation != NULL)
		warn_about_problems(waiting, observed, explanation, began_ms);
	if (prints_addresses)
		addresses_print(waiting->out, observed, nodes);
	return 0;
}
