/*
 * Simulates weeks of routes and certificates: the real sites, certs and assigner over one store,
 * and an authority that counts in true time. Leaders change, managers restart, wall clocks jump,
 * and proposals are lost or committed without their proposer's knowledge. Services are written
 * without the API's checks, so they compete for hosts as they can after a rollback.
 */
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/certs/certs.h"
#include "manager/certs/requests.h"
#include "manager/dispatch/assigner.h"
#include "manager/http/sites.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"
#include "tests/lib/assignments.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { N_MANAGERS = 3, N_NODES = 2, N_SERVICES = 4, N_AUTHORITIES = 2, N_FAULTS = 300 };
enum { FEW_HOSTS = 6, MANY_HOSTS = 600, MAX_ORDERS = 300, MAX_CERTIFICATES = 5, MAX_FAILURES = 2 };
#define HOUR_MS            INT64_C(3600000)
#define DAY_MS             (24 * HOUR_MS)
#define NEVER              INT64_MAX
#define REQUIRE(condition) require(condition, #condition, __LINE__)

struct manager {
	struct certs *certs;
	int64_t boot_ms, skew_ms;
};

static struct world {
	uint64_t seed;
	struct sw_rand rand;
	int64_t now_ms, step_ms, commit_ms, answer_ms;
	bool is_calm;
	struct store *store;
	struct sites *sites;
	struct assigner *assigner;
	struct manager managers[N_MANAGERS], *leader;
	uint8_t *proposal;
	size_t proposal_size;
	struct ordered_map keys[N_NODES + 1]; /* the IDs of the certificates that each node has */
	bool knows_thumbprint;
	/* The authority. Each array of times holds the latest events, the oldest first. */
	enum acme_outcome answer;
	int64_t orders[MAX_ORDERS];
	struct {
		int64_t failures[MAX_FAILURES], certificates[MAX_CERTIFICATES];
	} hosts[N_AUTHORITIES][MANY_HOSTS];
	unsigned n_orders;
} w;

static void require(bool holds, const char *rule, int line)
{
	if (holds)
		return;
	printf("seed %" PRIu64 ": FAILED at line %d: %s\n", w.seed, line, rule);
	exit(1);
}

static int64_t below(int64_t n)
{
	return (int64_t)sw_rand_below(&w.rand, (uint64_t)n);
}

/* ---- the managers' environment ---- */

static struct web_cert new_cert(int64_t from_ms)
{
	return (struct web_cert){.chain = sw_asprintf("%" PRId64, from_ms),
				 .key = sw_strdup("key"),
				 .not_before_ms = from_ms,
				 .not_after_ms = from_ms + 6 * DAY_MS};
}

static int make_account(Pb__HttpAccount *account, int64_t wall_ms, struct sw_error *err)
{
	(void)wall_ms, (void)err;
	msg_set_str(&account->thumbprint, "thumb");
	return 0;
}

static int issue(const Pb__HttpAccount *account, const char *host, int64_t wall_ms,
		 struct web_cert *ret, struct sw_error *err)
{
	(void)account, (void)host, (void)err;
	*ret = new_cert(wall_ms);
	return 0;
}

static uint64_t applied_index(void *arg, uint64_t node_id)
{
	(void)arg;
	return assigner_acked_index(w.assigner, node_id);
}

static void answer_later(const struct manager *m, enum acme_outcome outcome)
{
	REQUIRE(m == w.leader && w.answer_ms == NEVER);
	w.answer = outcome;
	w.answer_ms = w.now_ms + below(5000);
}

static void prepare(void *arg, const char *host, const char *url)
{
	(void)host, (void)url;
	answer_later(arg, !w.is_calm && below(5) == 0 ? ACME_POSTPONED : ACME_OK);
}

static bool is_within_limit(int64_t *times, size_t limit, int64_t window_ms)
{
	bool ok = w.now_ms - times[0] >= window_ms;

	memmove(times, times + 1, (limit - 1) * sizeof *times);
	times[limit - 1] = w.now_ms;
	return ok;
}

