// links: agent_call
// with: lib/msg_text.c lib/script.c lib/transcript.c lib/no_stopped_files.c
/*
 * Tests the RPCs through which the agent gives access to a task: exec, attach, cp, port forwarding,
 * logs, events and network checks (the Probe RPC). The transcripts in tests/data/task_calls (see
 * tests/lib/script.h for their format) drive both sides: the caller, and the process inside the
 * task. For cp, the agent starts the program swarm-tar, which packs or unpacks the files.
 */
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "base/clock.h"
#include "base/process.h"
#include "overlay/kernel/port_probe.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/access.h"
#include "runtime/container/attach.h"
#include "runtime/container/process.h"
#include "tests/lib/script.h"

#include <poll.h>
#include <pty.h>
#include <sched.h>
#include <sys/wait.h>

enum { STDIO_IN, STDIO_OUT, STDIO_ERR, N_STDIO, MAX_FD = 256 };

static struct call_env env;
static Pb__Container *container;
static int stdio_fds[N_STDIO] = {-1, -1, -1}; /* the process's ends of the pipes */
static const struct rt_process_ops *process_ops;
static void *process_ctx;
static pid_t fake_tar_pid;       /* a child process that stands in for swarm-tar */
static int fake_tar_socket = -1; /* tells the child which status to exit with */

static void set_stdio_fd(int i, int fd)
{
	sw_close_fd(&stdio_fds[i]);
	if (fd < 0)
		return;
	stdio_fds[i] = dup(fd);
	fcntl(stdio_fds[i], F_SETFL, O_NONBLOCK);
}

static void set_stdio(int in_fd, int out_fd, int err_fd)
{
	set_stdio_fd(STDIO_IN, in_fd);
	set_stdio_fd(STDIO_OUT, out_fd);
	set_stdio_fd(STDIO_ERR, err_fd);
	script_print("stdio:%s%s%s", in_fd >= 0 ? " in" : "", out_fd >= 0 ? " out" : "",
		     err_fd >= 0 ? " err" : "");
}

/* ---- the tasks ---- */

int tasks_describe(const struct tasks *t, uint64_t task_id, Pb__Container *ret,
		   struct sw_error *err)
{
	(void)t;
	*ret = *container;
	return task_id == ret->assignment->task->id ? 0
						    : sw_fail(err, SW_ENOTFOUND, "no such task");
}

bool tasks_describe_next(const struct tasks *t, uint64_t after_id, Pb__Container *ret)
{
	(void)t;
	*ret = *container;
	return after_id < ret->assignment->task->id;
}

struct rt_container *tasks_get_running_container(const struct tasks *t, uint64_t task_id,
						 struct sw_error *err)
{
	Pb__Container c;

	if (tasks_describe(t, task_id, &c, err) != 0 || script_injected_error("lookup", err) != 0)
		return NULL;
	return (struct rt_container *)container;
}

struct rt_container *tasks_get_created_or_running_container(const struct tasks *t, uint64_t task_id,
							    struct sw_error *err)
{
	return tasks_get_running_container(t, task_id, err);
}

void tasks_for_each_container(const struct tasks *t,
			      void (*cb)(const Pb__TaskAssignment *a, const struct rt_container *c,
					 void *arg),
			      void *arg)
{
	(void)t;
	cb(container->assignment, NULL, arg);
}

char *task_display_name(const Pb__TaskAssignment *a)
{
	return sw_strdup(a->service_name);
}

bool tasks_is_task_finished(const struct tasks *t, uint64_t task_id)
{
	(void)t, (void)task_id;
	return container->state == PB__CONTAINER_STATE__CONTAINER_EXITED;
}

void tasks_note_attachment(struct tasks *t, uint64_t task_id)
{
	(void)t, (void)task_id;
}

/* ---- the runtime ---- */

int rt_attach_resize_terminal(const struct rt_container *c, unsigned rows, unsigned columns,
			      struct sw_error *err)
{
	(void)c, (void)rows, (void)columns, (void)err;
	return 0;
}

const char *rt_log_path(const struct rt_container *c)
{
	(void)c;
	return "./log";
}

int rt_container_open_root(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	(void)c;
	if (script_injected_error("enter", err) != 0)
		return err->code;
	*ret_fd = open(".", O_PATH);
	return 0;
}

int rt_container_open_netns(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	return rt_container_open_root(c, ret_fd, err);
}

int rt_process_start(struct rt_container *c, const struct rt_process_spec *s,
		     const struct rt_process_ops *ops, void *ctx, struct rt_process **ret,
		     struct sw_error *err)
{
	if (script_injected_error("start", err) != 0)
		return err->code;
	for (char *const *a = s->argv; *a != NULL; a++)
		script_print("argument %s", *a);
	for (char *const *e = s->env; *e != NULL; e++)
		script_print("variable %s", *e);
	script_print("user=%s cwd=%s tty=%d detach=%d size=%ux%u", s->user, s->cwd, s->tty,
		     s->detach, s->columns, s->rows);
	set_stdio(s->stdin_fd, s->stdout_fd, s->stderr_fd);
	process_ops = ops;
	process_ctx = ctx;
	*ret = (struct rt_process *)c;
	return 0;
}

