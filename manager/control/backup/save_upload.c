/* Streams the releases and a snapshot of the state to an agent, and collects what it answers. */
#include "manager/control/backup/saved_cluster.h"

#include "base/portable.h"
#include "base/str.h"
#include "manager/control/backup/releases.h"
#include "manager/store/previews.h"
#include "manager/volumes/backup/origin.h"
#include "manager/volumes/requests.h"
#include "proto/backup/save_schedule.h"
#include "proto/backup/saved_parts.h"
#include "proto/data/volume_group.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

#include <endian.h>

enum { CHUNK_BYTES = 256 << 10, LACKS_MAX = 10, TEXT_MAX_BYTES = 500 };
#define SAVE_TIMEOUT_MS (48 * 3600 * 1000ULL)

struct save_upload {
	struct control *control;
	struct rpc_stream *stream;
	Pb__KeptSavePart **parts; /* those before `n_sent` have been freed */
	size_t n_parts, n_sent;
	struct store_snapshot *snapshot; /* follows the parts; NULL once it has been sent */
	Pb__KeptState *outcome;
	char *node;
	save_upload_done_fn *on_done;
	void *arg;
};

static void free_part(Pb__KeptSavePart *part)
{
	if (part->data.len > 0)
		sw_wipe(part->data.data, part->data.len);
	msg_free(&part->base);
}

/* ---- what is sent ---- */

static Pb__KeptSavePart *add_part(struct save_upload *u)
{
	Pb__KeptSavePart *part = msg_new(&pb__kept_save_part__descriptor);

	msg_add(&u->parts, &u->n_parts, part);
	return part;
}

static void add_message(struct save_upload *u, const ProtobufCMessage *m, bool has_length)
{
	sw_autofree uint8_t *packed = NULL;
	size_t size = msg_pack(m, &packed);
	uint32_t length = htole32((uint32_t)size);

	if (has_length)
		add_part(u)->data =
			(ProtobufCBinaryData){sizeof length, sw_memdup(&length, sizeof length)};
	for (size_t offset = 0; offset < size; offset += CHUNK_BYTES) {
		size_t n = size - offset < CHUNK_BYTES ? size - offset : CHUNK_BYTES;

		add_part(u)->data = (ProtobufCBinaryData){n, sw_memdup(packed + offset, n)};
	}
	sw_wipe(packed, size);
}

struct collector {
	struct save_upload *upload;
	struct sw_strmap listed; /* a set: the parts that the state needs, directly or not */
	Pb__KeptFile *state;
};

/* Lists the images and trees that are new. `file` needs those, and the others too if `needs_all`. */
static void add_uses(struct collector *c, const Pb__KeptRelease *uses, Pb__KeptFile *file,
		     bool needs_all)
{
	for (size_t i = 0; i < uses->n_images + uses->n_trees; i++) {
		const Pb__KeptImage *image = i < uses->n_images ? uses->images[i] : NULL;
		const char *tree = image == NULL ? uses->trees[i - uses->n_images] : NULL;
		sw_autofree char *name = image != NULL ? sw_asprintf(SAVED_IMAGE "%s", image->id)
						       : sw_asprintf(SAVED_TREE "%s", tree);
		bool is_new = sw_strmap_set(&c->listed, name, c) == NULL;

		/* A release that was saved before the tag moved does not need its image. */
		if (is_new || needs_all || (image != NULL && image->is_pulled))
			msg_add_str(&file->needs, &file->n_needs, name);
		if (is_new && image != NULL)
			add_part(c->upload)->image = msg_clone_of(Pb__KeptImage, image);
		else if (is_new)
			msg_set_str(&add_part(c->upload)->tree, tree);
	}
}