/* The host h0 never passes its validation. */
static void order(void *arg, const char *host, const char *url)
{
	long number = strtol(host + 1, NULL, 10);
	__auto_type counts = &w.hosts[sw_ends_with(url, "1")][number];
	bool fails = number == 0 || (!w.is_calm && below(3) == 0);

	w.n_orders++;
	REQUIRE(w.knows_thumbprint);
	REQUIRE(store_certificate(w.store, http_certificate_id(host))->ordering != 0);
	REQUIRE(is_within_limit(w.orders, MAX_ORDERS, 3 * HOUR_MS));
	if (fails)
		REQUIRE(is_within_limit(counts->failures, MAX_FAILURES, HOUR_MS));
	else
		REQUIRE(is_within_limit(counts->certificates, MAX_CERTIFICATES, 7 * DAY_MS));
	answer_later(arg, !w.is_calm && below(10) == 0 ? ACME_LOST : fails ? ACME_FAILED : ACME_OK);
}

static void cancel(void *arg)
{
	REQUIRE(arg == w.leader && w.answer_ms != NEVER);
	w.answer_ms = NEVER;
}

static uint64_t mono_ms(void *arg)
{
	return (uint64_t)(w.now_ms - ((struct manager *)arg)->boot_ms);
}

static void wake(void *arg)
{
	REQUIRE(arg == w.leader);
	w.step_ms = w.now_ms;
}

static void boot(struct manager *m)
{
	m->boot_ms = w.now_ms - below(DAY_MS);
	m->certs = certs_new(&(struct certs_env){w.store, make_account, issue, applied_index,
						 prepare, order, cancel, mono_ms, wake, m});
}

/* ---- the store and the nodes ---- */

static int apply(uint8_t *owned_entry, size_t size)
{
	sw_autofree uint8_t *entry = owned_entry;

	return store_apply(w.store, store_applied_index(w.store) + 1, entry, size, NULL);
}

static void commit(struct store_tx *owned_tx)
{
	uint8_t *entry;
	size_t size = store_tx_pack(owned_tx, &entry);

	store_tx_free(owned_tx);
	REQUIRE(apply(entry, size) == 0);
}

static void deliver(uint64_t node_id)
{
	for (Pb__Assignments *m; (m = assigner_next_message(w.assigner, node_id)) != NULL;
	     msg_free(&m->base)) {
		const Pb__HttpView *v = m->http;

		for (size_t i = 0; i < m->n_networks; i++)
			assigner_ack_network_view(w.assigner, node_id, m->networks[i]->network_id,
						  m->networks[i]->version);
		if (v == NULL)
			continue;
		if (v->snapshot)
			ordered_map_fini(&w.keys[node_id]);
		for (size_t i = 0; i < v->n_certificates; i++)
			ordered_map_set(&w.keys[node_id],
					ordered_map_id_key(v->certificates[i]->id), &w);
		for (size_t i = 0; i < v->n_removed_certificates; i++)
			ordered_map_remove(&w.keys[node_id],
					   ordered_map_id_key(v->removed_certificates[i]));
		w.knows_thumbprint |= *v->thumbprint != 0;
		assigner_ack_network_view(w.assigner, node_id, PB__NETWORK_ID__NETWORK_HTTP,
					  v->version);
	}
}

static void forward_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)arg, (void)index;
	sites_on_change(w.sites, c);
}

static void update_sites(void)
{
	for (bool more = true; more;) {
		struct store_tx *tx = store_tx_new(w.store, w.now_ms);

		more = sites_run(w.sites, tx, &w.rand, 1 + (size_t)below(N_SERVICES));
		commit(tx);
	}
}

/* ---- time ---- */

static void step(void)
{
	int64_t wall_ms = w.now_ms + w.leader->skew_ms;
	struct store_tx *tx = certs_step(w.leader->certs, wall_ms);
	uint64_t delay_ms = certs_ms_until_due(w.leader->certs, wall_ms);

	w.step_ms = delay_ms == UINT64_MAX ? NEVER : w.now_ms + (int64_t)MAX(delay_ms, 1);
	if (tx == NULL)
		return;
	w.proposal_size = store_tx_pack(tx, &w.proposal);
	w.commit_ms = w.now_ms + 1 + below(500);
	store_tx_free(tx);
}

