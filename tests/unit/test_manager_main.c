// links: manager
// with: lib/transcript.c
/*
 * Tests how swarm-managerd handles its options and signals. The test cases are the transcripts in
 * data/manager_main: text files of commands and their expected output.
 *
 * The manager is a fake. It behaves differently if its state directory has one of these names:
 *
 *   broken        the manager fails to start
 *   removed       the manager reports a fatal error
 *   interrupted   reloading fails, and the process gets SIGINT instead of SIGTERM
 */
#include "base/fs.h"
#include "tests/unit/daemon_fixture.h"

static int print_file(const char *path, const char *text, ...)
{
	print_setting(path, text);
	return 0;
}

#define sw_write_file_nosync print_file
#define main                 daemon_main
#include "manager/main.c"
#undef main

static struct manager {
	struct manager_options options;
} manager;

void keyfile_init(const char *path)
{
	print_setting("disk key", path);
}

int manager_new(uv_loop_t *loop, const struct manager_options *o, struct manager **ret,
		struct sw_error *err)
{
	char process_name[16];

	(void)loop;
	SW_ASSERT(prctl(PR_GET_NAME, process_name) == 0 &&
		  sw_streq(process_name, "swarm-managerd"));
	if (sw_streq(o->state_dir, "broken"))
		return sw_fail(err, SW_EIO, "broken");
	if (sw_streq(o->state_dir, "removed"))
		o->on_fatal(o->arg, &(struct sw_error){.msg = "removed"});
	print_setting("state_dir", o->state_dir);
	print_setting("identity_dir", o->identity_dir);
	print_setting("socket", o->socket_path);
	print_setting("listen", o->listen_address);
	print_setting("advertise", o->advertise_address);
	print_setting_list("join", o->join_addresses);
	manager.options = *o;
	*ret = &manager;
	raise(SIGPIPE); /* must be ignored */
	raise(SIGHUP);  /* must cause a reload once startup is complete */
	return 0;
}

int manager_reload(struct manager *m, struct sw_error *err)
{
	bool interrupted = sw_streq(m->options.state_dir, "interrupted");

	/*
	 * Check that the daemon has marked this thread as the event loop's thread.
	 * sw_set_loop_thread_flag returns the flag's previous value.
	 */
	SW_ASSERT(sw_set_loop_thread_flag(true));
	dprintf(1, "reload\n");
	raise(interrupted ? SIGINT : SIGTERM);
	return interrupted ? sw_fail(err, SW_EIO, "no key") : 0;
}

void manager_close(struct manager *m, void (*cb)(void *), void *arg)
{
	SW_ASSERT(m == &manager);
	dprintf(1, "close\n");
	cb(arg);
}

int main(void)
{
	return transcript_replay_dir("manager_main", &(struct transcript_ops){.run = run_daemon}) !=
	       0;
}
