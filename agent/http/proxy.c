#include "agent/http/proxy.h"

#include "agent/http/admin.h"
#include "agent/http/certificates.h"
#include "agent/http/passwords.h"
#include "agent/http/proxy_files.h"
#include "agent/http/route_map.h"
#include "agent/http/survivor.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/listen.h"
#include "base/log.h"
#include "base/process.h"
#include "base/str.h"
#include "base/trouble.h"
#include "overlay/kernel/listeners.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/record.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/stat.h>

enum {
	FILE_MAX = 256 << 20,
	LOG_MAX = 1 << 20,
	THREADS_MAX = 8,
	BACKLOG = 4096,
	START_TIMEOUT_MS = 60000,
	START_POLL_MS = 5,
	FIRST_SOCKET_FD = 3,
};

enum { ROUTES, TRUSTED, TASKS, N_TABLES };
static const char *const table_names[N_TABLES] = {"routes", "trusted", "tasks"};

struct proxy {
	char *dir;
	int epoll_fd;
	int sockets[2]; /* for plain and for secure requests */
	struct survivor current;
	struct survivor retiring; /* the previous proxy, which finishes its connections */
	struct survivor holder;   /* keeps the ports open while both agent and proxy are dead */
	struct passwords *passwords;
	Pb__HttpView *view;
	struct access_log *log;
	int log_fd; /* for the access log, which owns it */
	struct table {
		struct route_map wanted, loaded;
	} tables[N_TABLES];
	bool view_is_saved, knows_loaded, knows_tasks, certificates_are_loaded;
};

static char *path_of(const struct proxy *p, const char *name)
{
	return sw_asprintf("%s/%s", p->dir, name);
}

static void watch(const struct proxy *p, const struct survivor *s)
{
	if (s->pidfd >= 0)
		epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, s->pidfd,
			  &(struct epoll_event){.events = EPOLLIN | EPOLLONESHOT});
}

/* ---- the view ---- */

void proxy_set_view(struct proxy *p, Pb__HttpView *owned_view)
{
	sw_automsg Pb__HttpView *old = p->view;

	p->view = owned_view;
	if (old != NULL && msg_equal(&old->base, &owned_view->base))
		return;
	route_map_build(&p->tables[ROUTES].wanted, p->view);
	route_map_build_trusted(&p->tables[TRUSTED].wanted, p->view);
	access_log_set_mode(p->log, p->view->log);
	p->view_is_saved = p->certificates_are_loaded = false;
}

void proxy_set_tasks(struct proxy *p, const struct route_map *tasks)
{
	route_map_copy(&p->tables[TASKS].wanted, tasks);
	p->knows_tasks = true;
}

bool proxy_is_needed(const struct proxy *p)
{
	return http_view_is_served(p->view);
}

/* With the saved view, a restarted agent can restart the proxy while no manager answers. */
static int save_view(struct proxy *p, struct sw_error *err)
{
	sw_autofree char *path = path_of(p, "view"), *jail = path_of(p, "jail");
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(&p->view->base, &packed);
	int rc = sw_mkdir_p(p->dir, 0700, err) ?: sw_mkdir_p(jail, 0711, err)
			 ?: sw_write_file_nosync(path, packed, n, 0600, err);

	chmod(jail, 0711); /* whatever the umask */
	p->view_is_saved = rc == 0;
	return rc;
}

struct proxy *proxy_open(const char *dir, int epoll_fd, struct access_log *log)
{
	struct proxy *p = sw_new(struct proxy);
	sw_autofree char *path = sw_asprintf("%s/view", dir);
	Pb__HttpView *view = NULL;
	struct sw_error err;
	int rc;

	*p = (struct proxy){
		.dir = sw_strdup(dir), .epoll_fd = epoll_fd, .sockets = {-1, -1}, .log = log};
	survivor_init(&p->current, path_of(p, "proxy.pid"));
	survivor_init(&p->retiring, path_of(p, "retiring.pid"));
	survivor_init(&p->holder, path_of(p, "holder.pid"));
	watch(p, &p->current);
	watch(p, &p->holder);
	for (int i = 0; i < 2; i++)
		p->sockets[i] = survivor_copy_fd(p->holder.pidfd >= 0 ? &p->holder : &p->current,
						 FIRST_SOCKET_FD + i);
	rc = record_read_message(path, FILE_MAX, &pb__http_view__descriptor, &view, &err);
	if (!sw_record_is_usable(rc, &err))
		view = msg_new(&pb__http_view__descriptor); /* until a manager sends one */
	proxy_set_view(p, view);
	return p;
}

