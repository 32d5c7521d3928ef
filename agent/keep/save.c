/*
 * Serves Peer.KeptSave. It takes in all that the leader sends before it waits for anything, so that
 * the leader can let go of its snapshot.
 */
#include "agent/keep/internal.h"

#include "agent/volume/backup/restic_complaint.h"
#include "base/assert.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <sys/mman.h>

enum { ITEMS_MAX = 50000, SPOOL_MAX_BYTES = 1 << 30, EXPIRED_MIN = 16 };

struct item {
	Pb__KeptSavePart *part; /* an image, a tree or a file */
	int spool_fd;           /* borrowed; a file's content is there */
	size_t start, end;
};

struct save {
	struct keep_call *call;
	const Pb__KeptSaveTerms *terms;
	struct item *items;
	size_t n_items, capacity;
	int spool_fd; /* a memory file, because the content must not reach a disk */
	size_t n_spooled;
};

static void save_fini(struct save *save)
{
	for (size_t i = 0; i < save->n_items; i++)
		msg_free(&save->items[i].part->base);
	free(save->items);
	sw_close_fd(&save->spool_fd);
}

/* ---- receiving ---- */

static int spool(struct save *save, const ProtobufCBinaryData *data, struct sw_error *err)
{
	if (save->n_items == 0 || data->len > SPOOL_MAX_BYTES - save->n_spooled)
		return sw_fail(err, SW_ETOOBIG, "the cluster's state is too large");
	if (sw_write_all(save->spool_fd, data->data, data->len) != 0)
		return sw_fail_sys(err, errno, "can't hold the cluster's state in memory");
	sw_wipe(data->data, data->len);
	save->n_spooled += data->len;
	save->items[save->n_items - 1].end = save->n_spooled;
	return 0;
}

static int receive_items(struct save *save, struct sw_error *err)
{
	for (;;) {
		sw_automsg Pb__KeptSavePart *part = NULL;

		if (rpc_blocking_receive(worker_get_call(save->call->worker), &part, err) != 0)
			return err->code;
		if (part == NULL)
			return 0;
		if (part->data.len > 0) {
			if (spool(save, &part->data, err) != 0)
				return err->code;
			continue;
		}
		if (save->n_items == ITEMS_MAX)
			return sw_fail(err, SW_ETOOBIG, "the releases have more than %d parts",
				       ITEMS_MAX);
		sw_grow(save->items, save->capacity, save->n_items + 1);
		save->items[save->n_items++] = (struct item){take_ptr(&part), save->spool_fd,
							     save->n_spooled, save->n_spooled};
	}
}

static bool is_state(const struct item *item)
{
	return item->part->file != NULL && sw_streq(item->part->file->part, SAVED_STATE);
}

static int receive(struct save *save, struct sw_error *err)
{
	struct keep_call *call = save->call;

	if ((save->spool_fd = memfd_create("state", MFD_CLOEXEC)) < 0)
		return sw_fail_sys(err, errno, "can't hold the cluster's state in memory");
	if (rpc_blocking_receive(worker_get_call(call->worker), &call->request, err) != 0 ||
	    receive_items(save, err) != 0)
		return err->code;
	if (call->request != NULL)
		save->terms = ((const Pb__KeptSavePart *)call->request)->terms;
	if (save->terms == NULL || save->n_items == 0 || !is_state(&save->items[save->n_items - 1]))
		return sw_fail(err, SW_EINVAL, "the request lacks its terms or the state");
	call->target = save->terms->target;
	return 0;
}

/* ---- saving ---- */

static int export_file(void *arg, img_sink sink, void *sink_arg, struct sw_error *err)
{
	sw_autofree char *buffer = sw_alloc(PART_MAX_BYTES);
	const struct item *item = arg;
	int rc = 0;

	for (size_t offset = item->start; rc == 0 && offset < item->end; offset += PART_MAX_BYTES) {
		size_t n =
			item->end - offset < PART_MAX_BYTES ? item->end - offset : PART_MAX_BYTES;

		if (pread(item->spool_fd, buffer, n, (off_t)offset) != (ssize_t)n)
			rc = sw_fail_sys(err, errno, "can't read the cluster's state from memory");
		else
			rc = sink(sink_arg, buffer, n, err);
	}
	sw_wipe(buffer, PART_MAX_BYTES);
	return rc;
}

static int save_file(const struct save *save, struct item *item, struct sw_error *err)
{
	const Pb__KeptFile *file = item->part->file;
	sw_autofree char **needs = sw_new_n(char *, file->n_needs + 1);
	struct saved_part part = {
		.name = file->part, .origin = save->terms->origin, .needs = needs};

	if (is_state(item)) {
		part.order = saved_list_next_order(&save->call->list);
		part.saved_ms = save->terms->saved_ms;
	} else if (saved_list_find(&save->call->list, file->part) != NULL) {
		return 0;
	}
	for (size_t i = 0; i < file->n_needs; i++)
		needs[i] = file->needs[i];
	return keep_write_part(save->call, &part, export_file, item, err);
}

/* An image or a tree that can't be had must not keep the state out of the target. */
static int save_item(const struct save *save, struct item *item, struct sw_error *err)
{
	const Pb__KeptSavePart *part = item->part;
	const char *origin = save->terms->origin;
	sw_autofree char *what = NULL;

	if (part->file != NULL)
		return save_file(save, item, err);
	if (part->image != NULL && keep_save_image(save->call, origin, part->image, err) != 0)
		what = keep_describe_image(part->image);
	if (*part->tree != 0 && keep_save_tree(save->call, origin, part->tree, err) != 0)
		what = sw_asprintf("the sent files %.12s", part->tree);
	return what != NULL ? keep_report_lack(save->call, what, err) : 0;
}

/* A failure costs only room, and the next save tries again. */
static void remove_expired(const struct save *save)
{
	bool has_bulk;
	sw_autostrv char **expired =
		saved_list_expired(&save->call->list, save->terms->origin, &has_bulk);
	struct sw_error err;

	if (sw_strv_len(expired) < (save->terms->is_daily ? 1 : EXPIRED_MIN))
		return;
	if (keep_remove_parts(save->call, expired, has_bulk, &err) != 0 &&
	    !restic_could_not_delete(&err))
		sw_warn("can't remove old states and releases from a backup target", SW_ERR(&err));
}

int keep_serve_save(struct keep_call *call, struct sw_error *err)
{
	sw_auto(save) struct save save = {.call = call, .spool_fd = -1};
	Pb__KeptEvent done = PB__KEPT_EVENT__INIT;

	if (receive(&save, err) != 0 || keep_await_turn(call, err) != 0 ||
	    keep_list_parts(call, /* will_write */ true, err) != 0)
		return err->code;
	SW_ASSERT(save.terms != NULL);
	for (size_t i = 0; i < save.n_items; i++)
		if (save_item(&save, &save.items[i], err) != 0)
			return err->code;
	done.snapshot = saved_list_find(&call->list, SAVED_STATE)->snapshot;
	if (keep_send(call, &done, err) != 0)
		return err->code;
	if (save.terms->may_remove)
		remove_expired(&save);
	return rpc_blocking_flush(worker_get_call(call->worker), err);
}
