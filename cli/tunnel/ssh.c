#include "cli/tunnel/ssh.h"

#include "base/clock.h"
#include "base/portable.h"
#include "base/process.h"
#include "base/run.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/tunnel/saved.h"
#include "cli/tunnel/ssh_command.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <termios.h>

enum { NO_SUDO_STATUS = 77, SSH_ERROR_STATUS = 255, MAX_COMMAND_BYTES = 64 * 1024 };
enum { LOGIN_POLL_MS = 5, WAIT_REPORT_MS = 1000 };

/* Runs its arguments as root. It is one quoted line, so that any login shell passes it on. */
#define AS_ROOT                                                                                \
	"sh -c 'set -- sh -c \"$1\" sh \"$SSH_CONNECTION\"; [ $(id -u) = 0 ] && exec \"$@\"; " \
	"sudo -n sh -c : || exit 77; exec sudo -n \"$@\"' sh"
/* Some distributions leave /usr/local/bin out of sudo's PATH, and root may have a context. */
#define ENVIRONMENT "export PATH=\"$PATH:/usr/local/bin\" SWARM_CONTEXT=default; "

void ssh_append_quoted(struct sw_buf *script, const char *word)
{
	sw_autofree char *quoted = quote_shell_word(word);

	sw_buf_addf(script, " %s", quoted);
}

static void add_option(struct ssh *s, const char *option, const char *value)
{
	s->argv = sw_strv_add(sw_strv_add(s->argv, option), value);
}

/* The sockets are in /tmp, because a home directory's path may be too long for a socket. */
static char *socket_dir(void)
{
	return sw_asprintf("/tmp/swarm-ssh-%u", (unsigned)geteuid());
}

/* Only ssh knows %C, which follows its configuration. The prefix lets us find the socket anyway. */
static void share_login(struct ssh *s, const char *program)
{
	const char *port = s->destination.port[0] != 0 ? s->destination.port : "22";
	sw_autofree char *key = sw_asprintf("%s %s %s", program, s->destination.login, port);
	sw_autofree char *dir = socket_dir(), *option = NULL;
	struct stat st;

	(void)mkdir(dir, 0700);
	if (lstat(dir, &st) != 0 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid() ||
	    (st.st_mode & 077) != 0) {
		fprintf(stderr, "warning: ssh logins are not shared: %s is not private\n", dir);
		return;
	}
	snprintf(s->socket_prefix, sizeof s->socket_prefix, "%08" PRIx32,
		 (uint32_t)sw_hash_str(key));
	option = sw_asprintf("ControlPath=%s/%s%%C", dir, s->socket_prefix);
	add_option(s, "-o", "ControlMaster=auto");
	add_option(s, "-o", "ControlPersist=60");
	add_option(s, "-o", option);
}

int ssh_init(struct ssh *s, const char *destination, const char *program, struct sw_error *err)
{
	sw_autofree char *saved_program = NULL;
	int rc = ssh_destination_parse(destination, &s->destination, err);

	if (rc != 0)
		return rc;
	saved_program = saved_get(SAVED_SSH_COMMAND, s->destination.url);
	s->program = program != NULL ? ssh_command_make_absolute(program)
				     : sw_strdup(saved_program ?: "ssh");
	s->argv = split_shell_words(s->program);
	if (sw_strv_len(s->argv) == 0)
		return sw_fail(err, SW_EINVAL,
			       "--ssh: expected a command, such as \"ssh -p 2222\"");
	/* ssh keeps the first value of each option, so those of --ssh win over these. */
	if (sw_streq(sw_basename(s->argv[0]), "ssh")) {
		add_option(s, "-o", "ConnectTimeout=30");
		add_option(s, "-o", "ServerAliveInterval=10");
		add_option(s, "-o", "RequestTTY=no");
		add_option(s, "-o", "RemoteCommand=none");
		share_login(s, s->program);
	}
	if (s->destination.port[0] != 0)
		add_option(s, "-p", s->destination.port);
	add_option(s, "--", s->destination.login);
	return 0;
}

void ssh_fini(struct ssh *s)
{
	free(take_ptr(&s->program));
	sw_strv_free(take_ptr(&s->argv));
}

static char **build_argv(const struct ssh *s, const char *command)
{
	sw_auto(sw_buf) struct sw_buf line = SW_BUF_INIT(MAX_COMMAND_BYTES);
	sw_autofree char *script = sw_asprintf(ENVIRONMENT "%s", command);
	char **argv = NULL;

	for (char **word = s->argv; *word != NULL; word++)
		argv = sw_strv_add(argv, *word);
	sw_buf_add_str(&line, AS_ROOT);
	ssh_append_quoted(&line, script);
	return sw_strv_add(argv, sw_buf_str(&line));
}

