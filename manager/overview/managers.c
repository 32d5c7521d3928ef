#include "manager/overview/managers.h"

#include "base/buf.h"
#include "manager/overview/internal.h"
#include "proto/msg.h"

#define REPAIR_DISK "Repair that disk; the kernel's log (dmesg) may say more."
#define AWAIT_REBUILD                                                                           \
	"It is rebuilt from the leader once all other managers work. Otherwise demote it, and " \
	"promote it again."

static const struct fault_text {
	const char *cause, *advice;
} fault_texts[] = {
	[PB__MANAGER_FAULT__MANAGER_OK] = {"", ""},
	[PB__MANAGER_FAULT__MANAGER_STUCK] =
		{"its Raft log does not advance",
		 "Check its disk. If that works, demote the node, and promote it again."},
	[PB__MANAGER_FAULT__MANAGER_DISK_HANGS] = {"its disk hangs", REPAIR_DISK},
	[PB__MANAGER_FAULT__MANAGER_DISK_FAILS] = {"its disk gives errors", REPAIR_DISK},
	[PB__MANAGER_FAULT__MANAGER_DISK_FULL] = {"its disk is full",
						  "Free up space on that node."},
	[PB__MANAGER_FAULT__MANAGER_DISK_READ_ONLY] = {"its disk is read-only", REPAIR_DISK},
	[PB__MANAGER_FAULT__MANAGER_LOG_LOST] = {"its disk has gone back in time", AWAIT_REBUILD},
	[PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED] = {"its Raft log is damaged", AWAIT_REBUILD},
};

static const struct fault_text *text_of(Pb__ManagerFault fault)
{
	bool is_known = (size_t)fault < SW_COUNT(fault_texts);

	return &fault_texts[is_known ? fault : PB__MANAGER_FAULT__MANAGER_STUCK];
}

const char *manager_fault_cause(Pb__ManagerFault fault)
{
	return text_of(fault)->cause;
}

const char *manager_fault_advice(Pb__ManagerFault fault, bool can_commit)
{
	if (fault_is_loss(fault) && !can_commit)
		return "Start the other managers, which can rebuild it. If they are too few, run "
		       "\"swarmctl cluster recover\" on one of them; if there is none, restore a "
		       "backup.";
	return text_of(fault)->advice;
}

static const char *name_of(const struct manager_list *l, const Pb__ManagerStatus *m)
{
	const Pb__Node *n = store_node(l->store, m->node_id);

	return n != NULL && n->description != NULL ? n->description->hostname : m->address;
}

static bool is_silent(const Pb__ManagerStatus *m)
{
	return !m->leader && !m->reachable && !fault_is_set(m->fault);
}

struct census {
	const Pb__ManagerStatus *leader;
	size_t n_voters, n_working_voters, n_faulty, n_silent;
};

static struct census take_census(const struct manager_list *l)
{
	struct census c = {0};

	for (size_t i = 0; i < l->n; i++) {
		const Pb__ManagerStatus *m = &l->items[i];

		if (m->leader)
			c.leader = m;
		c.n_voters += !m->is_joining;
		c.n_working_voters += !m->is_joining && !is_silent(m) && !fault_is_set(m->fault);
		c.n_faulty += fault_is_set(m->fault);
		c.n_silent += is_silent(m);
	}
	return c;
}

/* Silence alone is left to Raft: a leader that hears no majority steps down. */
bool managers_can_commit(const struct manager_list *l)
{
	const struct census c = take_census(l);

	return c.leader != NULL && (c.n_faulty == 0 || 2 * c.n_working_voters > c.n_voters);
}

char *managers_explain_outage(const struct manager_list *l)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_BYTES_MAX);

	for (size_t i = 0; i < l->n; i++) {
		const Pb__ManagerStatus *m = &l->items[i];
		const char *separator = text.len > 0 ? " and " : "";

		if (fault_is_set(m->fault))
			sw_buf_addf(&text, "%s%s cannot store changes (%s)", separator,
				    name_of(l, m), manager_fault_cause(m->fault));
		else if (is_silent(m))
			sw_buf_addf(&text, "%s%s does not answer", separator, name_of(l, m));
	}
	if (text.len == 0)
		sw_buf_add_str(&text, "no manager leads");
	return sw_buf_take(&text);
}

static void add_silent_names(Pb__Problem *problem, const struct manager_list *l)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(TEXT_BYTES_MAX);

	for (size_t i = 0; i < l->n; i++)
		if (is_silent(&l->items[i]))
			sw_buf_addf(&names, "%s%s", names.len > 0 ? ", " : "",
				    name_of(l, &l->items[i]));
	if (names.len > 0)
		problem_add_detail(problem, "No answer from %s.", sw_buf_str(&names));
}

