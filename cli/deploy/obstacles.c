#include "cli/deploy/obstacles.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait.h"
#include "proto/deploy/risk.h"
#include "proto/image_name.h"
#include "proto/msg.h"

/* A manager asks this many nodes at once, so one call ends with their first answers. */
enum { FETCHES_AT_ONCE = 8 };
enum { LONG_PULL_MS = 15000 };
enum { REPORT_FRESH_MS = 30000 }; /* after that, other nodes may be the ones to ask */

/** How far the nodes have come with one image. */
struct fetch {
	size_t turn;       /* counts the nodes that have been tried, and have failed */
	size_t n_failures; /* since the first refusal */
	char *refusal;     /* the first, or NULL */
	char *delay;       /* the last outage, or NULL while a pull makes progress */
	bool is_done;
	bool is_passed; /* the terms say so */
	bool is_asked;  /* in the call that is being made */
};

static void fetch_free(void *arg)
{
	struct fetch *f = arg;

	free(f->refusal);
	free(f->delay);
	free(f);
}

void clearing_fini(struct clearing *c)
{
	sw_strmap_fini(&c->fetches, fetch_free);
	sw_strmap_fini(&c->told, NULL);
}

static struct fetch *fetch_of(struct clearing *c, const Pb__Obstacle *o)
{
	struct fetch *f = sw_strmap_get(&c->fetches, o->image);

	if (f != NULL)
		return f;
	f = sw_new(struct fetch);
	f->refusal = *o->text != 0 ? sw_strdup(o->text) : NULL;
	sw_strmap_set(&c->fetches, o->image, f);
	return f;
}

static int refuse(const Pb__Obstacle *o, const char *cause, struct sw_error *err)
{
	sw_autofree char *text = obstacle_describe(o, cause);

	return sw_fail(err, SW_EPRECOND, "nothing was changed: %s", text);
}

/* ---- fetching images ---- */

/*
 * After a refusal, each node gets one try: it may have the image, or another way to it. A node that
 * can't reach the registry at all must not keep the deploy waiting then.
 */
static void take_answer(struct fetch *f, const Pb__ResolvedImage *answer)
{
	f->is_done = answer->is_fetched;
	free(take_ptr(&f->delay));
	if (f->is_done || (*answer->refusal == 0 && *answer->error == 0))
		return;
	if (*answer->refusal == 0)
		f->delay = sw_strdup(answer->error);
	else if (f->refusal == NULL)
		f->refusal = sw_strdup(answer->refusal);
	f->n_failures += f->refusal != NULL;
	f->turn++;
}

static int ask_nodes(struct clearing *c, const Pb__RiskReport *report, struct sw_error *err)
{
	sw_automsg Pb__ImageResolveRequest *request =
		msg_new(&pb__image_resolve_request__descriptor);
	sw_automsg Pb__ImageResolveReply *reply = NULL;

	for (size_t i = 0; i < report->n_obstacles && request->n_images < FETCHES_AT_ONCE; i++) {
		const Pb__Obstacle *o = report->obstacles[i];
		struct fetch *f = o->n_node_ids > 0 ? fetch_of(c, o) : NULL;

		if (f == NULL || f->is_asked || f->is_done)
			continue;
		Pb__ImageToResolve *query = msg_new(&pb__image_to_resolve__descriptor);

		f->is_asked = true;
		msg_set_str(&query->name, o->image);
		query->fetch_node_id = o->node_ids[f->turn % o->n_node_ids];
		query->forbids_pull = o->forbids_pull;
		msg_add(&request->images, &request->n_images, query);
	}
	if (request->n_images == 0)
		return 0;
	if (client_call(c->client, METHOD_ImageResolve, &request->base, &reply, err) != 0)
		return sw_wrap(err, "nothing was changed");
	if (reply->n_images != request->n_images)
		return sw_fail(err, SW_ECORRUPT,
			       "nothing was changed: the manager's answer about "
			       "the images is incomplete");
	for (size_t i = 0; i < request->n_images; i++) {
		struct fetch *f = sw_strmap_get(&c->fetches, request->images[i]->name);

		f->is_asked = false;
		take_answer(f, reply->images[i]);
	}
	return 0;
}

/* ---- waiting ---- */

/* `f` is NULL for an obstacle without an image. The caller frees the result. */
static char *describe_wait(const Pb__Obstacle *o, const struct fetch *f)
{
	if (f == NULL)
		return sw_asprintf("%s to have a node: %s", o->service, o->text);
	sw_autofree char *name = image_display_name(o->image);

	if (f->delay == NULL)
		return sw_asprintf("a node to pull %s", name);
	return sw_asprintf("a node to pull %s: %s", name, f->delay);
}

