/* The steps of a project's life, and the judge of each (risk_sim.h). */
#include "tests/sim/risk_sim.h"

#include "base/str.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/data/copies.h"
#include "manager/overview/overview.h"
#include "proto/data/volume_group.h"
#include "proto/format_version.h"
#include "proto/task_state.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <sys/stat.h>

enum { N_EDITS = 50, NODE = 1, ROUNDS_MAX = 4 };
enum {
	FIRST_SEED_WITH_TWO_STEPS = 100000,
	FIRST_SEED_WITH_USERS = 200000,
}; /* so that the lower seeds stay the lives that they are */

#define FAULT(s, ...) (sw_buf_addf(&(s)->log, "FAULT: " __VA_ARGS__), false)

/* The disks before a step. */
struct past {
	struct sw_strmap data; /* name -> a snapshot of its struct data */
};

static void past_fini(struct past *p)
{
	sw_strmap_fini(&p->data, free);
}

/* ---- calls ---- */

static int call(struct sim *s, build_tx_fn build, const void *request, void *reply)
{
	struct world *w = s->world;
	struct store_tx *tx = store_tx_new(w->store, w->now_ms += 10);
	int rc = build(&w->control, tx, request, reply, &w->err)
			 ?: ctl_check_tx(&w->control, tx, &w->err);

	if (rc == 0 && !store_tx_is_empty(tx))
		commit(w, tx);
	store_tx_free(tx);
	if (rc != 0)
		sw_buf_addf(&s->log, "refused: %s\n", w->err.msg);
	return rc;
}

static void resolve_user(Pb__ProgramUser *u)
{
	u->is_resolved = true;
	u->uid = (uint32_t)strtoul(u->user, NULL, 10);
}

static Pb__AccessFacts *answer_access(struct sim *s, const Pb__AccessFacts *question)
{
	Pb__AccessFacts *f = msg_clone_of(Pb__AccessFacts, question);

	resolve_user(f->before);
	resolve_user(f->after);
	for (unsigned user = 0; user < N_USERS; user++) {
		Pb__OwnedFiles files = PB__OWNED_FILES__INIT;

		files.uid = user;
		files.mode = S_IFREG | 0644;
		if (data_on(s, f->node_id, f->name)->owners & 1U << user)
			msg_add(&f->files, &f->n_files, msg_clone(&files.base));
	}
	return f;
}

static void answer_wishes(struct sim *s, const Pb__RiskReport *report, Pb__RiskTerms *terms)
{
	char path[NAME_SIZE];

	for (size_t i = 0; i < report->n_wanted_images; i++) {
		Pb__ImageFacts *f = msg_new(&pb__image_facts__descriptor);

		msg_set_str(&f->image, report->wanted_images[i]);
		f->is_known = true;
		if (image_volume(f->image, path) != NULL)
			msg_add_str(&f->volumes, &f->n_volumes, path);
		msg_add(&terms->images, &terms->n_images, f);
	}
	for (size_t i = 0; i < report->n_wanted_data; i++) {
		Pb__DataFacts *f = msg_clone_of(Pb__DataFacts, report->wanted_data[i]);

		f->is_unwritten = data_on(s, f->node_id, f->name)->last_write == 0;
		msg_add(&terms->data, &terms->n_data, f);
	}
	for (size_t i = 0; i < report->n_wanted_access; i++)
		msg_add(&terms->access, &terms->n_access,
			answer_access(s, report->wanted_access[i]));
	terms->answers_access |= report->n_wanted_images > 0;
}

/* A deploy or a rollback, as a client repeats it. */
struct attempt {
	build_tx_fn build;
	ProtobufCMessage *request;
	Pb__RiskTerms *terms; /* in the request */
	Pb__StackApplyReply *reply;
};

static void attempt_fini(struct attempt *a)
{
	msg_cleanup(&a->request);
	msg_cleanup(&a->reply);
}

static struct attempt attempt_deploy(const struct sim *s, bool is_neighbor)
{
	sw_autofree char *spec = project_text(&s->file, is_neighbor);
	sw_autofree char *text = sw_asprintf("prune: true risk_terms { holds: true } %s", spec);
	Pb__StackApplyRequest *r = msg_text_read(&pb__stack_apply_request__descriptor, text);

