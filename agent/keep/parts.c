/* Has restic list, write, read and remove parts. Their content never touches this node's disk. */
#include "agent/keep/internal.h"

#include "agent/volume/backup/known_ranks.h"
#include "agent/volume/backup/repository.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/outside.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>

enum { STALL_MAX_MS = 15 * 60 * 1000, MESSAGE_MAX_BYTES = 32 << 20 };

/* The caller frees the result. */
static char *work_dir_of(const struct keep_call *call)
{
	return sw_asprintf("%s/restic", call->env->images->state_dir);
}

/* `r` has the members that concern input and output. */
static struct restic complete(const struct keep_call *call, struct restic r, const char *work_dir)
{
	r.worker = call->worker;
	r.target = call->target;
	r.run_dir = call->env->images->run_dir;
	r.work_dir = work_dir;
	/* An exchange uses up its socket, so its caller begins again, after await_retry. */
	r.patience_ms = r.exchange == NULL ? SW_OUTAGE_PATIENCE_MS : 0;
	return r;
}

static int run(const struct keep_call *call, struct restic r, char *const *args,
	       uint64_t timeout_ms, char **ret_output, struct sw_error *err)
{
	sw_autofree char *work_dir = work_dir_of(call);

	r = complete(call, r, work_dir);
	return repository_run(&r, args, timeout_ms, ret_output, err);
}

static bool await_retry(const struct keep_call *call, struct sw_retry *retry, struct sw_error *err)
{
	const struct restic r = {.worker = call->worker, .patience_ms = SW_OUTAGE_PATIENCE_MS};

	return repository_await_retry(&r, retry, err);
}

/* ---- listing ---- */

static void add_snapshot(struct saved_list *list, const json_t *snapshot)
{
	const json_t *tags = json_object_get(snapshot, "tags");
	size_t n_tags = json_array_size(tags);
	sw_autofree char **texts = sw_new_n(char *, n_tags + 1);

	for (size_t i = 0; i < n_tags; i++)
		texts[i] = (char *)(json_string_value(json_array_get(tags, i)) ?: "");
	saved_list_add(list, json_string_value(json_object_get(snapshot, "id")) ?: "",
		       json_string_value(json_object_get(snapshot, "hostname")) ?: "", texts);
}

/* The array is parsed one snapshot at a time, because years of backups would not fit in memory. */
static bool parse_list(FILE *file, struct saved_list *list)
{
	int next = fgetc(file);

	if (next != '[')
		return next == 'n'; /* some releases of restic print "null" for no snapshots */
	if ((next = fgetc(file)) == ']')
		return true;
	ungetc(next, file);
	do {
		sw_autojson json_t *snapshot = json_loadf(file, JSON_DISABLE_EOF_CHECK, NULL);

		if (snapshot == NULL)
			return false;
		add_snapshot(list, snapshot);
	} while ((next = fgetc(file)) == ',');
	return next == ']';
}

static int read_list(struct keep_call *call, bool includes_data, struct sw_error *err)
{
	char *const args[] = {"snapshots", "--json", "--no-lock",
			      includes_data ? NULL : "--tag=kept", NULL};
	sw_autoclose int fd = memfd_create("snapshots", MFD_CLOEXEC);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't list the snapshots");
	if (run(call, (struct restic){.output_fd = fd}, args, WORK_TIMEOUT_MS, NULL, err) != 0)
		return err->code;
	sw_autofree char *path = sw_asprintf("/proc/thread-self/fd/%d", fd);
	FILE *file = fopen(path, "re");

	if (file == NULL)
		return sw_fail_sys(err, errno, "can't list the snapshots");
	bool is_whole = parse_list(file, &call->list);

	fclose(file);
	return is_whole ? 0 : sw_fail(err, SW_ECORRUPT, "restic's list of snapshots is not JSON");
}

int keep_list_parts(struct keep_call *call, bool will_write, struct sw_error *err)
{
	static char *const greet[] = {"cat", "--no-lock", "config", NULL};
	sw_autofree char *work_dir = work_dir_of(call);
	const struct restic r = complete(call, (struct restic){0}, work_dir);

	if (call->target == NULL)
		return sw_fail(err, SW_EINVAL, "the request names no target");
	/* The list may take long, so a quick command shows first whether the target answers. */
	int rc = will_write ? repository_unlock(&r, err)
			    : repository_run(&r, greet, RESTIC_CONTACT_MS, NULL, err);

	return rc ?: read_list(call, /* includes_data */ will_write, err);
}

/* ---- a part's content passes through a socket ---- */

struct transfer {
	struct worker *worker;
	int our_fd, restic_fd;
	keep_source_fn *source; /* for writing */
	img_sink sink;          /* for reading */
	void *arg;
	bool has_fed_sink;
};

static void transfer_fini(struct transfer *t)
{
	sw_close_fd(&t->our_fd);
	sw_close_fd(&t->restic_fd);
}

static int transfer_open(struct transfer *t, struct sw_error *err)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)
		return sw_fail_sys(err, errno, "can't start restic");
	t->our_fd = fds[0];
	t->restic_fd = fds[1];
	return 0;
}

static int send_to_restic(void *arg, const void *p, size_t n, struct sw_error *err)
{
	const struct transfer *t = arg;

	for (size_t n_sent = 0; n_sent < n;) {
		if (worker_wait(t->worker, t->our_fd, POLLOUT, STALL_MAX_MS, err) != 0)
			return err->code;
		ssize_t n_new = send(t->our_fd, (const char *)p + n_sent, n - n_sent,
				     MSG_DONTWAIT | MSG_NOSIGNAL);

		if (n_new < 0 && errno != EAGAIN && errno != EINTR)
			return sw_fail_sys(err, errno, "can't write to restic");
		n_sent += n_new > 0 ? (size_t)n_new : 0;
	}
	return 0;
}

