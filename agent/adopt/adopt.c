#include "agent/adopt/adopt.h"

#include "agent/adopt/ask_port.h"
#include "agent/adopt/engine.h"
#include "agent/adopt/handover.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "proto/msg.h"
#include "runtime/image/archive.h"

#include <errno.h>
#include <fcntl.h>

enum {
	FILE_MAX_BYTES = 3 << 20,
	MEASURE_MS = 2000,
	RELEASE_TIMEOUT_MS = 60000, /* for the containers of removed tasks to let go of a volume */
	RELEASE_POLL_MS = 20,
};

struct adopt_call {
	struct call call;
	const struct adopt_env *env;
	struct engine engine;
	struct sw_job job;
	Pb__AdoptRequest *request;
	Pb__NodeAdoptReply *reply;
};

static int read_file(const char *path, Pb__NodeAdoptReply *reply, struct sw_error *err)
{
	sw_autoclose int root_fd = open("/", O_PATH | O_CLOEXEC);
	sw_autoclose int fd = sw_open_regular_file(root_fd, path, SW_FOLLOW_ALL_SYMLINKS);
	sw_autofree char *opened = NULL;
	char *content;

	if (fd < 0)
		return errno == ENOENT ? 0 : sw_fail_sys(err, errno, "can't read %s", path);
	opened = sw_asprintf("/proc/self/fd/%d", fd);
	if (sw_read_file(opened, FILE_MAX_BYTES, &content, &reply->content.len, err) != 0)
		return sw_wrap(err, "can't read %s", path);
	reply->content.data = (uint8_t *)content;
	reply->found = true;
	return 0;
}

