/* Takes each task's project mounts through their steps, and watches those that are unchanged. */
#include "agent/project/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <sys/inotify.h>
#include <unistd.h>

enum { FETCH_PATIENCE_MS = 60000 };
/* Watching pauses for this many times the processor time that it took, within these bounds. */
enum { WATCH_REST_FACTOR = 100, WATCH_MIN_MS = 500, WATCH_MAX_MS = 10000 };

struct use {
	struct project_use public;
	struct projects *projects;
	struct sw_list link; /* unlinked once it is closed */
	uint64_t task_id;
	Pb__ContainerSpec *spec;
	void (*on_change)(void *arg);
	void *arg;
	Pb__ProjectLocateReply *located; /* has the keys; NULL until the trees are stored */
	struct sw_error fetch_error;
	/* The step in progress: */
	enum project_step step;
	struct place_request *requests;
	struct project_place *results;
	struct sw_error error;
};

static struct use *use_of(const struct sw_list *link)
{
	return container_of(link, struct use, link);
}

static void free_places(const struct use *u, struct project_place *places)
{
	for (size_t i = 0; places != NULL && i < u->spec->n_mounts; i++) {
		free(places[i].path);
		free(places[i].notice);
	}
	free(places);
}

static void use_free(struct use *u)
{
	free_places(u, u->public.places);
	msg_free((ProtobufCMessage *)u->located);
	msg_free(&u->spec->base);
	free(u);
}

static char **add_trees(char **trees, const Pb__ContainerSpec *spec)
{
	for (size_t i = 0; i < spec->n_mounts; i++) {
		const Pb__ProjectMount *m = spec->mounts[i]->project;

		if (m != NULL && project_tree_is_valid(m->tree) && !sw_strv_has(trees, m->tree))
			trees = sw_strv_add(trees, m->tree);
	}
	return trees;
}

char **uses_list_trees(const struct projects *p)
{
	char **trees = NULL;

	sw_list_each (l, &p->uses)
		trees = add_trees(trees, use_of(l)->spec);
	return trees;
}

/* ---- watching ---- */

struct watch {
	struct projects *projects;
	struct sw_strmap mounts; /* source -> a copy of its Pb__Mount; NULL once found changed */
	uint64_t cost_ms;
	bool is_early; /* a write has brought it forward */
};

static bool is_watched(const struct use *u, size_t i)
{
	return u->public.places != NULL && u->public.places[i].is_unchanged;
}

/*
 * An undo and a backup must know that a folder holds data, and can come right after its first write.
 * That is usually at the top level. Only the regular looks find the others, or all if this fails.
 */
static void listen_for_writes(const struct use *u)
{
	const uint32_t kinds =
		IN_CREATE | IN_MODIFY | IN_MOVE | IN_DELETE | IN_ONESHOT | IN_DONT_FOLLOW;

	for (size_t i = 0; !u->public.has_ended && i < u->spec->n_mounts; i++)
		if (is_watched(u, i))
			inotify_add_watch(u->projects->inotify_fd, u->public.places[i].path, kinds);
}

static void watch_on_write(uv_poll_t *poll, int status, int kinds)
{
	struct projects *p = container_of(poll, struct projects, inotify_poll);
	char events[4096];

	(void)kinds;
	if (status != 0 || (read(p->inotify_fd, events, sizeof events) < 0 && errno != EAGAIN))
		uv_poll_stop(poll);
	p->has_seen_write = true;
	if (!p->is_looking)
		sw_timer_set(&p->watch_timer, 0);
}

static void watch_in_thread(void *arg)
{
	struct watch *w = arg;
	struct timespec used;

	for (size_t i = 0; i < w->mounts.n_entries; i++)
		if (!places_is_unchanged(w->projects->places, w->mounts.entries[i].value))
			msg_free(take_ptr(&w->mounts.entries[i].value));
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used); /* the thread is this job's own */
	w->cost_ms = (uint64_t)(used.tv_sec * 1000 + used.tv_nsec / 1000000);
}

static void free_mount(void *mount)
{
	msg_free(mount);
}

static void watch_on_done(void *arg)
{
	struct watch *w = arg;
	uint64_t rest_ms = WATCH_MIN_MS + w->cost_ms * WATCH_REST_FACTOR;

	sw_list_each (l, &w->projects->uses) {
		struct use *u = use_of(l);
		bool has_changed = false;

		for (size_t i = 0; i < u->spec->n_mounts; i++) {
			const char *source = u->spec->mounts[i]->source;

			if (is_watched(u, i) && sw_strmap_has(&w->mounts, source) &&
			    sw_strmap_get(&w->mounts, source) == NULL) {
				u->public.places[i].is_unchanged = false;
				has_changed = true;
			}
		}
		if (!w->is_early) /* or files that come and go would cause look after look */
			listen_for_writes(u);
		if (has_changed)
			u->on_change(u->arg);
	}
	if (w->projects->has_seen_write)
		rest_ms = 0;
	w->projects->is_looking = false;
	sw_timer_set(&w->projects->watch_timer, rest_ms < WATCH_MAX_MS ? rest_ms : WATCH_MAX_MS);
	sw_strmap_fini(&w->mounts, free_mount);
	free(w);
}