void rt_process_stop(struct rt_process *p, uint64_t grace_ms)
{
	(void)p;
	script_print("stop within %d ms", (int)grace_ms);
}

int rt_attach_open_input(const struct rt_container *c)
{
	int fds[2];

	(void)c;
	SW_ASSERT(pipe(fds) == 0);
	set_stdio_fd(STDIO_IN, fds[0]);
	close(fds[0]);
	script_print("input attached");
	return fds[1];
}

int rt_attach_output(const struct rt_container *c, int out_fd, int err_fd, bool close_input,
		     struct sw_error *err)
{
	(void)c;
	set_stdio_fd(STDIO_OUT, out_fd);
	set_stdio_fd(STDIO_ERR, err_fd);
	script_print("output attached, close_input=%d", close_input);
	return script_injected_error("attach", err);
}

char *sw_path_beside_executable(const char *name)
{
	return sw_strdup(name);
}

int sw_spawn(char *const *argv, const int *fds, size_t n, pid_t *ret, struct sw_error *err)
{
	int pair[2];
	char status_digit = '0';

	if (script_injected_error("start", err) != 0)
		return err->code;
	SW_ASSERT(n == N_STDIO + 1 && fds[N_STDIO] >= 0 &&
		  socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
	script_print("%s %s %s", argv[0], argv[1], argv[2]);
	set_stdio(fds[STDIO_IN], fds[STDIO_OUT], fds[STDIO_ERR]);
	*ret = fake_tar_pid = fork();
	if (fake_tar_pid == 0) {
		dup2(pair[0], STDIN_FILENO);
		close_range(STDOUT_FILENO, ~0U, 0);
		(void)!write(STDIN_FILENO, &status_digit, 1);
		(void)!read(STDIN_FILENO, &status_digit, 1);
		_exit(status_digit - '0');
	}
	close(pair[0]);
	fake_tar_socket = pair[1];
	/* Wait until the child has closed its inherited file descriptors. */
	SW_ASSERT(read(fake_tar_socket, &status_digit, 1) == 1);
	return 0;
}

/* ---- the network ---- */

/* Overrides libc's setns with a no-op, because the fake task has no network namespace. */
int setns(int fd, int type)
{
	(void)fd, (void)type;
	return 0;
}

/*
 * Overrides libc's connect. Connections to any port except 80 are refused. For port 80, `fd`
 * becomes one end of a socket pair, so that data arrives without delay.
 */
int connect(int fd, const struct sockaddr *to, socklen_t n)
{
	int pair[2];

	(void)n;
	errno = ECONNREFUSED;
	if (ntohs(((const struct sockaddr_in *)to)->sin_port) != 80)
		return -1;
	SW_ASSERT(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
	setsockopt(pair[0], SOL_SOCKET, SO_SNDBUF, &(int){1 << 16}, sizeof(int));
	dup2(pair[0], fd);
	set_stdio_fd(STDIO_IN, pair[1]);
	set_stdio_fd(STDIO_OUT, pair[1]);
	close(pair[0]);
	return close(pair[1]);
}

const char *net_firewall_error(const struct host_networking *net)
{
	(void)net;
	return "forwarding is blocked";
}

/*
 * A fake probe: each target's latency in microseconds is simply its port number. If there are no
 * targets, blocks until the probe is canceled.
 */
void port_probe_run(Pb__ProbeTarget *const *targets, Pb__ProbeResult *const *results, size_t n,
		    uint64_t deadline_ms, int cancel_fd)
{
	script_print("probe for %d ms", (int)(deadline_ms - sw_mono_ms()));
	for (size_t i = 0; i < n; i++)
		results[i]->latency_us = targets[i]->port;
	if (n == 0)
		poll(&(struct pollfd){cancel_fd, POLLIN, 0}, 1, -1);
}

/* ---- commands ---- */

static void do_edit_container(char *args)
{
	msg_text_edit(container, args);
}

static void do_add_event(char *args)
{
	static const char *const event_names[] = {"create",  "starting",  "start",  "fail",
						  "healthy", "unhealthy", "kill",   "stop",
						  "oom",     "die",       "destroy"};

	for (size_t i = 0; i < SW_COUNT(event_names); i++)
		if (sw_streq(args, event_names[i]))
			event_history_add(env.event_history, container->assignment->task->id,
					  (enum task_event)i);
}

static void do_write_stdout(char *args)
{
	SW_ASSERT(write(stdio_fds[STDIO_OUT], args, strlen(args)) > 0);
}

static void do_write_stderr(char *args)
{
	SW_ASSERT(write(stdio_fds[STDIO_ERR], args, strlen(args)) > 0);
}

static void do_read_stdin(char *args)
{
	static char text[1 << 16];
	ssize_t n, total_bytes = 0;

	/* Wait for the input, since a terminal does not deliver it immediately. */
	poll(&(struct pollfd){stdio_fds[STDIO_IN], POLLIN, 0}, 1, -1);
	for ((void)args; (n = read(stdio_fds[STDIO_IN], text, sizeof text)) > 0;
	     script_run_until_idle())
		total_bytes += n;
	script_print("read %zd bytes%s", total_bytes, n == 0 ? ", then EOF" : "");
}

static void do_close_stdio(char *args)
{
	(void)args;
	for (int i = 0; i < N_STDIO; i++)
		set_stdio_fd(i, -1);
}

static void do_open_terminal(char *args)
{
	struct termios modes;
	int master;

	do_close_stdio(args);
	SW_ASSERT(openpty(&master, &stdio_fds[STDIO_OUT], NULL, NULL, NULL) == 0);
	tcgetattr(stdio_fds[STDIO_OUT], &modes);
	modes.c_lflag &= ~ECHO;
	tcsetattr(stdio_fds[STDIO_OUT], TCSANOW, &modes);
	set_stdio_fd(STDIO_IN, stdio_fds[STDIO_OUT]);
	process_ops->on_terminal(master, process_ctx);
}

static void do_print_terminal_size(char *args)
{
	struct winsize size;

	(void)args;
	SW_ASSERT(ioctl(stdio_fds[STDIO_IN], TIOCGWINSZ, &size) == 0);
	script_print("the terminal is %ux%u", size.ws_col, size.ws_row);
}

static void do_exit(char *args)
{
	const struct rt_process_result result = {atoi(args) != 127, atoi(args), "not found"};

	process_ops->on_end(&result, take_ptr(&process_ctx));
}

static void do_end_fake_tar(char *args)
{
	if (!sw_streq(args, "killed"))
		SW_ASSERT(write(fake_tar_socket, args, 1) == 1);
	while (waitid(P_PID, (id_t)fake_tar_pid, &(siginfo_t){0}, WEXITED | WNOWAIT) == 0)
		script_run_until_idle();
	sw_close_fd(&fake_tar_socket);
}

static void do_append_to_log(char *args)
{
	sw_autoclose int fd = open("log", O_WRONLY | O_APPEND | O_CREAT, 0600);
	const char *seconds = transcript_next_word(&args);

	dprintf(fd, "1970-01-01T00:00:%s.000000000Z %s\n", seconds, args);
}

static void do_count_leaks(char *args)
{
	static int n_open_before;
	int n_open = 0;

	do_close_stdio(args);
	for (int fd = 0; fd < MAX_FD; fd++)
		n_open += fcntl(fd, F_GETFD) >= 0;
	if (n_open_before != 0)
		script_print("%d open files, %u active handles", n_open - n_open_before,
			     script_loop.active_handles);
	n_open_before = n_open;
}

/* Each comment gives the command's arguments, if it has any, and then what the command does. */
static const struct transcript_command commands[] = {
	{"container", do_edit_container},    /* FIELDS: edits the only container (task "a") */
	{"event", do_add_event},             /* NAME: adds the event to the agent's event history */
	{"out", do_write_stdout},            /* TEXT: the process writes TEXT to stdout */
	{"err", do_write_stderr},            /* TEXT: the process writes TEXT to stderr */
	{"read", do_read_stdin},             /* the process reads its input */
	{"close", do_close_stdio},           /* the process closes its stdio */
	{"open-terminal", do_open_terminal}, /* the process gets its terminal */
	{"terminal-size", do_print_terminal_size}, /* prints the size of the terminal */
	{"exit", do_exit}, /* CODE: the process exits; 127 means that it could not start */
	{"tar-exit", do_end_fake_tar},   /* CODE|killed: swarm-tar exits, and the agent reaps it */
	{"log", do_append_to_log},       /* SECONDS STREAM F|P TEXT: logs a full or partial line */
	{"count-leaks", do_count_leaks}, /* counts the files and handles that the agent left open */
	{0},
};

static const struct script_method methods[] = {
	{"Exec", &pb__exec_request__descriptor, exec_on_call},
	{"Attach", &pb__exec_request__descriptor, attach_on_call},
	{"Copy", &pb__copy_request__descriptor, copy_on_call},
	{"Forward", &pb__forward_request__descriptor, port_forward_on_call},
	{"Logs", &pb__task_logs_request__descriptor, logs_on_call},
	{"Events", &pb__container_events_request__descriptor, container_events_on_call},
	{"Probe", &pb__probe_request__descriptor, probe_on_call},
	{0},
};

int main(void)
{
	static struct host_networking *const net = (struct host_networking *)&env;
	static const uint64_t node_id = 9;

	script_init();
	env = (struct call_env){.loop = &script_loop,
				.event_history = event_history_new(NULL),
				.net = &net,
				.hostname = "n1",
				.node_id = &node_id};
	container = msg_text_read(&pb__container__descriptor,
				  "assignment { service_name: web task { id: a service_id: s } } "
				  "status { } revision { task { container { } } }");
	do_count_leaks(NULL);
	return script_replay(&(struct script){"task_calls", methods, commands, &env});
}
