#include "overlay/kernel/path_probe.h"

#include "base/clock.h"
#include "base/mem.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/port_probe.h"
#include "overlay/kernel/program.h"
#include "overlay/kernel/wireguard.h"
#include "proto/msg.h"
#include "proto/probe.h"

#include <string.h>

/* A path that has missed gets several probes at once, so that a lossy one passes. */
enum { PROBES_AFTER_MISS = 4, PROBES_MAX = PATHS_MAX * PROBES_AFTER_MISS };

enum destination { TO_GATE, TO_TUNNEL, TO_AGENT };

static bool is_wanted(const struct path *path, enum destination to)
{
	if (to == TO_AGENT)
		return path->is_silent;
	return path->kind == (to == TO_GATE ? PATH_GATE : PATH_TUNNEL);
}

/* No service can publish port 0, so the peer's gate refuses it, and the refusal comes back the same way. */
static Pb__ProbeTarget *make_target(const struct path *path, enum destination to)
{
	const uint32_t addresses[] = {[TO_GATE] = node_ingress_address(path->number),
				      [TO_TUNNEL] = wireguard_address(path->number),
				      [TO_AGENT] = path->address};
	Pb__ProbeTarget *t = msg_new(&pb__probe_target__descriptor);

	msg_set_str(&t->address, addr_format(ADDR_IPV4, addresses[to]).text);
	t->port = to == TO_GATE ? 0 : path->agent_port;
	t->unseen = true;
	return t;
}

static void probe_paths(struct paths *paths, enum destination to)
{
	sw_automsg Pb__ProbeRequest *request = msg_new(&pb__probe_request__descriptor);
	sw_automsg Pb__ProbeReply *reply = msg_new(&pb__probe_reply__descriptor);
	Pb__ProbeOutcome sign =
		to == TO_AGENT ? PB__PROBE_OUTCOME__PROBE_OK : PB__PROBE_OUTCOME__PROBE_TIMED_OUT;
	struct path *probed[PROBES_MAX];
	uint32_t marks[PROBES_MAX] = {0};
	size_t n = 0;

	for (struct path *path = paths->items; path < paths->items + paths->n; path++) {
		int n_probes = to != TO_AGENT && path->n_misses > 0 ? PROBES_AFTER_MISS : 1;

		if (!is_wanted(path, to))
			continue;
		path->is_silent = true;
		for (int i = 0; i < n_probes; i++) {
			marks[n] = path->number; /* the gate routes by this */
			probed[n++] = path;
			msg_add(&request->targets, &request->n_targets, make_target(path, to));
			msg_add(&reply->results, &reply->n_results,
				msg_new(&pb__probe_result__descriptor));
		}
	}
	port_probe_run_marked(request->targets, to == TO_GATE ? marks : NULL, reply->results, n,
			      sw_mono_ms() + 5ULL * PROBE_TCP_TIMEOUT_MS, -1);
	for (size_t i = 0; i < n; i++)
		probed[i]->is_silent &= reply->results[i]->outcome == sign;
}

static void probe_from_gate(struct path_probe *probe)
{
	sw_autoclose int host_fd = ns_open_current();
	sw_autoclose int gate_fd = -1;
	struct sw_error ignored;

	if (host_fd < 0 || ns_open(probe->gate_path, &gate_fd, &ignored) != 0 ||
	    ns_enter(gate_fd, &ignored) != 0)
		return;
	probe_paths(&probe->paths, TO_GATE);
	ns_switch_back(host_fd);
}

/* wg prints a line for each peer: its key, the bytes received, and the bytes sent. */
static void count_received_bytes(struct path_probe *probe)
{
	char *const argv[] = {"wg", "show", probe->wireguard_interface, "transfer", NULL};
	sw_autofree char *table = NULL;

	for (size_t i = 0; i < probe->paths.n; i++) {
		struct path *path = &probe->paths.items[i];
		const char *line = NULL;

		if (path->kind != PATH_TUNNEL || !path->is_silent)
			continue;
		if (table != NULL || program_run(argv, "", &table, &(struct sw_error){0}) == 0)
			line = strstr(table, path->wireguard_key);
		if (line != NULL)
			path->n_received = strtoull(line + strlen(path->wireguard_key), NULL, 10);
		else
			path->is_silent = false;
	}
}

void path_probe_run(struct path_probe *probe)
{
	probe_from_gate(probe);
	probe_paths(&probe->paths, TO_TUNNEL);
	probe_paths(&probe->paths, TO_AGENT); /* a host that is off or booting is silent too */
	count_received_bytes(probe);
}