/* Nodes word an outage differently, so only the first cause of each obstacle is told. */
static void tell_of_wait(struct clearing *c, const Pb__Obstacle *o, const struct fetch *f)
{
	bool is_pulling = f != NULL && f->delay == NULL;
	sw_autofree char *key = sw_asprintf("%d %s", is_pulling, f != NULL ? o->image : o->service);

	/* A pull is how most deploys begin, so a log hears only of one that takes long. */
	bool is_worth_a_line = c->out->is_brief || sw_mono_ms() - c->began_ms > LONG_PULL_MS;

	if (sw_strmap_has(&c->told, key) || (is_pulling && (c->out->is_quiet || !is_worth_a_line)))
		return;
	sw_autofree char *what = describe_wait(o, f);

	sw_strmap_set(&c->told, key, NULL);
	fflush(c->out->out);
	fprintf(c->out->err, "Still waiting for %s.%s\n", what,
		is_pulling ? "" : " Nothing is changed until then.");
}

/** What is left of a report's obstacles. */
struct remainder {
	char *awaited;        /* describes the first; NULL if there is none */
	bool awaits_place;    /* only the leader can tell when that ends */
	bool tries_next_node; /* which needs no pause */
};

static void remainder_fini(struct remainder *r)
{
	free(r->awaited);
}

static int find_remainder(struct clearing *c, const Pb__RiskReport *report, struct remainder *ret,
			  struct sw_error *err)
{
	for (size_t i = 0; i < report->n_obstacles; i++) {
		const Pb__Obstacle *o = report->obstacles[i];
		const struct fetch *f = o->n_node_ids > 0 ? fetch_of(c, o) : NULL;

		if (f != NULL && f->is_done)
			continue;
		if (f != NULL && f->n_failures >= o->n_node_ids)
			return refuse(o, f->refusal, err);
		ret->awaits_place |= f == NULL;
		if (f != NULL && f->refusal != NULL)
			ret->tries_next_node = true;
		else
			tell_of_wait(c, o, f);
		if (ret->awaited == NULL)
			ret->awaited = describe_wait(o, f);
	}
	return 0;
}

static int check_report(struct clearing *c, const Pb__RiskReport *report, struct sw_error *err)
{
	for (size_t i = 0; i < report->n_obstacles; i++) {
		const Pb__Obstacle *o = report->obstacles[i];

		if (o->is_final)
			return refuse(o, o->text, err);
		if (o->n_node_ids > 0 && fetch_of(c, o)->is_done)
			return sw_fail(
				err, SW_ECORRUPT,
				"nothing was changed: the manager keeps asking for the image %s",
				o->image);
	}
	return 0;
}

static void pass_fetched_images(struct clearing *c, Pb__RiskTerms *terms)
{
	for (size_t i = 0; i < c->fetches.n_entries; i++) {
		struct fetch *f = c->fetches.entries[i].value;

		if (f->is_done && !f->is_passed)
			msg_add_str(&terms->passed_images, &terms->n_passed_images,
				    c->fetches.entries[i].key);
		f->is_passed = f->is_done;
	}
}

int clearing_advance(struct clearing *c, const Pb__RiskReport *report, Pb__RiskTerms *terms,
		     bool *ret_is_clear, struct sw_error *err)
{
	const uint64_t timeout_ms = c->timeout_ms ?: WAIT_DEFAULT_TIMEOUT_MS;
	const uint64_t stale_ms = sw_mono_ms() + REPORT_FRESH_MS;

	if (c->began_ms == 0) {
		c->began_ms = sw_mono_ms();
		c->backoff = (struct sw_backoff){.first_ms = 100, .max_ms = 3000};
	}
	if (check_report(c, report, err) != 0)
		return err->code;
	for (;;) {
		sw_auto(remainder) struct remainder left = {0};

		if (ask_nodes(c, report, err) != 0 || find_remainder(c, report, &left, err) != 0)
			return err->code;
		pass_fetched_images(c, terms);
		*ret_is_clear = left.awaited == NULL;
		if (*ret_is_clear)
			return 0;
		if (sw_mono_ms() - c->began_ms >= timeout_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "nothing was changed: timed out waiting for %s",
				       left.awaited);
		if (left.awaits_place && !left.tries_next_node)
			client_backoff_sleep(&c->backoff);
		else if (!left.tries_next_node)
			client_backoff_sleep(&(struct sw_backoff){.first_ms = 250, .max_ms = 250});
		if (left.awaits_place || sw_mono_ms() >= stale_ms)
			return 0;
	}
}
