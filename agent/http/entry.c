#include "agent/http/entry.h"

#include "agent/http/prober.h"
#include "agent/http/proxy.h"
#include "agent/http/route_map.h"
#include "base/assert.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/str.h"
#include "proto/msg.h"

#include <sys/epoll.h>

enum {
	CHECK_INTERVAL_MS = 5000
}; /* for an upgraded HAProxy or library, or a port that has become free */

/* What one run of the job applies. A version of 0 needs no acknowledgment. */
struct work {
	bool view_changed;
	uint64_t view_version, ingress_version;
	void (*on_stopped)(void *arg);
	void *arg;
};

struct http_entry {
	struct http_entry_env env;
	char *dir;
	Pb__HttpView *view;
	bool is_active; /* a proxy may be running, or ought to be */
	char *error;    /* as in the node's description */
	int epoll_fd;   /* reports the end of the proxy's processes */
	uv_poll_t poll;
	struct sw_timer timer;
	struct prober *prober;
	struct work next;
	bool is_busy, is_due;
	/* The job's thread uses these while `is_busy` is set. */
	struct sw_job job;
	struct work current;
	Pb__HttpView *view_copy;
	uint64_t epoch;
	struct proxy *proxy;
	struct sw_error result;
};

static void run_job(struct sw_job *job)
{
	struct http_entry *e = container_of(job, struct http_entry, job);

	if (e->proxy == NULL)
		e->proxy = proxy_open(e->dir, e->epoll_fd, e->env.access_log);
	if (e->view_copy != NULL)
		proxy_set_view(e->proxy, take_ptr(&e->view_copy));
	if (proxy_reconcile(e->proxy, e->epoch, &e->result) == 0)
		e->result = (struct sw_error){0};
}

/* Only ports that the proxy holds are opened: another program may have taken the configured ones. */
static void update_firewall(const struct http_entry *e)
{
	uint16_t ports[2] = {0};

	if (e->proxy != NULL)
		proxy_get_ports(e->proxy, ports);
	if (*e->env.net != NULL)
		net_set_proxy_ports(*e->env.net, ports[0], ports[1]);
}

/* A failure is acknowledged too: it is reported in the description, and must not hold up tasks. */
static void finish(struct http_entry *e, struct work work)
{
	update_firewall(e);
	if (work.ingress_version != 0)
		prober_on_ingress_changed(e->prober);
	prober_set_has_proxy(e->prober, http_view_is_served(e->view) && *e->error == 0);
	if (work.view_version != 0)
		session_send_network_ack(e->env.session, PB__NETWORK_ID__NETWORK_HTTP,
					 work.view_version, NULL);
	if (work.ingress_version != 0)
		session_send_network_ack(e->env.session, PB__NETWORK_ID__NETWORK_INGRESS,
					 work.ingress_version, NULL);
	if (work.on_stopped != NULL)
		work.on_stopped(work.arg);
}

static void schedule(struct http_entry *e);

static void entry_on_job_done(struct sw_job *job)
{
	struct http_entry *e = container_of(job, struct http_entry, job);

	e->is_active = proxy_is_needed(e->proxy) || e->result.code != 0;
	if (!sw_streq(e->error, e->result.msg)) {
		if (e->result.code != 0)
			sw_warn("can't serve HTTP", SW_ERR(&e->result));
		free(e->error);
		e->error = sw_strdup(e->result.msg);
		session_send_description(e->env.session);
	}
	finish(e, e->current);
	e->is_busy = false;
	if (e->is_due)
		schedule(e);
	else if (e->is_active)
		sw_timer_set(&e->timer, CHECK_INTERVAL_MS);
}

static void entry_on_process_ended(uv_poll_t *poll, int status, int events)
{
	struct http_entry *e = container_of(poll, struct http_entry, poll);
	struct epoll_event event;

	(void)status, (void)events;
	epoll_wait(e->epoll_fd, &event, 1, 0);
	schedule(e);
}

static void schedule(struct http_entry *e)
{
	e->is_due = e->is_busy;
	if (e->is_busy)
		return;
	e->current = e->next;
	e->next = (struct work){0};
	if (!e->is_active && !http_view_is_served(e->view)) {
		finish(e, e->current);
		return;
	}
	if (e->current.view_changed)
		e->view_copy = msg_clone(&e->view->base);
	e->epoch += e->current.ingress_version != 0;
	e->is_busy = true;
	sw_job_start_on_own_thread(&e->job, e->env.loop, NULL, run_job, entry_on_job_done);
}

static void entry_on_timer(struct sw_timer *timer)
{
	schedule(container_of(timer, struct http_entry, timer));
}

struct http_entry *http_entry_new(const struct http_entry_env *env)
{
	struct http_entry *e = sw_new(struct http_entry);

	e->env = *env;
	e->dir = sw_asprintf("%s/http", env->run_dir);
	e->view = msg_new(&pb__http_view__descriptor);
	e->error = sw_strdup("");
	e->prober = prober_new(&(struct prober_env){env->loop, env->session, env->net});
	e->epoch = sw_rand_new_seed();
	e->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	SW_ASSERT(uv_poll_init(env->loop, &e->poll, e->epoll_fd) == 0);
	uv_poll_start(&e->poll, UV_READABLE, entry_on_process_ended);
	sw_timer_init(&e->timer, env->loop, NULL, entry_on_timer);
	e->is_active = sw_path_exists(e->dir);
	e->next.view_changed = !env->enabled; /* otherwise, the saved view applies for now */
	schedule(e);
	return e;
}

void http_entry_describe(const struct http_entry *e, Pb__NodeDescription *d)
{
	d->serves_http = e->env.enabled;
	msg_set_str(&d->http_error, e->error);
	prober_describe(e->prober, d);
}

static void set_view(struct http_entry *e, const Pb__HttpView *update)
{
	Pb__HttpView empty = PB__HTTP_VIEW__INIT;

	empty.snapshot = true;
	http_view_merge(e->view, update != NULL && e->env.enabled ? update : &empty);
	e->next.view_changed = true;
	e->next.view_version = update != NULL ? update->version : 0;
	schedule(e);
}

void http_entry_on_assignments(struct http_entry *e, const Pb__Assignments *assignments)
{
	if (assignments->http != NULL || assignments->snapshot)
		set_view(e, assignments->http);
}

void http_entry_ack_ingress(struct http_entry *e, uint64_t version)
{
	e->next.ingress_version = version;
	schedule(e);
}

void http_entry_stop(struct http_entry *e, void (*cb)(void *arg), void *arg)
{
	e->next.on_stopped = cb;
	e->next.arg = arg;
	set_view(e, NULL);
}