	return (struct attempt){ctl_tx_for_stack_apply, &r->base, r->risk_terms};
}

static struct attempt attempt_rollback(const struct sim *s)
{
	sw_autofree char *text =
		sw_asprintf("ref: shop%u risk_terms { holds: true }", s->file.name);
	Pb__StackRollbackRequest *r = msg_text_read(&pb__stack_rollback_request__descriptor, text);

	return (struct attempt){ctl_tx_for_stack_rollback, &r->base, r->risk_terms};
}

/* Repeats the call until it wants no more facts. Returns its status. */
static int ask(struct sim *s, struct attempt *a)
{
	for (int round = 0; round < ROUNDS_MAX; round++) {
		uint64_t index = s->world->log_index;

		msg_cleanup(&a->reply);
		a->reply = msg_new(&pb__stack_apply_reply__descriptor);
		int rc = call(s, a->build, a->request, a->reply);

		if (rc != 0)
			return rc;
		const Pb__RiskReport *report = a->reply->risk_report;

		assert_true(!report->is_held || s->world->log_index == index);
		if (report->n_wanted_images + report->n_wanted_data + report->n_wanted_access == 0)
			return 0;
		answer_wishes(s, report, a->terms);
	}
	fputs(sw_buf_str(&s->log), stdout);
	fail_msg("the leader still wants facts after %d rounds", ROUNDS_MAX);
	return -1;
}

static void accept_risk(Pb__RiskTerms *terms, const Pb__Risk *risk)
{
	terms->accepted = sw_realloc(terms->accepted, (terms->n_accepted + 1) * sizeof(uint64_t));
	terms->accepted[terms->n_accepted++] = risk->key;
}

/* Accepts whatever holds the call, and sends it again. */
static int insist(struct sim *s, struct attempt *a)
{
	for (int round = 0; a->reply->risk_report->is_held; round++) {
		const Pb__RiskReport *report = a->reply->risk_report;

		assert_true(round < ROUNDS_MAX);
		for (size_t i = 0; i < report->n_risks; i++)
			accept_risk(a->terms, report->risks[i]);
		int rc = ask(s, a);

		if (rc != 0)
			return rc;
	}
	return 0;
}

/* ---- what the programs see ---- */

static const Pb__Service *find_program(const struct sim *s, unsigned program)
{
	struct store_iter it = {0};

	for (const Pb__Service *service;
	     (service = (const Pb__Service *)store_next(s->world->store, PB__KIND__KIND_SERVICE,
							&it)) != NULL;)
		if (program_of(service->spec->task) == program && !service->removing)
			return service;
	return NULL;
}

static struct view view_of_program(const struct sim *s, unsigned program)
{
	const Pb__Service *service = find_program(s, program);

	return service != NULL ? view_of(service, service->spec->task) : (struct view){0};
}

static const struct sight *find_name(const struct view *v, const char *name)
{
	for (size_t i = 0; i < v->n; i++)
		if (sw_streq(v->sights[i].name, name))
			return &v->sights[i];
	return NULL;
}

static const struct sight *find_home(const struct view *v)
{
	for (size_t i = 0; i < v->n; i++)
		if (v->sights[i].is_home)
			return &v->sights[i];
	return NULL;
}

static bool has_mounter(const struct sim *s, const char *name, bool must_write)
{
	for (unsigned program = 1; program <= s->n_programs; program++) {
		const struct view v = view_of_program(s, program);

		for (size_t i = 0;
		     v.exists && find_program(s, program)->spec->replicas > 0 && i < v.n; i++) {
			const struct sight *sight = &v.sights[i];

			if (sw_streq(sight->name, name) && !sight->is_cache &&
			    (sight->writes || !must_write))
				return true;
		}
	}
	return false;
}

static struct past remember(struct sim *s)
{
	struct past p = {0};

	for (size_t i = 0; i < s->disks.n_entries; i++) {
		const struct sw_strmap_entry *e = &s->disks.entries[i];

		sw_strmap_set(&p.data, strchr(e->key, ' ') + 1,
			      sw_memdup(e->value, sizeof(struct data)));
	}
	for (unsigned program = 1; program <= s->n_programs; program++)
		if (find_program(s, program) != NULL) {
			s->views[program] = view_of_program(s, program);
			s->views[program].clock = s->clock;
		}
	return p;
}