static int feed_restic(const struct restic *r, struct sw_error *err)
{
	struct transfer *t = r->arg;

	sw_close_fd(&t->restic_fd);
	if (t->source(t->arg, send_to_restic, t, err) != 0)
		return err->code;
	if (shutdown(t->our_fd, SHUT_WR) != 0)
		return sw_fail_sys(err, errno, "can't write to restic");
	return 0;
}

static int drain_restic(const struct restic *r, struct sw_error *err)
{
	sw_autofree char *buffer = sw_alloc(PART_MAX_BYTES);
	struct transfer *t = r->arg;

	sw_close_fd(&t->restic_fd);
	for (;;) {
		if (worker_wait(t->worker, t->our_fd, POLLIN, STALL_MAX_MS, err) != 0)
			return err->code;
		ssize_t n = recv(t->our_fd, buffer, PART_MAX_BYTES, MSG_DONTWAIT);

		if (n == 0)
			return 0;
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return sw_fail_sys(err, errno, "can't read from restic");
		t->has_fed_sink |= n > 0;
		if (n > 0 && t->sink(t->arg, buffer, (size_t)n, err) != 0)
			return err->code;
	}
}

/* ---- writing ---- */

static void add_option(char ***args, const char *name, const char *value)
{
	sw_autofree char *option = sw_asprintf("--%s=%s", name, value);

	*args = sw_strv_add(*args, option);
}

static int try_to_write_part(struct keep_call *call, const struct saved_part *part,
			     keep_source_fn *source, void *arg, struct sw_error *err)
{
	sw_auto(transfer) struct transfer t = {call->worker, -1, -1, .source = source, .arg = arg};
	sw_autostrv char **tags = saved_part_list_tags(part);
	sw_autostrv char **args =
		sw_strv_split("backup --quiet --json --force --stdin --stdin-filename=part", ' ');
	sw_autofree char *output = NULL;

	add_option(&args, "host", part->origin);
	for (char **tag = tags; *tag != NULL; tag++)
		add_option(&args, "tag", *tag);
	if (transfer_open(&t, err) != 0)
		return err->code;
	/*
	 * This byte stays unread. If the agent dies, the kernel therefore resets the connection. restic
	 * would take a plain close for the end of the content, and save a part that is cut short.
	 */
	if (send(t.restic_fd, "", 1, MSG_NOSIGNAL) != 1)
		return sw_fail_sys(err, errno, "can't start restic");
	const struct restic r = {.input_fd = t.restic_fd, .exchange = feed_restic, .arg = &t};

	if (run(call, r, args, WORK_TIMEOUT_MS, &output, err) != 0)
		return err->code;
	const char *field = strstr(output, "\"snapshot_id\":\"");

	if (field == NULL)
		return sw_fail(err, SW_ECORRUPT, "restic did not name the new snapshot");
	const char *digits = field + strlen("\"snapshot_id\":\"");
	sw_autofree char *id = sw_strndup(digits, strcspn(digits, "\""));

	saved_list_add(&call->list, id, part->origin, tags);
	known_ranks_note_snapshot(call->target, id, 0);
	return 0;
}

int keep_write_part(struct keep_call *call, const struct saved_part *part, keep_source_fn *source,
		    void *arg, struct sw_error *err)
{
	struct sw_retry retry = {0};

	while (try_to_write_part(call, part, source, arg, err) != 0)
		if (!await_retry(call, &retry, err))
			return err->code;
	return 0;
}

int keep_remove_parts(struct keep_call *call, char *const *snapshots, bool frees_room,
		      struct sw_error *err)
{
	sw_autofree char *work_dir = work_dir_of(call);
	const struct restic r = complete(call, (struct restic){0}, work_dir);

	if (repository_forget(&r, snapshots, err) != 0)
		return err->code;
	return frees_room ? repository_prune(&r, /* may_repack */ true, err) : 0;
}

/* ---- reading ---- */

static int try_to_read_part(struct keep_call *call, const struct saved_part *part,
			    struct transfer *t, struct sw_error *err)
{
	transfer_fini(t); /* an earlier attempt has left its socket */
	if (transfer_open(t, err) != 0)
		return err->code;
	char *const args[] = {"dump", "--quiet", "--no-lock", "--", part->snapshot, "/part", NULL};
	const struct restic r = {.output_fd = t->restic_fd, .exchange = drain_restic, .arg = t};

	return run(call, r, args, WORK_TIMEOUT_MS, NULL, err);
}

int keep_read_part(struct keep_call *call, const struct saved_part *part, img_sink sink, void *arg,
		   struct sw_error *err)
{
	sw_auto(transfer) struct transfer t = {call->worker, -1, -1, .sink = sink, .arg = arg};
	struct sw_retry retry = {0};

	if (part == NULL)
		return sw_fail(err, SW_ENOTFOUND, "the target does not have it");
	/* A sink can't take back what it has been given. */
	while (try_to_read_part(call, part, &t, err) != 0)
		if (t.has_fed_sink || !await_retry(call, &retry, err))
			return err->code;
	return 0;
}

static int add_to_buffer(void *arg, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(arg, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "its snapshot is too large");
}

int keep_read_message(struct keep_call *call, const struct saved_part *part,
		      const ProtobufCMessageDescriptor *type, void *ret, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf content = SW_BUF_INIT(MESSAGE_MAX_BYTES);

	if (keep_read_part(call, part, add_to_buffer, &content, err) != 0)
		return err->code;
	*(void **)ret = msg_unpack(type, sw_buf_str(&content), content.len);
	if (*(void **)ret == NULL)
		return sw_fail(err, SW_ECORRUPT, "snapshot %.8s is damaged", part->snapshot);
	return 0;
}