Pb__Problem *managers_describe_outage(const struct manager_list *l)
{
	const struct census c = take_census(l);
	enum problem_id id = c.leader == NULL ? PROBLEM_NO_LEADER : PROBLEM_NO_COMMITS;
	Pb__Problem *problem = problem_new(&problem_rows[id], &(struct problem_words){0});

	for (size_t i = 0; i < l->n; i++) {
		const Pb__ManagerStatus *m = &l->items[i];

		if (fault_is_set(m->fault))
			problem_add_detail(problem, "%s cannot store changes (%s). %s",
					   name_of(l, m), manager_fault_cause(m->fault),
					   manager_fault_advice(m->fault, /* can_commit */ false));
	}
	add_silent_names(problem, l);
	if (c.n_silent > 0 || c.n_faulty == 0)
		problem_add_detail(
			problem, "Tasks keep running. Start the missing managers; if they are lost "
				 "for good, see \"swarmctl cluster recover --help\".");
	return problem;
}

static void add_margin(Pb__Problem *problem, const struct census *c)
{
	bool has_lost_a_vote = c->n_working_voters < c->n_voters;
	bool is_bare_majority = 2 * c->n_working_voters <= c->n_voters + 2;

	if (has_lost_a_vote && is_bare_majority)
		problem_add_detail(problem, "If one more fails, the cluster will lose quorum.");
}

static void add_faulty_manager(struct survey *sv, const struct manager_list *l,
			       const Pb__ManagerStatus *m)
{
	const struct census c = take_census(l);
	const Pb__Node *n = store_node(l->store, m->node_id);
	const struct problem_words words = {.node = name_of(l, m),
					    .what = manager_fault_cause(m->fault)};
	Pb__Problem *problem = problem_new(&problem_rows[PROBLEM_MANAGER_FAULTY], &words);

	problem_add_sentence(problem, manager_fault_advice(m->fault, /* can_commit */ true));
	add_margin(problem, &c);
	if (n != NULL)
		survey_point_to_node(sv, problem, n);
	else
		problem_set_next_step(problem, sw_strdup("swarmctl node ls"));
	survey_add(sv, problem);
}

static void add_silent_managers(struct survey *sv, const struct manager_list *l)
{
	const struct census c = take_census(l);
	sw_autofree char *count = sw_asprintf("%zu of %zu managers %s", c.n_silent, l->n,
					      c.n_silent == 1 ? "is" : "are");
	Pb__Problem *problem = problem_new(&problem_rows[PROBLEM_MANAGERS_UNREACHABLE],
					   &(struct problem_words){.count = count});

	add_silent_names(problem, l);
	for (size_t i = 0; i < l->n; i++)
		if (is_silent(&l->items[i]) && l->items[i].is_joining)
			problem_add_detail(problem,
					   "%s has no vote yet, so the quorum does not depend on "
					   "it. Check that the other managers can connect to %s.",
					   name_of(l, &l->items[i]), l->items[i].address);
	add_margin(problem, &c);
	survey_add(sv, problem);
}

void survey_managers(struct survey *sv)
{
	const struct manager_list l = {sv->store, sv->context->managers, sv->context->n_managers};

	if (!managers_can_commit(&l)) {
		if (survey_has_cluster(sv))
			survey_add(sv, managers_describe_outage(&l));
		return;
	}
	for (size_t i = 0; i < l.n; i++) {
		const Pb__ManagerStatus *m = &l.items[i];
		bool is_wanted = survey_has_cluster(sv) || survey_has_node(sv, m->node_id);

		if (is_wanted && fault_is_set(m->fault))
			add_faulty_manager(sv, &l, m);
	}
	if (survey_has_cluster(sv) && take_census(&l).n_silent > 0)
		add_silent_managers(sv, &l);
}

void reply_builder_describe_managers(struct reply_builder *b)
{
	const struct manager_list l = {b->overview->store, b->context->managers,
				       b->context->n_managers};
	const struct census c = take_census(&l);
	sw_autofree char *reason = NULL;

	b->reply->has_leader = c.leader != NULL;
	b->reply->quorum = sw_asprintf("%zu manager%s, %s%s", l.n, l.n == 1 ? "" : "s",
				       c.leader != NULL ? "led by " : "no leader",
				       c.leader != NULL ? name_of(&l, c.leader) : "");
	if (managers_can_commit(&l))
		return;
	reason = managers_explain_outage(&l);
	free(b->reply->headline);
	b->reply->headline = sw_asprintf("%s, so what follows is out of date.",
					 c.n_faulty + c.n_silent > 0 ? reason : "No manager leads");
}