static void measure(const struct adopt_call *a)
{
	int fd = open(a->request->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct sw_tree_usage usage = {0};

	a->reply->found = fd >= 0;
	sw_measure_tree(fd, sw_mono_ms() + MEASURE_MS, &usage);
	a->reply->n_bytes = usage.n_bytes;
	a->reply->is_other_mount =
		handover_must_copy(a->request->path, vol_store_dir(a->env->calls->volumes));
}

static int load_image(const struct adopt_call *a, struct sw_error *err)
{
	const struct images_env *images = a->env->images;
	sw_automsg Pb__ImageSummary *image = images_get_summary(images->store, a->request->name);
	sw_autostrv char **ids = NULL;
	sw_autoclose int fd = -1;

	if (image == NULL) {
		if ((fd = open(images->state_dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) < 0)
			return sw_fail_sys(err, errno, "can't store an image in %s",
					   images->state_dir);
		if (engine_save_image(&a->engine, a->request->name, fd, err) != 0)
			return err->code;
		lseek(fd, 0, SEEK_SET);
		if (img_load(images->store, fd, &ids, NULL, err) != 0)
			return err->code;
	}
	if (ids != NULL)
		image = images_get_summary(images->store, ids[0]);
	if (image == NULL)
		return sw_fail(err, SW_ENOTFOUND, "Docker's archive of %.19s has no image",
			       a->request->name);
	msg_set_str(&a->reply->image_id, image->id);
	msg_set_str(&a->reply->image_digest, image->digest);
	return 0;
}

static int await_release(struct vol_store *volumes, const char *name, struct sw_error *err)
{
	for (uint64_t deadline_ms = sw_mono_ms() + RELEASE_TIMEOUT_MS;;
	     usleep(RELEASE_POLL_MS * 1000)) {
		sw_autostrv char **users = vol_list_containers(volumes, name);

		if (users == NULL)
			return 0;
		if (sw_mono_ms() >= deadline_ms)
			return sw_fail(err, SW_EPRECOND, "volume %s is used by task %s", name,
				       users[0]);
	}
}

static int move_volume(const struct adopt_call *a, struct sw_error *err)
{
	struct vol_store *volumes = a->env->calls->volumes;
	const char *name = a->request->name, *theirs = a->request->path;
	sw_autofree char *ours = vol_path(volumes, name, "_data");
	int rc;

	if (!vol_name_is_valid(name) || *theirs != '/' || !sw_ends_with(theirs, "/_data"))
		return sw_fail(err, SW_EINVAL,
			       "expected a volume's name and the path of a _data directory");
	if (a->request->action == PB__ADOPT_ACTION__ADOPT_TAKE_VOLUME) {
		rc = handover_move(theirs, ours, err);
		a->reply->found = sw_path_exists(ours);
		return rc;
	}
	rc = await_release(volumes, name, err) ?: handover_move(ours, theirs, err);
	a->reply->found = sw_path_exists(theirs);
	if (rc == 0 && a->reply->found && vol_exists(volumes, name) && sw_path_is_absent(ours))
		rc = vol_remove(volumes, name, err);
	return rc;
}

static int read_firewall(Pb__NodeAdoptReply *reply, struct sw_error *err)
{
	char *chain;
	int rc = net_find_docker_filter(&chain, err);

	if (chain != NULL)
		reply->content = (ProtobufCBinaryData){strlen(chain), (uint8_t *)chain};
	return rc;
}

static int act(const struct adopt_call *a, struct sw_error *err)
{
	const Pb__AdoptRequest *r = a->request;

	switch (r->action) {
	case PB__ADOPT_ACTION__ADOPT_CALL_DOCKER:
		a->reply->found = engine_exists(a->engine.socket, a->env->images->run_dir);
		return a->reply->found
			       ? engine_call_all(&a->engine, r->calls, r->n_calls, a->reply, err)
			       : 0;
	case PB__ADOPT_ACTION__ADOPT_READ_FILE:
		return read_file(r->path, a->reply, err);
	case PB__ADOPT_ACTION__ADOPT_MEASURE:
		measure(a);
		return 0;
	case PB__ADOPT_ACTION__ADOPT_LOAD_IMAGE:
		return load_image(a, err);
	case PB__ADOPT_ACTION__ADOPT_TAKE_VOLUME:
	case PB__ADOPT_ACTION__ADOPT_RETURN_VOLUME:
		return move_volume(a, err);
	case PB__ADOPT_ACTION__ADOPT_ASK_PORTS:
		ask_ports(r->calls, r->n_calls, a->reply);
		return 0;
	case PB__ADOPT_ACTION__ADOPT_READ_FIREWALL:
		return read_firewall(a->reply, err);
	default:
		return sw_fail(err, SW_EUNSUPP, "this release does not know action %d",
			       (int)r->action);
	}
}

static void act_in_thread(struct sw_job *job)
{
	struct adopt_call *a = container_of(job, struct adopt_call, job);
	struct sw_error err;

	if (a->engine.socket == NULL || act(a, &err) == 0)
		return;
	msg_free(&a->reply->base);
	a->reply = msg_new(&pb__node_adopt_reply__descriptor);
	msg_set_str(&a->reply->error, err.msg);
}

static void finish(void *arg)
{
	struct adopt_call *a = arg;

	if (a->call.stream != NULL)
		call_reply(&a->call, &a->reply->base);
	msg_free(&a->request->base);
	msg_free(&a->reply->base);
	call_close(&a->call);
}

/* The managers place tasks by what the node reports, so they must hear of images and data at once. */
static void adopt_on_acted(struct sw_job *job)
{
	struct adopt_call *a = container_of(job, struct adopt_call, job);
	const struct call_env *calls = a->env->calls;
	bool has_moved_data = a->request->action == PB__ADOPT_ACTION__ADOPT_TAKE_VOLUME ||
			      a->request->action == PB__ADOPT_ACTION__ADOPT_RETURN_VOLUME;

	if (has_moved_data && calls->duties != NULL)
		calls->on_volumes_changed(calls->duties);
	if (*a->reply->image_id != 0)
		peers_report_images(a->env->images->peers, finish, a);
	else
		finish(a);
}

static void adopt_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct adopt_call *)arg)->call.stream = NULL;
}

void adopt_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = adopt_on_stream_end};
	static struct call_kind kind = {"calls about Docker", 16};
	const struct adopt_env *env = arg;
	struct adopt_call *a = call_new(env->calls, s, &ops, &kind, sizeof *a);

	if (a == NULL)
		return;
	a->env = env;
	a->request = msg_clone(m);
	a->reply = msg_new(&pb__node_adopt_reply__descriptor);
	a->engine = (struct engine){env->engine_socket, a->request->timeout_ms};
	sw_job_start_on_own_thread(&a->job, env->calls->loop, &a->call.refcount, act_in_thread,
				   adopt_on_acted);
}