/* Without `release`, this only keeps the target from removing it. */
static void add_release(struct collector *c, const char *name, const Pb__KeptRelease *release)
{
	sw_autofree char *part = sw_asprintf(SAVED_RELEASE "%s", name);

	if (sw_strmap_set(&c->listed, part, c) != NULL)
		return;
	msg_add_str(&c->state->needs, &c->state->n_needs, part);
	if (release == NULL)
		return;
	Pb__KeptFile *file = msg_new(&pb__kept_file__descriptor);

	msg_set_str(&file->part, part);
	add_uses(c, release, file, /* needs_all */ true);
	add_part(c->upload)->file = file;
	add_message(c->upload, &release->base, /* has_length */ false);
}

static void add_current_releases(struct collector *c, const struct store *s)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_STACK, &it)) != NULL;) {
		const Pb__Stack *stack = (const Pb__Stack *)o;
		sw_autofree char *name = release_name_of(stack);

		if (*name == 0 || stack->removing || preview_of(s, stack->name) != NULL)
			continue;
		Pb__KeptRelease *release = release_make(s, stack, RELEASE_CURRENT);

		add_release(c, name, release);
		release_free(release);
	}
}

const Pb__ProjectPoint *saved_cluster_point_of_group(const Pb__VolumeGroup *g, const char *target)
{
	const Pb__GroupBackup *b = group_backup(g);
	bool has_point = b->joint != NULL && b->joint->point != NULL;

	if (!has_point || *b->joint->point->release == 0 || !sw_streq(b->target, target))
		return NULL;
	return b->joint->point;
}

/* A backup that is under way is not in the target's list yet, and so can't protect its release. */
static void protect_releases_of_backups(struct collector *c, const struct store *s,
					const char *target)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__ProjectPoint *point =
			saved_cluster_point_of_group((const Pb__VolumeGroup *)o, target);

		if (point != NULL)
			add_release(c, point->release, NULL);
	}
}

/* A service may be in no stack, or may have been updated since its stack's deploy. */
static void add_uses_of_services(struct collector *c, const struct store *s)
{
	sw_automsg Pb__KeptRelease *all = msg_new(&pb__kept_release__descriptor);
	sw_auto(release_uses) struct release_uses uses = {all};
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *service = (const Pb__Service *)o;

		if (!service->removing && !service->one_off &&
		    preview_of_service(s, service) == NULL)
			release_uses_add(&uses, s, service->spec->task);
	}
	add_uses(c, all, c->state, /* needs_all */ false);
}

static void add_state(struct save_upload *u, Pb__KeptFile *owned_file)
{
	const struct store *s = u->control->env.store;
	Pb__BackupHeader header = PB__BACKUP_HEADER__INIT;
	ProtobufCBinaryData packed;

	msg_set_str(&owned_file->part, SAVED_STATE);
	add_part(u)->file = owned_file;
	header.format = 1;
	header.cluster_id = store_cluster(s)->id;
	header.saved_ms = u->outcome->saved_ms;
	header.version = (char *)SW_VERSION;
	add_message(u, &header.base, /* has_length */ true);
	ctl_pack_bootstrap(u->control, store_cluster(s), &packed);
	uint32_t length = htole32((uint32_t)packed.len);

	add_part(u)->data = (ProtobufCBinaryData){sizeof length, sw_memdup(&length, sizeof length)};
	add_part(u)->data = packed;
	u->snapshot = store_snapshot_begin(u->control->env.store);
}

static void add_everything(struct save_upload *u, const Pb__BackupTarget *target,
			   const struct sw_strmap *earlier)
{
	const struct store *s = u->control->env.store;
	struct collector c = {u, .state = msg_new(&pb__kept_file__descriptor)};
	Pb__KeptSaveTerms *terms = msg_new(&pb__kept_save_terms__descriptor);

	terms->target = msg_clone_of(Pb__BackupTargetSpec, target->spec);
	terms->origin = origin_of_cluster(store_cluster(s));
	terms->saved_ms = u->outcome->saved_ms;
	/* In a damaged repository, an old state may be the last one that can be read. */
	terms->may_remove = *target->damage == 0;
	terms->is_daily = save_is_daily_due(target, terms->saved_ms);
	add_part(u)->terms = terms;
	add_current_releases(&c, s);
	for (size_t i = 0; i < earlier->n_entries; i++)
		add_release(&c, earlier->entries[i].key, earlier->entries[i].value);
	protect_releases_of_backups(&c, s, target->spec->name);
	add_uses_of_services(&c, s);
	add_state(u, c.state);
	sw_strmap_fini(&c.listed, NULL);
}