static void run_for(int64_t duration_ms)
{
	int64_t end_ms = w.now_ms + duration_ms;

	while ((w.now_ms = MIN(MIN(w.step_ms, w.commit_ms), MIN(w.answer_ms, end_ms))) < end_ms) {
		if (w.now_ms == w.commit_ms) {
			w.commit_ms = NEVER;
			certs_finish_step(w.leader->certs,
					  apply(take_ptr(&w.proposal), w.proposal_size));
		} else if (w.now_ms == w.answer_ms) {
			sw_auto(web_cert) struct web_cert cert = new_cert(w.now_ms);

			w.answer_ms = NEVER;
			certs_report(w.leader->certs, w.answer,
				     w.answer != ACME_OK ? "no\033\xff" : "", &cert);
		} else {
			step();
		}
		if (below(20) == 0)
			deliver(1 + (uint64_t)below(N_NODES));
	}
}

/* ---- operators and faults ---- */

static void put(struct store_tx *tx, Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, text);

	object->id = id;
	if (store_get(w.store, kind, id) != NULL)
		store_tx_remove(tx, kind, id);
	store_tx_create(tx, kind, object);
}

static void deploy(struct store_tx *tx, uint64_t id, int first_host, int end_host)
{
	sw_autofree char *text =
		sw_asprintf("spec { name: \"s%d\" task { container { } } }", (int)id);

	put(tx, PB__KIND__KIND_SERVICE, id, text);
	Pb__ServiceSpec *spec =
		((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, id))->spec;

	for (int host = first_host; host < end_host; host++) {
		Pb__HttpRoute *route = msg_new(&pb__http_route__descriptor);

		route->host = sw_asprintf("h%d.example.com", host);
		route->port = 80;
		msg_set_str(&route->path, below(3) == 0 ? "/api" : "");
		if (below(5) == 0)
			http_route_set_certificate(
				route, (const char *[]){"internal", "none", "missing"}[below(3)]);
		msg_add(&spec->http, &spec->n_http, route);
	}
	certs_retry_service(tx, spec);
}

static void set_authority(struct store_tx *tx)
{
	sw_autofree char *text = sw_asprintf(
		"format_version: 7 http { authority: \"https://ca/%d\" email: \"%d@a\" }",
		below(4) == 0, (int)below(2));

	put(tx, PB__KIND__KIND_CLUSTER, 1, text);
}

static void set_node(struct store_tx *tx, uint64_t id, bool serves)
{
	sw_autofree char *text = sw_asprintf(
		"state: NODE_READY spec { } description { hostname: \"n%d\" serves_http: %s }",
		(int)id, serves ? "true" : "false");

	put(tx, PB__KIND__KIND_NODE, id, text);
}

static void change_leader(void)
{
	certs_set_is_leader(w.leader->certs, false);
	REQUIRE(w.answer_ms == NEVER);
	if (w.proposal != NULL) {
		if (below(2) == 0)
			apply(take_ptr(&w.proposal), w.proposal_size);
		free(take_ptr(&w.proposal));
		certs_finish_step(w.leader->certs, SW_EUNKNOWN);
	}
	if (below(2) == 0) {
		certs_free(w.leader->certs);
		boot(w.leader);
	}
	w.step_ms = w.commit_ms = NEVER;
	w.leader = &w.managers[below(N_MANAGERS)];
	certs_set_is_leader(w.leader->certs, true);
	sites_reset(w.sites);
}

static void disturb(void)
{
	struct store_tx *tx = store_tx_new(w.store, w.now_ms);
	int64_t choice = below(10);
	int host = (int)below(FEW_HOSTS - 2);

	if (choice < 4)
		deploy(tx, 1 + (uint64_t)below(N_SERVICES), host, host + (int)below(4));
	else if (choice < 7)
		change_leader();
	else if (choice == 7)
		w.leader->skew_ms = below(60 * DAY_MS) - 30 * DAY_MS;
	else if (choice == 8)
		set_authority(tx);
	else
		set_node(tx, N_NODES, below(2) == 0);
	commit(tx);
	update_sites();
}

/* ---- checks ---- */

enum expectation { ONLY_SAFETY, CERTIFICATE_OR_REASON, CERTIFICATE_IF_POSSIBLE };

static void check_row(const Pb__Certificate *row, enum expectation expectation)
{
	if (expectation == ONLY_SAFETY)
		return;
	REQUIRE(row != NULL && strpbrk(row->problem, "\033\xff") == NULL);
	if (row->not_before_ms <= w.now_ms && row->not_after_ms > w.now_ms + DAY_MS)
		return;
	REQUIRE(*row->problem != 0);
	if (expectation == CERTIFICATE_IF_POSSIBLE)
		REQUIRE(sw_streq(row->name, "h0.example.com") ||
			strstr(row->problem, "secret missing") != NULL);
}

