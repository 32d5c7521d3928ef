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

static void fill_outage(Pb__Problem *problem, const struct manager_list *l)
{
	const struct census c = take_census(l);

	problem->key = problem_key("managers", "outage");
	msg_set_str(&problem->title, c.leader == NULL ? "No leader: nothing can be changed now"
						      : "Nothing can be changed now");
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
}

Pb__Problem *managers_describe_outage(const struct manager_list *l)
{
	Pb__Problem *problem = msg_new(&pb__problem__descriptor);

	problem->kind = PB__PROBLEM_KIND__PROBLEM_QUORUM;
	fill_outage(problem, l);
	return problem;
}

static void add_margin(Pb__Problem *problem, const struct census *c)
{
	if (2 * c->n_working_voters <= c->n_voters + 2) /* a bare majority */
		problem_add_detail(problem, "If one more fails, the cluster will lose quorum.");
	problem->command = sw_strdup("swarmctl node ls");
}

static struct manager_list list_of(const struct reply_builder *b)
{
	return (struct manager_list){b->overview->store, b->context->managers,
				     b->context->n_managers};
}

void reply_builder_add_managers(struct reply_builder *b)
{
	const struct manager_list l = list_of(b);
	const struct census c = take_census(&l);
	Pb__Problem *problem;

	b->reply->has_leader = c.leader != NULL;
	b->reply->quorum = sw_asprintf("%zu manager%s, %s%s", l.n, l.n == 1 ? "" : "s",
				       c.leader != NULL ? "led by " : "no leader",
				       c.leader != NULL ? name_of(&l, c.leader) : "");
	if (!managers_can_commit(&l)) {
		/* The most urgent kind keeps it in front; its own kind is set at the end. */
		fill_outage(
			problem_insert(b, PB__PROBLEM_KIND__PROBLEM_OUTAGE, 0, sw_strdup("outage")),
			&l);
		return;
	}
	for (size_t i = 0; i < l.n; i++) {
		const Pb__ManagerStatus *m = &l.items[i];

		if (!fault_is_set(m->fault))
			continue;
		problem = problem_insert(b, PB__PROBLEM_KIND__PROBLEM_QUORUM, 0,
					 sw_asprintf("%s cannot store changes (%s)", name_of(&l, m),
						     manager_fault_cause(m->fault)));
		problem_add_sentence(problem,
				     manager_fault_advice(m->fault, /* can_commit */ true));
		add_margin(problem, &c);
		if (store_node(l.store, m->node_id) != NULL) {
			free(problem->command);
			problem->command =
				problem_explain_node_command(b, store_node(l.store, m->node_id));
		}
	}
	if (c.n_silent == 0)
		return;
	problem = problem_insert(b, PB__PROBLEM_KIND__PROBLEM_QUORUM, 0,
				 sw_asprintf("%zu of %zu managers %s unreachable", c.n_silent, l.n,
					     c.n_silent == 1 ? "is" : "are"));
	add_silent_names(problem, &l);
	add_margin(problem, &c);
}

void reply_builder_lead_with_outage(struct reply_builder *b)
{
	const struct manager_list l = list_of(b);
	const struct census c = take_census(&l);
	sw_autofree char *reason = NULL;

	if (managers_can_commit(&l))
		return;
	reason = managers_explain_outage(&l);
	b->reply->problems[0]->kind = PB__PROBLEM_KIND__PROBLEM_QUORUM;
	free(b->reply->headline);
	b->reply->headline = sw_asprintf("%s, so what follows is out of date.",
					 c.n_faulty + c.n_silent > 0 ? reason : "No manager leads");
}