/* ---- the ports ---- */

static void stop_all(struct proxy *p)
{
	survivor_kill(&p->current);
	survivor_kill(&p->retiring);
	survivor_kill(&p->holder);
	sw_close_fd(&p->sockets[0]);
	sw_close_fd(&p->sockets[1]);
	for (int i = 0; i < N_TABLES; i++)
		route_map_fini(&p->tables[i].loaded);
	access_log_stop(p->log);
	passwords_stop(take_ptr(&p->passwords));
}

static int fail_on_taken_port(uint32_t port, struct sw_error *err)
{
	sw_autofree struct host_listener *listeners = NULL;
	size_t n = 0;

	(void)!listeners_read(&listeners, &n, NULL);
	for (size_t i = 0; i < n; i++) {
		if (listeners[i].protocol != PB__PROTOCOL__TCP || listeners[i].port != port)
			continue;
		listeners_find_programs(&listeners[i], 1);
		return sw_fail(err, SW_EEXIST, "port %u is taken by %s", port,
			       listeners[i].program);
	}
	return sw_fail(err, SW_EEXIST, "port %u is taken by another program", port);
}

/* One socket serves IPv4 and IPv6, if the host has both. */
static int listen_on(uint32_t port, int *ret_fd, struct sw_error *err)
{
	struct sockaddr_in6 ipv6 = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
	struct sockaddr_in ipv4 = {.sin_family = AF_INET, .sin_port = ipv6.sin6_port};
	sw_autoclose int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const int on = 1, off = 0;
	bool has_ipv6 = fd >= 0;

	if (has_ipv6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
	else
		fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
	    (has_ipv6 ? bind(fd, (struct sockaddr *)&ipv6, sizeof ipv6)
		      : bind(fd, (struct sockaddr *)&ipv4, sizeof ipv4)) != 0 ||
	    listen(fd, BACKLOG) != 0)
		return errno == EADDRINUSE
			       ? fail_on_taken_port(port, err)
			       : sw_fail_sys(err, errno, "can't listen on port %u", port);
	*ret_fd = take_fd(&fd);
	return 0;
}

static int open_sockets(struct proxy *p, struct sw_error *err)
{
	sw_autofree char *path = path_of(p, "jail/passwords.sock"), *pipe = path_of(p, "access");
	int rc = 0;

	if (sw_socket_port(p->sockets[0]) != (int)p->view->port ||
	    sw_socket_port(p->sockets[1]) != (int)p->view->tls_port) {
		stop_all(p);
		rc = listen_on(p->view->port, &p->sockets[0], err)
			     ?: listen_on(p->view->tls_port, &p->sockets[1], err);
	}
	if (rc == 0 && p->passwords == NULL)
		rc = passwords_start(path, &p->passwords, err);
	if (rc == 0)
		rc = access_log_start(p->log, pipe, &p->log_fd, err);
	if (survivor_has_old_library(&p->holder)) /* meanwhile, the agent holds the ports */
		survivor_kill(&p->holder);
	if (rc == 0 && !survivor_is_alive(&p->holder, 0))
		rc = survivor_start(&p->holder, (char *[]){"sleep", "2147483647", NULL}, -1,
				    (int[]){p->sockets[0], p->sockets[1], -1}, 0, err);
	return rc;
}

void proxy_get_ports(const struct proxy *p, uint16_t ret[2])
{
	int plain = sw_socket_port(p->sockets[0]), tls = sw_socket_port(p->sockets[1]);
	bool are_open = plain > 0 && tls > 0;

	ret[0] = are_open ? (uint16_t)plain : 0;
	ret[1] = are_open ? (uint16_t)tls : 0;
}

/* ---- starting ---- */