static struct data data_then(const struct past *p, const char *name)
{
	const struct data *d = sw_strmap_get(&p->data, name);

	return d != NULL ? *d : (struct data){0};
}

/* ---- the judge ---- */

enum verdict { VERDICT_SAFE, VERDICT_EITHER, VERDICT_HIDDEN };

/* The program still has the data, but its image keeps its files in a new, anonymous place. */
static bool is_displaced(const struct sight *was, const struct view *now)
{
	const struct sight *home = find_home(now);

	return was->is_home && was->writes && home != NULL && home->is_anonymous &&
	       !sw_streq(home->name, was->name);
}

/* The program still has the data, but where it looks for that, it finds what it had elsewhere. */
static bool is_swapped(const struct view *before, const struct sight *was, const struct view *now)
{
	for (size_t i = 0; was->writes && i < now->n; i++) {
		const struct sight *there = &now->sights[i];

		if (sw_streq(there->path, was->path))
			return *there->name != 0 && !sw_streq(there->name, was->name) &&
			       find_name(before, there->name) != NULL;
	}
	return false;
}

static bool is_near(const char *a, const char *b)
{
	return member_contains(a, b) || member_contains(b, a);
}

static bool has_path_near(const struct view *v, const char *path)
{
	for (size_t i = 0; i < v->n; i++)
		if (is_near(v->sights[i].path, path))
			return true;
	return false;
}

/* Whether tasks began to use other files at that place after the data's last write. */
static bool may_be_superseded(const struct past *p, const struct sight *was, const struct view *now)
{
	for (size_t i = 0; i < now->n; i++) {
		const struct data other = data_then(p, now->sights[i].name);

		if (!is_near(now->sights[i].path, was->path))
			continue;
		if (other.last_write != 0 && other.last_start > data_then(p, was->name).last_write)
			return true;
	}
	return false;
}

static enum verdict judge_sight(const struct sim *s, const struct past *p,
				const struct view *before, const struct sight *was,
				const struct view *now)
{
	if (*was->name == 0 || was->is_cache || data_then(p, was->name).last_write == 0)
		return VERDICT_SAFE;
	const struct sight *still = find_name(now, was->name);

	if (still != NULL && (is_displaced(was, now) || is_swapped(before, was, now)))
		return still->is_cache ? VERDICT_EITHER
				       : VERDICT_HIDDEN; /* the file calls it scratch */
	if (still != NULL)
		return VERDICT_SAFE;
	if (has_mounter(s, was->name, /* must_write */ was->writes))
		return VERDICT_SAFE;
	/* Others have written all of it while the program was away. */
	if (data_then(p, was->name).first_write > before->clock)
		return VERDICT_EITHER;
	/* Under another name, and with nothing at that path, it may as well be another service. */
	if (now->name != before->name && !has_path_near(now, was->path))
		return VERDICT_EITHER;
	/* Files that are newer are not what the rule is about, but they do lack the data. */
	return may_be_superseded(p, was, now) ? VERDICT_EITHER : VERDICT_HIDDEN;
}

/* Returns a map from the names of data to their verdicts. A program that is gone was simply removed. */
static struct sw_strmap judge_outcome(const struct sim *s, const struct past *p)
{
	struct sw_strmap verdicts = {0};

	for (unsigned program = 1; program <= s->n_programs; program++) {
		const struct view *before = &s->views[program], now = view_of_program(s, program);

		for (size_t i = 0; now.exists && i < before->n; i++) {
			const struct sight *was = &before->sights[i];
			uintptr_t verdict = judge_sight(s, p, before, was, &now);

			if (verdict > (uintptr_t)sw_strmap_get(&verdicts, was->name))
				sw_strmap_set(&verdicts, was->name, (void *)verdict);
		}
	}
	return verdicts;
}

static bool names_data(const Pb__RiskReport *report, const char *name)
{
	for (size_t i = 0; i < report->n_risks; i++)
		if (report->risks[i]->kind == PB__RISK_KIND__RISK_HIDDEN_DATA &&
		    sw_streq(report->risks[i]->data, name))
			return true;
	return false;
}