static void check(enum expectation expectation)
{
	sw_auto(ordered_map) struct ordered_map served = {0};
	struct sw_strmap owners = {0};
	struct store_iter sites = {0};

	for (const Pb__HttpSite *site;
	     (site = (const void *)store_next(w.store, PB__KIND__KIND_HTTP_SITE, &sites)) != NULL;)
		for (size_t i = 0; i < site->n_rules; i++) {
			const Pb__HttpRule *rule = site->rules[i];
			const void *owner =
				sw_strmap_set(&owners, http_rule_place(rule).text, (void *)site);
			const Pb__Certificate *row =
				store_certificate(w.store, http_certificate_id(rule->host));

			REQUIRE(owner == NULL || owner == site);
			if (!http_rule_needs_certificate(rule))
				continue;
			check_row(row, expectation);
			if (row != NULL && row->key.len > 0)
				ordered_map_set(&served, ordered_map_id_key(row->id), &w);
		}
	sw_strmap_fini(&owners, NULL);
	for (uint64_t id = 1; id <= N_NODES; id++) {
		deliver(id);
		REQUIRE(w.keys[id].count ==
			(store_node(w.store, id)->description->serves_http ? served.count : 0));
		for (struct ordered_map_iter it = ordered_map_begin(&w.keys[id]);
		     ordered_map_next(&it) != NULL;)
			REQUIRE(ordered_map_has(&served, it.key));
	}
}

/* ---- one run ---- */

static void set_up(uint64_t seed)
{
	static struct store_watcher watcher = {.on_change = forward_change};
	struct store_tx *tx;

	w = (struct world){.seed = seed, .now_ms = 20000 * DAY_MS, .store = store_new()};
	w.commit_ms = w.answer_ms = w.step_ms = NEVER;
	sw_rand_init(&w.rand, seed);
	w.sites = sites_new(w.store);
	w.assigner = assigner_new(w.store);
	store_watch(w.store, &watcher);
	for (int i = 0; i < N_MANAGERS; i++)
		boot(&w.managers[i]);
	w.leader = w.managers;
	certs_set_is_leader(w.leader->certs, true);
	tx = store_tx_new(w.store, w.now_ms);
	set_authority(tx);
	for (uint64_t id = 1; id <= N_NODES; id++) {
		set_node(tx, id, true);
		assigner_attach(w.assigner, id, 0);
	}
	commit(tx);
}

static void deploy_now(uint64_t id, int first_host, int end_host)
{
	struct store_tx *tx = store_tx_new(w.store, w.now_ms);

	deploy(tx, id, first_host, end_host);
	commit(tx);
	update_sites();
}

static void use_up_the_account(void)
{
	deploy_now(1, FEW_HOSTS, MANY_HOSTS);
	for (int i = 0; i < 8; i++) {
		change_leader();
		run_for(HOUR_MS / 2);
		check(CERTIFICATE_OR_REASON);
	}
	REQUIRE(w.n_orders > MAX_ORDERS / 2);
	deploy_now(1, 0, 0);
	run_for(8 * DAY_MS);
}

static bool run(void *arg, uint64_t seed)
{
	(void)arg;
	set_up(seed);
	step();
	REQUIRE(w.proposal == NULL && w.step_ms == NEVER); /* without routes, nothing happens */
	if (seed % 10 == 0)
		use_up_the_account();
	for (int i = 0; i < N_FAULTS; i++) {
		disturb();
		run_for(below(below(10) == 0 ? 12 * HOUR_MS : 15000));
		check(ONLY_SAFETY);
	}
	w.is_calm = true;
	w.leader->skew_ms = 0;
	run_for(HOUR_MS / 4);
	check(CERTIFICATE_OR_REASON);
	run_for(9 * DAY_MS);
	check(CERTIFICATE_IF_POSSIBLE);
	for (uint64_t id = 1; id <= N_SERVICES; id++)
		deploy_now(id, 0, 0);
	w.leader->skew_ms = 30 * DAY_MS; /* as late as any certificate was issued */
	run_for(8 * DAY_MS);
	REQUIRE(store_count(w.store, PB__KIND__KIND_CERTIFICATE) == 0 && w.step_ms == NEVER);
	printf("seed %" PRIu64 ": ok, %u orders\n", seed, w.n_orders);
	return true;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