static bool is_listening(const char *dir, const char *name)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	sw_autoclose int fd = sw_stream_socket(AF_UNIX, SW_IO_NONBLOCKING);
	int len = snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", dir, name);

	return fd >= 0 && (size_t)len < sizeof address.sun_path &&
	       connect(fd, (struct sockaddr *)&address, sizeof address) == 0;
}

/* ssh creates the socket once it has authenticated, at first under a temporary name with a dot. */
static bool is_logged_in(const struct ssh *s)
{
	sw_autofree char *path = socket_dir();
	DIR *dir = opendir(path);
	bool found = false;

	if (dir == NULL)
		return false;
	for (const struct dirent *e; !found && (e = readdir(dir)) != NULL;)
		found = sw_skip_prefix(e->d_name, s->socket_prefix) != NULL &&
			strchr(e->d_name, '.') == NULL && is_listening(path, e->d_name);
	closedir(dir);
	return found;
}

/* ssh turns the terminal's echo off for a password. A full-screen program reads no whole lines. */
static bool is_asking_for_password(void)
{
	sw_autoclose int fd = open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC);
	struct termios modes;

	if (fd < 0 || tcgetattr(fd, &modes) != 0)
		return false;
	return (modes.c_lflag & (ECHO | ICANON)) == ICANON;
}

struct ssh_watch {
	const struct ssh *ssh;
	bool awaits_login;
	uint64_t next_report_ms;
};

static int ssh_on_tick(struct sw_run *run, struct sw_error *err)
{
	struct ssh_watch *w = run->arg;
	const struct ssh *s = w->ssh;

	(void)err;
	if (run->is_stopping)
		return 0;
	if (w->awaits_login && is_logged_in(s)) {
		w->awaits_login = false;
		s->on_login(s->arg);
	}
	if (s->on_wait == NULL || sw_mono_ms() < w->next_report_ms)
		return 0;
	w->next_report_ms = sw_mono_ms() + WAIT_REPORT_MS;
	if (!is_asking_for_password())
		s->on_wait(s->arg);
	return 0;
}

static int explain_sudo(const struct ssh_destination *d, struct sw_error *err)
{
	const char *host = ssh_destination_host(d);
	sw_autofree char *user = host != d->login
					 ? sw_strndup(d->login, (size_t)(host - d->login) - 1)
					 : sw_strdup("USER");

	return sw_fail(
		err, SW_EDENIED,
		"log in as root, or as a user who may run sudo without a password and without a "
		"terminal. To allow that, run \"sudo visudo -f /etc/sudoers.d/swarm\" there, and "
		"add this line: %s ALL=(ALL) NOPASSWD: ALL",
		user);
}

static int explain_status(const struct ssh_destination *d, int status, struct sw_error *err)
{
	switch (status) {
	case 0:
		return 0;
	case SSH_ERROR_STATUS:
		return sw_fail(err, SW_EIO,
			       "the connection failed or was cut: check that \"ssh %s\" works, and "
			       "try again",
			       d->port[0] != 0 ? d->url : d->login);
	case NO_SUDO_STATUS:
		return explain_sudo(d, err);
	default:
		return sw_fail(err, SW_EPRECOND, "fix the error above, and try again");
	}
}

int ssh_run(const struct ssh *s, const char *command, int input_fd, struct sw_buf *output,
	    struct sw_error *err)
{
	sw_autostrv char **argv = build_argv(s, command);
	bool reports_login = output != NULL && s->on_login != NULL && *s->socket_prefix != 0;
	bool needs_ticks = reports_login || s->on_wait != NULL;
	struct ssh_watch watch = {s, reports_login, sw_mono_ms() + WAIT_REPORT_MS};
	/* ssh may prompt for as long as the user takes. It gives up on a dead link by itself. */
	struct sw_run run = {.argv = argv,
			     .name = "the host",
			     .group = SW_RUN_IN_OUR_GROUP,
			     .output = output,
			     .fds = (const int[]){input_fd, STDOUT_FILENO, STDERR_FILENO},
			     .n_fds = 3,
			     .timeout_ms = SW_RUN_NO_DEADLINE,
			     .on_tick = needs_ticks ? ssh_on_tick : NULL,
			     .tick_ms = LOGIN_POLL_MS,
			     .arg = &watch};
	int rc;

	fflush(stdout);
	rc = sw_run(&run, err);
	if (rc != 0)
		return rc;
	rc = explain_status(&s->destination, run.status, err);
	/* A cloud image refuses root with advice on standard output. */
	if (rc == SW_EPRECOND && output != NULL)
		fputs(sw_buf_str(output), stderr);
	return rc;
}

int ssh_start(const struct ssh *s, const char *command, int fd, pid_t *ret_pid,
	      struct sw_error *err)
{
	sw_autostrv char **argv = build_argv(s, command);
	const int fds[] = {fd, fd};

	return sw_spawn(argv, fds, SW_COUNT(fds), ret_pid, err);
}