static bool is_locked_out(const struct past *p, const struct view *before, const struct view *now,
			  const char *name)
{
	const struct sight *was = find_name(before, name), *still = find_name(now, name);

	if (was == NULL || still == NULL || !still->writes || now->user == 0)
		return false;
	unsigned writable = before->user == 0 ? ~0U : 1U << before->user;

	return (data_then(p, name).owners & writable & ~(1U << now->user)) != 0;
}

static bool names_lockout(const Pb__RiskReport *report, const char *service, const char *name)
{
	for (size_t i = 0; i < report->n_risks; i++) {
		const Pb__Risk *risk = report->risks[i];

		if (risk->kind == PB__RISK_KIND__RISK_UNWRITABLE_DATA &&
		    sw_streq(risk->service, service) && sw_streq(risk->data, name))
			return true;
	}
	return false;
}

/* Only a program that keeps its service's name must be recognized. */
static bool judge_users(struct sim *s, const struct past *p, const Pb__RiskReport *report)
{
	bool is_right = true;

	for (unsigned program = 1; program <= s->n_programs; program++) {
		const struct view *before = &s->views[program], now = view_of_program(s, program);

		for (size_t i = 0; before->name == now.name && i < now.n; i++) {
			const char *name = now.sights[i].name;
			const struct sight *was = find_name(before, name);
			bool is_named =
				names_lockout(report, find_program(s, program)->spec->name, name);
			bool is_real = is_locked_out(p, before, &now, name);

			s->n_risks += is_named;
			if (is_real && was->writes && !is_named)
				is_right = FAULT(s, "%s became unwritable unnamed\n", name);
			if (is_named && !is_real && was != NULL)
				is_right = FAULT(s, "a false alarm about the user of %s\n", name);
		}
	}
	return is_right;
}

static bool judge_report(struct sim *s, const struct past *p, const Pb__RiskReport *report)
{
	struct sw_strmap verdicts = judge_outcome(s, p);
	bool is_right = judge_users(s, p, report);

	for (size_t i = 0; i < verdicts.n_entries; i++) {
		const struct sw_strmap_entry *e = &verdicts.entries[i];

		if ((uintptr_t)e->value == VERDICT_HIDDEN && !names_data(report, e->key))
			is_right = FAULT(s, "%s went out of sight unnamed\n", e->key);
	}
	for (size_t i = 0; i < report->n_risks; i++) {
		const Pb__Risk *risk = report->risks[i];

		if (risk->kind != PB__RISK_KIND__RISK_HIDDEN_DATA)
			continue;
		s->n_risks++;
		if ((uintptr_t)sw_strmap_get(&verdicts, risk->data) == VERDICT_SAFE)
			is_right = FAULT(s, "a false alarm: %s\n", risk->text);
	}
	sw_strmap_fini(&verdicts, NULL);
	return is_right;
}

/* ---- bringing data back ---- */

/* Returns the problem about the data, or NULL. The caller frees it. */
static Pb__Problem *find_notice(struct sim *s, const char *name)
{
	const Pb__OverviewRequest request = PB__OVERVIEW_REQUEST__INIT;
	const struct overview_context context = {.now_ms = s->world->now_ms, .max_problems = 1000};
	struct overview *o = overview_new(s->world->store, &request);
	sw_automsg Pb__OverviewReply *reply = overview_build_reply(o, &context, SIZE_MAX);
	sw_autofree char *shown = member_display_name(name), *end = sw_asprintf(" in %s", shown);

	overview_free(o);
	for (size_t i = 0; i < reply->n_problems; i++)
		if (sw_ends_with(reply->problems[i]->title, end))
			return msg_clone_of(Pb__Problem, reply->problems[i]);
	return NULL;
}

static bool sees_copy(struct sim *s, const char *service_name, uint64_t last_write)
{
	const Pb__Service *service = (const Pb__Service *)store_find_by_name(
		s->world->store, PB__KIND__KIND_SERVICE, service_name);
	const struct view v = view_of(service, service->spec->task);

	for (size_t i = 0; i < v.n; i++)
		if (data_on(s, NODE, v.sights[i].name)->origin == last_write)
			return true;
	return false;
}