static int write_start_files(const struct proxy *p, const char *dir, struct sw_error *err)
{
	long n_processors = sysconf(_SC_NPROCESSORS_ONLN);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(FILE_MAX);
	int rc = sw_mkdir_p(dir, 0700, err);

	for (const struct embedded_file *f = proxy_files; rc == 0 && f->name != NULL; f++) {
		sw_autofree char *path = sw_asprintf("%s/%s", dir, f->name);

		if (sw_ends_with(f->name, ".cfg"))
			sw_buf_addf(&text,
				    "global\n setenv RUN '%s'\n setenv USER_ID %d\n setenv THREADS "
				    "%ld\n"
				    " setenv POOLS %d\n setenv LANE %u\n setenv CLIENTS %d\n",
				    p->dir, HTTP_PROXY_UID,
				    n_processors < THREADS_MAX ? n_processors : THREADS_MAX,
				    ROUTE_MAP_POOLS, HTTP_LANE_ADDRESS + 1, PROXY_CLIENTS_MAX);
		sw_buf_add(&text, f->data, (size_t)(f->end - f->data));
		rc = sw_write_file_nosync(path, text.data, text.len, 0600, err);
		sw_buf_reset(&text);
	}
	for (int i = 0; rc == 0 && i < N_TABLES; i++) {
		sw_autofree char *path = sw_asprintf("%s/%s", dir, table_names[i]);

		route_map_append_file(&p->tables[i].wanted, &text);
		rc = sw_write_file_nosync(path, sw_buf_str(&text), text.len, 0600, err);
		sw_buf_reset(&text);
	}
	return rc;
}

static int fail_with_log(const char *log_path, struct sw_error *err)
{
	sw_autofree char *log = NULL;
	const char *alert = NULL;

	if (sw_read_file(log_path, LOG_MAX, &log, NULL, NULL) == 0)
		alert = strstr(log, "[ALERT]");
	/* Skip the pid, or the node's description would change with every attempt. */
	alert = alert != NULL ? strchr(alert, ':') : NULL;
	return sw_fail(err, SW_EUNAVAIL, "HAProxy does not start (see %s)%.*s", log_path,
		       (int)strcspn(alert ?: "", "\n"), alert ?: "");
}

