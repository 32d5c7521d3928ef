#include "tests/sim/project_world.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"

#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

struct world w;
const char *const volume_names[N_VOLUMES] = {"shop_rows", "shop_files", "shop_jobs"};
unsigned n_tried;
static unsigned n_cases;
static bool has_pinned_services;
static uint64_t one_in = 1; /* with `--one-in N`, only every Nth fault is tried */

const Pb__VolumeGroup *group_of(int volume)
{
	const Pb__VolumeCopy *c =
		store_next_volume_copy(sim.store, volume_names[volume], &(struct store_iter){0});

	return c != NULL ? store_volume_group(sim.store, c->group_id) : NULL;
}

/* ---- the project ---- */

static void create_service(struct store_tx *tx, int service, const char *name, const char *more)
{
	sw_autofree char *mount =
		service < N_VOLUMES
			? sw_asprintf(
				  "mounts { type: MOUNT_VOLUME source: \"%s\" target: \"/data\" }",
				  volume_names[service])
			: sw_strdup("");
	sw_autofree char *placement =
		has_pinned_services
			? sw_asprintf("placement { constraints: \"node.hostname == n%d\" }",
				      1 + below(N_NODES))
			: sw_strdup("");
	sw_autofree char *task =
		sw_asprintf("task { container { image: \"app\" %s } %s }", mount, placement);
	sw_autofree char *revision = sw_asprintf("service_id: %d %s", service + 1, task);
	sw_autofree char *row =
		sw_asprintf("stack_id: %d revision_id: %d spec { name: \"%s\" replicas: 1 %s %s }",
			    service != NEIGHBOR, service + 1, name, task, more);

	managers_create(tx, PB__KIND__KIND_REVISION, (uint64_t)service + 1, revision);
	managers_create(tx, PB__KIND__KIND_SERVICE, (uint64_t)service + 1, row);
}

static void create_cluster(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	managers_create_cluster(tx);
	for (unsigned id = 1; id <= N_NODES; id++) {
		w.nodes[id - 1].id = id;
		node_restart_agent(&w.nodes[id - 1], 0);
	}
	managers_create(tx, PB__KIND__KIND_STACK, 1, "name: \"shop\"");
	create_service(tx, DB, "shop_db", "");
	create_service(tx, WEB, "shop_web", "depends_on { service: \"shop_db\" }");
	create_service(tx, QUEUE, "shop_queue", "");
	create_service(tx, WORKER, "shop_worker", "depends_on { service: \"shop_web\" }");
	create_service(tx, NEIGHBOR, "blog", "");
	REQUIRE(managers_commit(tx) == 0);
}

static void ignore_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)arg, (void)c, (void)index;
}

void world_begin(uint64_t seed, bool pins_services)
{
	has_pinned_services = pins_services;
	w = (struct world){0};
	n_cases = n_tried = 0;
	managers_init(seed);
	managers_start(ignore_change);
	create_cluster();
	leader_begin_term(sim.leader, sim.mono_ms);
}

void world_read_options(int argc, char **argv)
{
	for (int i = 1; i + 1 < argc; i += 2)
		if (sw_streq(argv[i], "--one-in"))
			REQUIRE(sw_parse_u64(argv[i + 1], UINT32_MAX, &one_in) && one_in > 0);
}

/* ---- time ---- */

void world_advance(void)
{
	sim.now_ms += TICK_MS;
	sim.mono_ms += TICK_MS;
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		node_run(&w.nodes[(first + i) % N_NODES]);
	runs_advance();
	struct store_tx *tx = leader_compute_pass(sim.leader, sim.now_ms, sim.mono_ms);

	REQUIRE(leader_last_rule_violation(sim.leader) == NULL);
	if (tx != NULL)
		leader_finish_pass(sim.leader, managers_commit(tx));
	for (struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		n->was_given_up |= store_node(sim.store, n->id)->state == PB__NODE_STATE__NODE_DOWN;
}

void world_check_no_mix(void)
{
	bool has_old = false, has_restored = false;

	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++) {
			if (t->state != PB__TASK_STATE__TASK_RUNNING || n->was_given_up)
				continue;
			REQUIRE(t->service != NEIGHBOR || !t->must_stop);
			has_old |= t->service != NEIGHBOR && !t->is_restored;
			has_restored |= t->service != NEIGHBOR && t->is_restored;
		}
	REQUIRE(!(has_old && has_restored)); /* invariant 3 */
}

bool is_idle(void)
{
	for (int v = 0; v < N_VOLUMES; v++) {
		const Pb__VolumeGroup *g = group_of(v);

		if (g != NULL &&
		    (group_backup(g)->is_running || g->state != PB__GROUP_STATE__GROUP_STEADY))
			return false;
	}
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		if (n->frozen_since_ms != 0)
			return false;
	return true;
}

bool is_all_well(void)
{
	for (int service = 0; service < N_SERVICES; service++) {
		size_t n_running = 0;

		for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++) {
			if (!node_is_connected(n) ||
			    store_node(sim.store, n->id)->state != PB__NODE_STATE__NODE_READY)
				return false;
			for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
				n_running +=
					t->service == service && !t->must_stop &&
					t->state == PB__TASK_STATE__TASK_RUNNING &&
					(service == NEIGHBOR || t->is_restored == w.has_switched);
		}
		if (n_running != 1)
			return false;
	}
	return is_idle();
}

void tick_until(bool (*is_done)(void))
{
	for (int i = 0; !is_done(); i++) {
		REQUIRE(i < PATIENCE_TICKS);
		tick();
	}
}

/* ---- faults ---- */

struct node *strike(int number)
{
	struct node *n = &w.nodes[number / N_NODE_FAULTS % N_NODES];
	enum fault fault = number % N_NODE_FAULTS;
	int ticks = below(2) == 0 ? 1 + below(10) : LONG_TICKS;

	if (number == LEADER_DEATH) {
		leader_end_term(sim.leader);
		leader_begin_term(sim.leader, sim.mono_ms);
	} else if (fault == FAULT_AGENT) {
		node_restart_agent(n, ticks);
	} else if (fault == FAULT_CUT) {
		n->cut_ticks = ticks;
	} else {
		node_reboot(n, fault == FAULT_REBOOT ? ticks : FOREVER);
	}
	return n->down_ticks == FOREVER ? n : NULL;
}

static void try_each_fault(const char *work, int step, int n_faults, void (*suffer)(int number))
{
	for (int number = 0; number < n_faults; number++, n_cases++) {
		int status = 0;

		if ((n_cases + sim.seed) % one_in != 0)
			continue;
		n_tried++;
		fflush(stdout);
		pid_t pid = fork();

		if (pid == 0) {
			sw_rand_init(&sim.rand, sim.seed << 20 | n_cases);
			suffer(number);
			_exit(0);
		}
		REQUIRE(pid > 0 && waitpid(pid, &status, 0) == pid);
		if (status != 0)
			printf("at step %d of the %s, fault %d struck\n", step, work, number);
		REQUIRE(status == 0);
	}
}

int go_through(const char *work, int n_faults, void (*suffer)(int number))
{
	int step = 0;

	do {
		REQUIRE(step < PATIENCE_TICKS);
		try_each_fault(work, step++, n_faults, suffer);
		tick();
	} while (!is_all_well());
	return step;
}