static const char *find_choice(const Pb__Problem *notice, const char *prefix)
{
	for (size_t i = 0; i < notice->n_choices; i++)
		if (sw_skip_prefix(notice->choices[i]->command, prefix) != NULL)
			return notice->choices[i]->command;
	return NULL;
}

/* The user takes the copy if that is among the choices, and otherwise dismisses the notice. */
static bool run_command(struct sim *s, const Pb__Problem *notice, const char *name)
{
	const char *command = find_choice(notice, "swarmctl volume carry ")
				      ?: find_choice(notice, "swarmctl volume forget ");

	if (command == NULL || sw_skip_prefix(notice->command, "swarmctl stack data ") == NULL)
		return FAULT(s, "status does not leave the choice about %s to the user\n", name);
	const char *carried = sw_skip_prefix(command, "swarmctl volume carry ");
	const char *forgotten = sw_skip_prefix(command, "swarmctl volume forget ");
	uint64_t last_write = data_on(s, NODE, name)->last_write;
	sw_automsg Pb__VolumeCarryReply *reply = msg_new(&pb__volume_carry_reply__descriptor);
	Pb__VolumeCarryRequest carry = PB__VOLUME_CARRY_REQUEST__INIT;
	Pb__Ref ref = PB__REF__INIT;

	sw_buf_addf(&s->log, "%s\n", command);
	carry.name = (char *)carried;
	ref.ref = (char *)forgotten;
	if (call(s, carried != NULL ? ctl_tx_for_volume_carry : ctl_tx_for_volume_forget,
		 carried != NULL ? &carry.base : &ref.base, reply) != 0)
		return FAULT(s, "the printed command fails\n");
	settle(s);
	sw_automsg Pb__Problem *left = find_notice(s, name);

	if (left != NULL)
		return FAULT(s, "the notice stays\n");
	s->n_returns += carried != NULL;
	if (carried != NULL && !sees_copy(s, notice->name, last_write))
		return FAULT(s, "the command has not brought %s back\n", name);
	return true;
}

/* Data that stays mounted is not left behind. Its risk says where to mount it instead. */
static bool follow_up(struct sim *s, const Pb__Risk *risk)
{
	if (risk->kind != PB__RISK_KIND__RISK_HIDDEN_DATA ||
	    strstr(risk->text, "is mounted at") != NULL)
		return true;
	sw_automsg Pb__Problem *notice = find_notice(s, risk->data);

	if (notice == NULL)
		return FAULT(s, "status does not list %s\n", risk->data);
	bool has_reservation = *risk->advice != 0;

	if (risk->can_carry && !has_reservation &&
	    find_choice(notice, "swarmctl volume carry ") == NULL)
		return FAULT(s, "status has no command for %s\n", risk->data);
	return run_command(s, notice, risk->data);
}

/* The command must still work after any number of later edits. */
static bool follow_old_notice(struct sim *s)
{
	const char *name =
		strchr(s->disks.entries[draw(s, (unsigned)s->disks.n_entries)].key, ' ') + 1;
	sw_automsg Pb__Problem *notice = find_notice(s, name);

	return notice == NULL || run_command(s, notice, name);
}

/* ---- steps ---- */

static void log_risks(struct sim *s, const Pb__RiskReport *report)
{
	for (size_t i = 0; i < report->n_risks; i++)
		sw_buf_addf(&s->log, "risk: %s; %s\n", report->risks[i]->text,
			    report->risks[i]->advice);
}

static const Pb__Risk *find_offer(const Pb__RiskReport *report)
{
	for (size_t i = 0; i < report->n_risks; i++)
		if (report->risks[i]->can_carry)
			return report->risks[i];
	return NULL;
}

/* Answers the question with "carry", for one of the risks. */
static bool carry_at_once(struct sim *s, struct attempt *a, const Pb__Risk *offer)
{
	Pb__CarryPair *pair = msg_new(&pb__carry_pair__descriptor);
	uint64_t last_write = data_on(s, NODE, offer->data)->last_write;

	sw_buf_addf(&s->log, "--carry %s\n", offer->data);
	msg_set_str(&pair->from, offer->data);
	msg_add(&a->terms->carries, &a->terms->n_carries, pair);
	if (ask(s, a) != 0 || insist(s, a) != 0)
		return FAULT(s, "the offer to carry is refused\n");
	settle(s);
	s->n_returns++;
	if (!sees_copy(s, offer->service, last_write))
		return FAULT(s, "%s was not carried\n", offer->data);
	return true;
}

