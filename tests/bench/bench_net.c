/*
 * Measures the cost of setting up a container's network. Usage: bench_net [COUNT [shared]]
 *
 * A sandbox is a container's network namespace. The benchmark creates sandboxes, but starts no
 * containers. It reports how long it takes for the first sandbox to be ready, and for all of them.
 * After every hundred sandboxes, it also prints the CPU time per sandbox, which should stay
 * constant. With "shared", the sandboxes belong to tasks of one service on one network, and each
 * task is added to that network's endpoints. The benchmark needs root, and runs in private network
 * and mount namespaces.
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "overlay/net.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/resource.h>

enum {
	NODE_ADDRESS = 0x0a090909, /* 10.9.9.9 */
	SANDBOXES_PER_REPORT = 100,
	CONCURRENT_REQUESTS = 8,
	NETWORK_ID = 77,
	SERVICE_ID = 5,
	SUBNET = 0x0a080000, /* 10.8.0.0 */
};

static struct host_networking *net;
static unsigned n_created, n_requested, n_wanted;
static bool sandboxes_share_network;
static uint64_t last_view_version;

static double cpu_ms(void)
{
	struct rusage u;

	getrusage(RUSAGE_SELF, &u);
	return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) * 1000 +
	       (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1000;
}

static void net_on_applied(void *arg, uint64_t id, uint64_t version, const struct sw_error *err)
{
	(void)arg;
	(void)id;
	(void)version;
	(void)err;
}

static void sandbox_on_created(void *arg, const char *netns, const struct sw_error *err);

static void request_sandbox(void)
{
	Pb__TaskNetwork network = PB__TASK_NETWORK__INIT;
	const Pb__TaskNetwork *networks[] = {&network};
	const struct net_sandbox_spec spec = {.task_id = ++n_requested,
					      .has_egress = true,
					      .networks = networks,
					      .n_networks = sandboxes_share_network};

	network.network_id = NETWORK_ID;
	network.address = SUBNET + 10 + n_requested;
	net_sandbox_create(net, &spec, sandbox_on_created, NULL);
}

/* Announces the subnet and one service. A "view" is what a node knows about a network. */
static void announce_network(void)
{
	Pb__NetworkView view = PB__NETWORK_VIEW__INIT;
	Pb__ServiceView service = PB__SERVICE_VIEW__INIT, *services = &service;
	Pb__Network network = PB__NETWORK__INIT;

	network.vni = 4097;
	network.subnet = SUBNET;
	network.prefix_len = 16;
	service.service_id = SERVICE_ID;
	service.name = "web";
	service.vip = SUBNET + 2;
	view.network_id = NETWORK_ID;
	view.version = ++last_view_version;
	view.snapshot = true;
	view.network = &network;
	view.services = &services;
	view.n_services = 1;
	net_apply_view(net, &view);
}

/* Announces the task as running, so that the service's virtual IP forwards to it. */
static void announce_task(uint64_t task_id)
{
	Pb__NetworkView view = PB__NETWORK_VIEW__INIT;
	Pb__Endpoint e = PB__ENDPOINT__INIT, *endpoints = &e;

	e.task_id = task_id;
	e.service_id = SERVICE_ID;
	e.service = "web";
	e.address = SUBNET + 10 + (uint32_t)task_id;
	e.node_address = NODE_ADDRESS;
	e.slot = (uint32_t)task_id;
	e.ready = true;
	view.network_id = NETWORK_ID;
	view.version = ++last_view_version;
	view.endpoints = &endpoints;
	view.n_endpoints = 1;
	net_apply_view(net, &view);
}

static void sandbox_on_created(void *arg, const char *netns, const struct sw_error *err)
{
	static double cpu_ms_at_last_report;
	double total_cpu_ms = cpu_ms();

	(void)arg;
	if (netns == NULL) {
		fprintf(stderr, "%s\n", err->msg);
		exit(1);
	}
	if (++n_created % SANDBOXES_PER_REPORT == 0) {
		printf("%5u sandboxes: %.2f ms of CPU time each\n", n_created,
		       (total_cpu_ms - cpu_ms_at_last_report) / SANDBOXES_PER_REPORT);
		cpu_ms_at_last_report = total_cpu_ms;
	}
	if (sandboxes_share_network)
		announce_task(n_created);
	if (n_requested < n_wanted)
		request_sandbox();
}

static void net_on_closed(void *arg)
{
	(void)arg;
}

int main(int argc, char **argv)
{
	char dir[] = "/tmp/bench-net-XXXXXX";
	struct net_options options = {.run_dir = dir,
				      .name_prefix = "b",
				      .underlay_address = NODE_ADDRESS,
				      .on_applied = net_on_applied};
	struct sw_error err;
	uint64_t start_ms;
	uv_loop_t loop;

	n_wanted = argc > 1 ? (unsigned)atoi(argv[1]) : 1000;
	sandboxes_share_network = argc > 2;
	if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 || mkdtemp(dir) == NULL ||
	    system("ip link set lo up && ip addr add 10.9.9.9/32 dev lo") != 0 ||
	    uv_loop_init(&loop) != 0 || net_open(&loop, &options, &net, &err) != 0) {
		fprintf(stderr, "cannot create a network namespace: run as root\n");
		return 1;
	}
	if (sandboxes_share_network)
		announce_network();
	net_remove_leftovers(net);
	start_ms = sw_mono_ms();
	for (unsigned i = 0; i < CONCURRENT_REQUESTS; i++)
		request_sandbox();
	while (n_created == 0)
		uv_run(&loop, UV_RUN_ONCE);
	printf("first sandbox ready after %llu ms\n",
	       (unsigned long long)(sw_mono_ms() - start_ms));
	while (n_created < n_wanted)
		uv_run(&loop, UV_RUN_ONCE);
	printf("all %u sandboxes ready after %llu ms\n", n_wanted,
	       (unsigned long long)(sw_mono_ms() - start_ms));
	start_ms = sw_mono_ms();
	net_destroy(net, net_on_closed, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	printf("all removed after %llu ms\n", (unsigned long long)(sw_mono_ms() - start_ms));
	return uv_loop_close(&loop) == 0 && sw_remove_tree(dir, NULL) == 0 ? 0 : 1;
}