static void watch_on_timer(struct sw_timer *timer)
{
	struct projects *p = container_of(timer, struct projects, watch_timer);
	struct watch w = {p, .is_early = p->has_seen_write};

	p->has_seen_write = false;
	sw_list_each (l, &p->uses) {
		const struct use *u = use_of(l);

		for (size_t i = 0; !u->public.has_ended && i < u->spec->n_mounts; i++)
			if (is_watched(u, i) &&
			    !sw_strmap_has(&w.mounts, u->spec->mounts[i]->source))
				sw_strmap_set(&w.mounts, u->spec->mounts[i]->source,
					      msg_clone(&u->spec->mounts[i]->base));
	}
	p->is_watching = p->is_looking = w.mounts.n_entries > 0;
	if (p->is_watching)
		projects_queue_work(p, watch_in_thread, watch_on_done, sw_memdup(&w, sizeof w));
}

/* ---- steps ---- */

static void step_in_thread(void *arg)
{
	struct use *u = arg;
	struct sw_error err;

	for (size_t i = 0; u->error.code == 0 && i < u->spec->n_mounts; i++) {
		const Pb__Mount *m = u->spec->mounts[i];

		if (m->project == NULL)
			continue;
		if (!project_mount_is_valid(m)) {
			sw_fail(&u->error, SW_EINVAL, "%s is not a project's path", m->source);
		} else if (places_prepare(u->projects->places, &u->requests[i], &u->results[i],
					  &err) != 0) {
			sw_autofree char *name = project_mount_name(m);

			u->error = err.code == SW_EUNAVAIL && u->fetch_error.code != 0
					   ? u->fetch_error
					   : err;
			sw_wrap(&u->error, "can't mount %s", name);
		}
	}
}

static void use_on_step_done(void *arg)
{
	struct use *u = arg;
	struct project_place *old = u->public.places;

	free(u->requests);
	free_places(u, u->error.code == 0 ? old : u->results);
	u->public.places = u->error.code == 0 ? u->results : old;
	u->public.error = u->error;
	u->public.busy = false;
	if (!sw_list_is_linked(&u->link)) {
		use_free(u);
		return;
	}
	if (!u->projects->is_watching)
		sw_timer_set(&u->projects->watch_timer, WATCH_MIN_MS);
	u->projects->is_watching = true;
	listen_for_writes(u);
	u->on_change(u->arg);
}

static bool is_mounted_by_another(const struct use *u, const char *source)
{
	sw_list_each (l, &u->projects->uses) {
		const struct use *other = use_of(l);

		for (size_t i = 0;
		     other != u && !other->public.has_ended && i < other->spec->n_mounts; i++)
			if (sw_streq(other->spec->mounts[i]->source, source))
				return true;
	}
	return false;
}

static void queue_step(struct use *u)
{
	u->requests = sw_new_n(struct place_request, u->spec->n_mounts);
	u->results = sw_new_n(struct project_place, u->spec->n_mounts);
	u->error = (struct sw_error){0};
	for (size_t i = 0; i < u->spec->n_mounts; i++) {
		const Pb__Mount *m = u->spec->mounts[i];
		bool has_key = u->located != NULL && u->step != PROJECT_LOOK &&
			       i < u->located->n_keys &&
			       u->located->keys[i].len == PROJECT_KEY_SIZE;

		u->requests[i] = (struct place_request){
			m, u->step, has_key ? u->located->keys[i].data : NULL,
			u->public.has_run || is_mounted_by_another(u, m->source)};
	}
	projects_queue_work(u->projects, step_in_thread, use_on_step_done, u);
}

/* The step runs even after a failure, since the node may have the files in another way. */
static void use_on_fetched(void *arg, const Pb__ProjectLocateReply *located,
			   const struct sw_error *err)
{
	struct use *u = arg;

	if (err != NULL)
		u->fetch_error = *err;
	else
		u->located = msg_clone(&located->base);
	if (sw_list_is_linked(&u->link))
		queue_step(u);
	else
		use_free(u);
}

static void use_start(struct project_use *use, enum project_step step)
{
	struct use *u = container_of(use, struct use, public);
	sw_autostrv char **trees = add_trees(NULL, u->spec);

	use->busy = true;
	u->step = step;
	if (trees != NULL && step != PROJECT_LOOK && u->located == NULL)
		fetch_trees(u->projects, u->task_id, trees, FETCH_PATIENCE_MS, use_on_fetched, u);
	else
		queue_step(u);
}

static struct project_use *use_open(const struct project_ops *ops, uint64_t task_id,
				    const Pb__ContainerSpec *spec, void (*on_change)(void *arg),
				    void *arg)
{
	struct use *u = sw_new(struct use);

	*u = (struct use){.projects = container_of(ops, struct projects, ops),
			  .task_id = task_id,
			  .spec = msg_clone(&spec->base),
			  .on_change = on_change,
			  .arg = arg};
	sw_list_append(&u->projects->uses, &u->link);
	return &u->public;
}

static void use_close(struct project_use *use)
{
	struct use *u = container_of(use, struct use, public);

	sw_list_remove(&u->link);
	if (!use->busy)
		use_free(u);
}

void uses_init(struct projects *p)
{
	p->ops = (struct project_ops){use_open, use_start, use_close};
	sw_list_init(&p->uses);
	sw_timer_init(&p->watch_timer, p->env.loop, NULL, watch_on_timer);
	p->inotify_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (p->inotify_fd >= 0 && uv_poll_init(p->env.loop, &p->inotify_poll, p->inotify_fd) == 0)
		uv_poll_start(&p->inotify_poll, UV_READABLE, watch_on_write);
}