static bool run_attempt(struct sim *s, struct attempt *a, const struct past *p)
{
	if (ask(s, a) != 0)
		return a->build == ctl_tx_for_stack_rollback || FAULT(s, "the deploy is refused\n");
	sw_automsg Pb__RiskReport *report = msg_clone_of(Pb__RiskReport, a->reply->risk_report);
	const Pb__Risk *offer = draw(s, 3) == 0 ? find_offer(report) : NULL;

	log_risks(s, report);
	if (report->n_risks > 0 && !report->is_held)
		return FAULT(s, "a deploy with risks was not held\n");
	if (offer != NULL)
		return carry_at_once(s, a, offer) && judge_report(s, p, report);
	if (insist(s, a) != 0)
		return FAULT(s, "the accepted deploy is refused\n");
	settle(s);
	if (!judge_report(s, p, report))
		return false;
	return report->n_risks == 0 || draw(s, 2) == 0 ||
	       follow_up(s, report->risks[draw(s, (unsigned)report->n_risks)]);
}

static void take_down(struct sim *s)
{
	sw_autofree char *name = sw_asprintf("shop%u", s->file.name);
	sw_automsg Pb__StackRemoveReply *reply = msg_new(&pb__stack_remove_reply__descriptor);
	Pb__Ref ref = PB__REF__INIT;

	ref.ref = name;
	sw_buf_add_str(&s->log, "down\n");
	assert_int_equal(call(s, ctl_tx_for_stack_remove, &ref, reply), 0);
	settle(s);
}

/* ---- releases that take two commands ---- */

/* Leaves out each of the request's services but `kept`, which may be SIZE_MAX. */
static void select_service(Pb__StackApplyRequest *r, size_t kept)
{
	Pb__StackSpec *spec = r->spec;
	size_t n_kept = 0;

	for (size_t i = 0; i < spec->n_services; i++) {
		if (i == kept) {
			spec->services[n_kept++] = spec->services[i];
			continue;
		}
		msg_add_str(&r->unselected, &r->n_unselected, spec->services[i]->name);
		msg_free(&spec->services[i]->base);
	}
	spec->n_services = n_kept;
}

/* The task writes to whatever it mounts, as a migration does, and is then removed. */
static bool run_once(struct sim *s, uint64_t stack_id, Pb__ServiceSpec *spec)
{
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	Pb__Ref ref = PB__REF__INIT;

	request.stack_id = stack_id;
	request.spec = spec;
	if (call(s, ctl_tx_for_service_run, &request, reply) != 0)
		return FAULT(s, "the one-off task is refused\n");
	settle(s);
	sw_autofree char *name = sw_strdup(store_service(s->world->store, reply->id)->spec->name);

	ref.ref = name;
	assert_int_equal(call(s, ctl_tx_for_service_remove, &ref, reply), 0);
	settle(s);
	return true;
}

/* Whatever the first command does, hidden data must be named by a deploy. A run's risks don't count. */
static bool deploy_in_two_steps(struct sim *s, struct attempt *first, const struct past *p)
{
	Pb__StackApplyRequest *request = (Pb__StackApplyRequest *)first->request;
	size_t chosen = draw(s, (unsigned)request->spec->n_services);
	sw_automsg Pb__ServiceSpec *spec = msg_clone(&request->spec->services[chosen]->base);
	bool is_run = draw(s, 2) == 0;

	sw_buf_addf(&s->log, "but first: %s %s\n", is_run ? "run" : "up", spec->name);
	select_service(request, is_run ? SIZE_MAX : chosen);
	if (is_run)
		first->terms->one_off = msg_clone(&spec->base);
	if (ask(s, first) != 0 || insist(s, first) != 0)
		return FAULT(s, "the first command is refused\n");
	log_risks(s, first->reply->risk_report);
	settle(s);
	if (is_run && !run_once(s, first->reply->stack_id, spec))
		return false;
	sw_auto(attempt) struct attempt second = attempt_deploy(s, /* is_neighbor */ false);

	if (ask(s, &second) != 0 || insist(s, &second) != 0)
		return FAULT(s, "the second command is refused\n");
	log_risks(s, second.reply->risk_report);
	settle(s);
	struct sw_strmap verdicts = judge_outcome(s, p);
	bool is_right = true;

	for (size_t i = 0; i < verdicts.n_entries; i++) {
		const char *name = verdicts.entries[i].key;
		bool is_named = names_data(second.reply->risk_report, name) ||
				(!is_run && names_data(first->reply->risk_report, name));

		if ((uintptr_t)verdicts.entries[i].value == VERDICT_HIDDEN && !is_named)
			is_right = FAULT(s, "%s went out of sight unnamed\n", name);
	}
	sw_strmap_fini(&verdicts, NULL);
	return is_right;
}

