// links: agent
// with: lib/transcript.c
/*
 * Tests how swarm-agentd handles options and signals. Each input line of the transcripts in
 * data/agent_main is a command line. The agent module is replaced by a fake that prints its options
 * and then raises SIGTERM. Two host names are special: with "interrupted", the fake raises SIGINT
 * instead, and with "broken", the fake fails to start.
 */
#include "tests/unit/daemon_fixture.h"

#include <sys/un.h>

#define main daemon_main
#include "agent/main.c"
#undef main

static struct agent {
	struct agent_options options;
	uv_timer_t timer;
} agent;
static int notify_socket; /* stands in for systemd */

uint64_t host_total_nano_cpus(void)
{
	return 2000000000;
}

uint64_t host_total_memory_bytes(void)
{
	return 1 << 30;
}

static void print_systemd_notification(void)
{
	char text[32] = "";

	if (recv(notify_socket, text, sizeof text - 1, MSG_DONTWAIT) > 0)
		print_setting("systemd", text);
}

static void check_process_and_raise_signal(uv_timer_t *t)
{
	struct rlimit file_limit;

	(void)t;
	print_systemd_notification();
	SW_ASSERT(getenv("NOTIFY_SOCKET") == NULL);
	SW_ASSERT(getrlimit(RLIMIT_NOFILE, &file_limit) == 0 &&
		  file_limit.rlim_cur == file_limit.rlim_max);
	/*
	 * Check that the daemon has marked this thread as the event loop's thread. The setter
	 * returns the flag's previous value.
	 */
	SW_ASSERT(sw_set_loop_thread_flag(true));
	SW_ASSERT(agent.options.stall_detector->due_ms != 0); /* the stall detector is running */
	raise(SIGPIPE);                                       /* must be ignored */
	raise(sw_streq(agent.options.hostname ?: "", "interrupted") ? SIGINT : SIGTERM);
}

int agent_new(uv_loop_t *loop, const struct agent_options *options, struct agent **ret,
	      struct sw_error *err)
{
	print_systemd_notification();
	if (sw_streq(options->hostname ?: "", "broken"))
		return sw_fail(err, SW_EIO, "broken");
	print_setting("state_dir", options->state_dir);
	print_setting("run_dir", options->run_dir);
	print_setting("advertise", options->advertise);
	print_setting("listen", options->listen);
	print_setting("runtime", options->runtime);
	print_setting("shim", options->shim);
	print_setting("managerd", options->managerd);
	print_setting("manager_user", options->manager_user);
	print_setting("hostname", options->hostname);
	print_setting("egress_subnet", options->egress_subnet);
	print_setting("docker_group", options->docker_group);
	print_setting("metrics_addr", options->metrics_addr);
	print_setting_list("managers", options->managers);
	print_setting_list("mirrors", options->mirrors);
	print_setting_list("insecure", options->insecure_registries);
	print_setting_list("registry_certs", options->registry_certs);
	print_setting_list("labels", options->labels);
	print_setting_list("allow", options->allowed_privileges);
	print_setting_list("generic", options->generic_resources);
	dprintf(1, "docker_socket=%d watermark=%u peer_port=%u nano_cpus=%ju memory=%ju\n",
		options->serve_docker_api, options->disk_watermark_percent, options->peer_port,
		(uintmax_t)options->reserved_nano_cpus, (uintmax_t)options->reserved_memory);
	agent.options = *options;
	*ret = &agent;
	uv_timer_init(loop, &agent.timer);
	return uv_timer_start(&agent.timer, check_process_and_raise_signal, 0, 0);
}

void agent_exit(struct agent *a)
{
	_exit(a == &agent ? 0 : 1);
}

int main(void)
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	struct rlimit file_limit;

	/* The kernel gives the socket a name in the abstract namespace. */
	notify_socket = socket(AF_UNIX, SOCK_DGRAM, 0);
	SW_ASSERT(bind(notify_socket, (struct sockaddr *)&addr, sizeof addr.sun_family) == 0);
	SW_ASSERT(getsockname(notify_socket, (struct sockaddr *)&addr, &(socklen_t){sizeof addr}) ==
		  0);
	addr.sun_path[0] = '@';
	setenv("NOTIFY_SOCKET", addr.sun_path, 1);
	getrlimit(RLIMIT_NOFILE, &file_limit);
	file_limit.rlim_cur = 256; /* the daemon must raise it to the hard limit */
	setrlimit(RLIMIT_NOFILE, &file_limit);
	return transcript_replay_dir("agent_main", &(struct transcript_ops){.run = run_daemon}) !=
	       0;
}