static int start_once(struct proxy *p, char *program, uint64_t signature, bool with_certificates,
		      struct sw_error *err)
{
	sw_autofree char *dir = path_of(p, "start"), *log_path = path_of(p, "log");
	sw_autofree char *admin_path = path_of(p, "admin.sock");
	sw_autoclose int log_fd =
		open(log_path, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
	uint64_t deadline_ms = sw_mono_ms() + START_TIMEOUT_MS;
	int rc = write_start_files(p, dir, err)
			 ?: certificates_write(dir, p->view, with_certificates, err);

	unlink(admin_path); /* or the previous proxy would answer */
	/* Without -dMglobal, spare buffers go back to the kernel, which halves the proxy's speed. */
	if (rc == 0)
		rc = survivor_start(&p->current,
				    (char *[]){program, "-db", "-dMglobal", "-C", dir, "-f",
					       "haproxy.cfg", NULL},
				    log_fd, (int[]){p->sockets[0], p->sockets[1], p->log_fd},
				    signature, err);
	while (rc == 0 && admin_tell(p->dir, "Version", NULL, "show info\n") != 0)
		if (!survivor_is_alive(&p->current, START_POLL_MS) || sw_mono_ms() > deadline_ms)
			rc = fail_with_log(log_path, err);
	if (rc != 0)
		survivor_kill(&p->current);
	(void)!sw_remove_tree(dir, NULL);
	return rc;
}

/* Changes when HAProxy or its configuration is upgraded. */
static uint64_t signature_of(const char *program)
{
	struct stat st = {0};
	uint64_t signature;

	stat(program, &st);
	signature = st.st_ino + (uint64_t)st.st_mtime;
	for (const struct embedded_file *f = proxy_files; f->name != NULL; f++)
		signature += sw_hash(f->data, (size_t)(f->end - f->data));
	return signature;
}

/* A replacement would cut off a proxy that still retires, so a new library waits for that one. */
static bool is_outdated(struct proxy *p, uint64_t signature)
{
	return p->current.signature != signature ||
	       (!survivor_is_alive(&p->retiring, 0) && survivor_has_old_library(&p->current));
}

static char *find_program(void)
{
	return sw_find_program("haproxy") ?: sw_find_program("/usr/sbin/haproxy");
}

static int run_proxy(struct proxy *p, struct sw_error *err)
{
	sw_autofree char *program = find_program();
	uint64_t signature = program != NULL ? signature_of(program) : p->current.signature;
	int rc;

	if (program == NULL && !survivor_is_alive(&p->current, 0))
		return sw_fail(err, SW_ENOTFOUND,
			       "HAProxy is missing: install the package haproxy");
	if ((rc = open_sockets(p, err)) != 0)
		return rc;
	if (survivor_is_alive(&p->current, 0) && program != NULL && is_outdated(p, signature))
		survivor_move(&p->current, &p->retiring);
	if (p->current.pidfd < 0 && program != NULL) {
		p->knows_loaded = p->certificates_are_loaded = false;
		/* One bad certificate must not take the other hosts down. */
		if (start_once(p, program, signature, true, err) != 0 &&
		    (rc = start_once(p, program, signature, false, err)) != 0)
			return rc;
		sw_info("HTTP proxy started");
	}
	watch(p, &p->current);
	watch(p, &p->holder);
	if (survivor_is_alive(&p->retiring, 0))
		survivor_signal(&p->retiring, SIGUSR1);
	return 0;
}

/* ---- updating ---- */

static int sync_table(struct proxy *p, struct table *t, const char *name, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf commands = SW_BUF_INIT(FILE_MAX);
	sw_autofree char *listing = NULL, *question = sw_asprintf("show map %s\n", name);
	int rc = p->knows_loaded ? 0 : admin_ask(p->dir, question, &listing, err);

	if (listing != NULL)
		route_map_parse(&t->loaded, listing);
	if (t == &p->tables[TASKS] && !p->knows_tasks)
		route_map_copy(&t->wanted, &t->loaded);
	route_map_append_changes(name, &t->loaded, &t->wanted, &commands);
	for (const char *line = sw_buf_str(&commands); rc == 0 && *line != 0;) {
		int n = (int)strcspn(line, "\n") + 1;

		rc = admin_tell(p->dir, NULL, err, "%.*s", n, line);
		line += n;
	}
	if (commands.len > 0)
		route_map_copy(&t->loaded, &t->wanted);
	return rc;
}

static void bound_log(const struct proxy *p)
{
	sw_autofree char *path = path_of(p, "log");
	struct stat st;

	if (stat(path, &st) == 0 && st.st_size > LOG_MAX)
		(void)!truncate(path, 0);
}

static void kill_for(struct proxy *p, const struct sw_error *cause)
{
	sw_trouble_note("has replaced its proxy", cause->msg, SW_TROUBLE_INCIDENT_MS);
	survivor_kill(&p->current);
}

bool proxy_is_running(const struct proxy *p)
{
	return p->current.pidfd >= 0;
}

void proxy_kill_if_sick(struct proxy *p)
{
	sw_autofree char *program = find_program();
	struct sw_error err;

	if (program != NULL && survivor_is_alive(&p->current, 0) &&
	    admin_check_proxy(p->dir, &err) != 0)
		kill_for(p, &err);
}

static int reconcile_once(struct proxy *p, struct sw_error *err)
{
	int rc = (p->view_is_saved ? 0 : save_view(p, err)) ?: run_proxy(p, err);

	/* With nobody to answer, a client is better refused, so that it tries another node. */
	if (rc != 0 && p->current.pidfd < 0 && !survivor_is_alive(&p->retiring, 0))
		stop_all(p);
	if (rc != 0)
		return rc;
	for (int i = 0; rc == 0 && i < N_TABLES; i++)
		rc = sync_table(p, &p->tables[i], table_names[i], err);
	p->knows_loaded = rc == 0;
	if (rc == 0 && !p->certificates_are_loaded)
		rc = certificates_sync(p->dir, p->view, err);
	p->certificates_are_loaded = rc == 0;
	if (rc != SW_ETIMEOUT && rc != SW_EUNAVAIL)
		return rc;
	if (rc == SW_ETIMEOUT)
		kill_for(p, err);
	else
		survivor_kill(&p->current);
	return SW_ECONFLICT;
}

int proxy_reconcile(struct proxy *p, uint64_t epoch, bool is_ready, struct sw_error *err)
{
	int rc;

	if (!proxy_is_needed(p)) {
		stop_all(p);
		return sw_remove_tree(p->dir, err);
	}
	route_map_set_epoch(&p->tables[ROUTES].wanted, epoch);
	route_map_set_ready(&p->tables[ROUTES].wanted, is_ready);
	bound_log(p);
	rc = reconcile_once(p, err);
	return rc == SW_ECONFLICT ? reconcile_once(p, err) : rc; /* the proxy died or hung */
}