/* ---- a life ---- */

static bool deploy_edits(struct sim *s, const struct past *p, bool is_down, bool renames_project)
{
	sw_autofree char *former = sw_asprintf("shop%u", s->file.name);

	for (unsigned n = 1 + (draw(s, 3) == 0); n > 0; n--)
		draw_edit(s);
	s->file.name += renames_project;
	sw_auto(attempt) struct attempt a = attempt_deploy(s, /* is_neighbor */ false);
	sw_autofree char *text = project_text(&s->file, /* is_neighbor */ false);

	if (renames_project)
		msg_add_str(&a.terms->former_stacks, &a.terms->n_former_stacks, former);
	sw_buf_addf(&s->log, "up %s\n", text);
	bool has_services = ((const Pb__StackApplyRequest *)a.request)->spec->n_services > 0;

	if (s->takes_two_steps && is_down && has_services && draw(s, 2) == 0)
		return deploy_in_two_steps(s, &a, p);
	return run_attempt(s, &a, p);
}

static bool step(struct sim *s)
{
	sw_auto(past) struct past p = remember(s);
	unsigned kind = draw(s, 20);

	if (kind < 2) {
		sw_auto(attempt) struct attempt a = attempt_rollback(s);

		sw_buf_add_str(&s->log, "rollback\n");
		return run_attempt(s, &a, &p);
	}
	if (kind >= 16 && s->disks.n_entries > 0)
		return follow_old_notice(s);
	if (kind < 5)
		take_down(s);
	return deploy_edits(s, &p, /* is_down */ kind < 5, /* renames_project */ kind == 2);
}

static struct world *new_cluster(void)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (int i = 1; i <= 2; i++) {
		sw_autofree char *text = sw_asprintf(
			"id: %d state: NODE_READY spec { } description { hostname: \"n%d\" "
			"format_version: %u }",
			i, i, newest_supported_format);

		store_tx_create(tx, PB__KIND__KIND_NODE,
				msg_text_read(&pb__node__descriptor, text));
	}
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, w->now_ms);
	return w;
}

static void deploy_first(struct sim *s, bool is_neighbor)
{
	sw_auto(attempt) struct attempt a = attempt_deploy(s, is_neighbor);
	sw_autofree char *text = project_text(&s->file, is_neighbor);

	sw_buf_addf(&s->log, "up %s\n", text);
	assert_int_equal(ask(s, &a), 0);
	assert_false(a.reply->risk_report->is_held);
	settle(s);
}

static bool run(void *arg, uint64_t seed)
{
	struct sim s = {.world = new_cluster(), .log = SW_BUF_INIT(1 << 22)};
	bool is_right = true;

	(void)arg;
	sw_rand_init(&s.rand, seed);
	s.takes_two_steps = seed >= FIRST_SEED_WITH_TWO_STEPS;
	s.changes_users = seed >= FIRST_SEED_WITH_USERS;
	draw_project(&s);
	deploy_first(&s, /* is_neighbor */ true);
	deploy_first(&s, /* is_neighbor */ false);
	while (is_right && s.n_edits < N_EDITS)
		is_right = step(&s);
	if (!is_right)
		fputs(sw_buf_str(&s.log), stdout);
	printf("seed %" PRIu64 ": %u edits, %u risks, %u brought back: %s\n", seed, s.n_edits,
	       s.n_risks, s.n_returns, is_right ? "ok" : "failed");
	sw_buf_fini(&s.log);
	sw_strmap_fini(&s.disks, free);
	world_free(s.world);
	return is_right;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