/* ---- the stream ---- */

/* Returns false at the end of the snapshot. */
static bool add_next_chunk(struct save_upload *u)
{
	sw_autofree uint8_t *chunk = sw_alloc(CHUNK_BYTES);
	size_t n = store_snapshot_read(u->snapshot, chunk, CHUNK_BYTES);

	if (n > 0)
		add_part(u)->data = (ProtobufCBinaryData){n, take_ptr(&chunk)};
	return n > 0;
}

static void upload_on_writable(struct rpc_stream *s, void *arg)
{
	struct save_upload *u = arg;

	if (u->snapshot == NULL)
		return;
	while (u->n_sent < u->n_parts || add_next_chunk(u)) {
		if (!rpc_stream_send(s, &u->parts[u->n_sent]->base))
			return;
		free_part(u->parts[u->n_sent++]);
	}
	store_snapshot_end(take_ptr(&u->snapshot));
	rpc_stream_half_close(s);
}

static void upload_on_event(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__KeptEvent *event = (const Pb__KeptEvent *)m;
	Pb__KeptState *outcome = ((struct save_upload *)arg)->outcome;

	(void)s;
	if (*event->lack != 0 && outcome->n_lacks < LACKS_MAX)
		msg_add(&outcome->lacks, &outcome->n_lacks,
			sw_shorten(event->lack, TEXT_MAX_BYTES));
	if (*event->snapshot != 0 && *outcome->snapshot == 0)
		outcome->snapshot = sw_strndup(event->snapshot, 8);
}

static void upload_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct save_upload *u = arg;
	struct control *c = u->control;

	(void)s;
	/* Once the state has a snapshot, only the removal of old ones can have been cut off. */
	if (*u->outcome->snapshot == 0)
		u->outcome->error = sw_asprintf("%s: %s", u->node, status->msg);
	u->on_done(u->arg, u->outcome);
	while (u->n_sent < u->n_parts)
		free_part(u->parts[u->n_sent++]);
	if (u->snapshot != NULL)
		store_snapshot_end(u->snapshot);
	msg_free(&u->outcome->base);
	free(u->parts);
	free(u->node);
	free(u);
	sw_refcount_release(&c->refcount);
}

int save_upload_start(struct control *c, const Pb__BackupTarget *target,
		      const struct sw_strmap *earlier, save_upload_done_fn *on_done, void *arg,
		      struct save_upload **ret, struct sw_error *err)
{
	static const struct rpc_method method = {RPC_Peer_KeptSave};
	static const struct rpc_stream_ops ops = {.on_message = upload_on_event,
						  .on_writable = upload_on_writable,
						  .on_end = upload_on_end};
	const Pb__Node *runner;

	if (volumes_find_runner(c->env.store, target->spec, &runner, err) != 0)
		return err->code;
	struct save_upload *u = sw_new(struct save_upload);

	*u = (struct save_upload){.control = c,
				  .outcome = msg_new(&pb__kept_state__descriptor),
				  .node = sw_strdup(runner->description->hostname),
				  .on_done = on_done,
				  .arg = arg};
	u->outcome->saved_ms = c->env.proposer.wall_ms(c->env.proposer.arg);
	add_everything(u, target, earlier);
	sw_refcount_acquire(&c->refcount);
	u->stream = rpc_call(ctl_get_or_open_channel(c, runner), &method, SAVE_TIMEOUT_MS, &ops, u);
	upload_on_writable(u->stream, u);
	*ret = u;
	return 0;
}

void save_upload_cancel(struct save_upload *upload)
{
	rpc_stream_cancel(upload->stream);
}
