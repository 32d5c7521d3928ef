#include "manager/data/undo_log.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/migrations.h"
#include "manager/data/release_spec.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <sys/param.h>

#define DAY_MS (24 * 3600 * INT64_C(1000))

static const Pb__DataChange *next_entry(const struct store *s, struct store_iter *it)
{
	return (const Pb__DataChange *)store_next(s, PB__KIND__KIND_DATA_CHANGE, it);
}

/* Two transactions that give out the same number create the same object, so only one is applied. */
static uint64_t id_of(const char *project, uint64_t number)
{
	sw_autofree char *text = sw_asprintf("d%" PRIu64 " %s", number, project);

	return sw_hash_str(text) ?: 1;
}

static const Pb__DataChange *get_entry(const struct store_tx *tx, const char *project,
				       uint64_t number)
{
	return store_tx_get(tx, PB__KIND__KIND_DATA_CHANGE, id_of(project, number));
}

static uint64_t find_last_number(const struct store *s, const char *project)
{
	struct store_iter it = {0};
	uint64_t last = 0;

	for (const Pb__DataChange *e; (e = store_next_data_change(s, project, &it)) != NULL;)
		if (e->number > last)
			last = e->number;
	return last;
}

/* ---- writing ---- */

static void add_file_id(Pb__DataChange *e, const struct store_object *file)
{
	if (file == NULL)
		return;
	e->file_ids = sw_realloc(e->file_ids, (e->n_file_ids + 1) * sizeof *e->file_ids);
	e->file_ids[e->n_file_ids++] = file->id;
}

/* A database's password is in its data too, and may have been rotated since the deploy. */
static void note_files(const struct store *s, const Pb__StackSpec *spec, Pb__DataChange *e)
{
	for (size_t i = 0; i < spec->n_secrets; i++)
		add_file_id(e,
			    store_find_by_name(s, PB__KIND__KIND_SECRET, spec->secrets[i]->name));
	for (size_t i = 0; i < spec->n_configs; i++)
		add_file_id(e,
			    store_find_by_name(s, PB__KIND__KIND_CONFIG, spec->configs[i]->name));
}

static bool is_noted(const Pb__DataChange *e, uint64_t secret_id)
{
	for (size_t i = 0; i < e->n_outside_secrets; i++)
		if (e->outside_secrets[i]->id == secret_id)
			return true;
	return false;
}

static void note_outside_secrets(const struct store *s, const Pb__Service *service,
				 Pb__DataChange *e)
{
	const Pb__ContainerSpec *c = service->spec->task->container;

	for (size_t i = 0; i < c->n_secrets && e->n_outside_secrets < UNDO_LOG_PIECES_MAX; i++) {
		const Pb__Secret *secret = (const Pb__Secret *)store_get(s, PB__KIND__KIND_SECRET,
									 c->secrets[i]->object_id);

		if (secret == NULL || secret->stack_id == service->stack_id ||
		    is_noted(e, secret->id))
			continue;
		Pb__OutsideSecret *noted = msg_new(&pb__outside_secret__descriptor);

		msg_set_str(&noted->name, c->secrets[i]->name);
		noted->id = secret->id;
		msg_add(&e->outside_secrets, &e->n_outside_secrets, noted);
	}
}

static void note_departure(const Pb__ServiceSpec *running, Pb__DataChange *e)
{
	e->departed = sw_realloc(e->departed, (e->n_departed + 1) * sizeof *e->departed);
	ProtobufCBinaryData *packed = &e->departed[e->n_departed++];

	packed->len = msg_pack(&running->base, &packed->data);
}

static void note_services(const struct store *s, const Pb__StackGeneration *g, Pb__DataChange *e)
{
	struct store_tx *before = store_tx_new(s, 0);
	struct store_iter it = {0};

	for (size_t i = 0; i < g->spec->n_services; i++) {
		const Pb__ServiceSpec *running =
			release_find_departure(before, g->stack_id, g->spec->services[i]);

		if (running != NULL)
			note_departure(running, e);
	}
	store_tx_free(before);
	for (const Pb__Service *service;
	     (service = store_next_stack_service(s, g->stack_id, &it)) != NULL;)
		note_outside_secrets(s, service, e);
}

/* The store still has what ran before the transaction. */
static void note_what_ran(const struct store *s, Pb__DataChange *e)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, e->project);
	struct store_iter it = {0};

	if (stack == NULL || stack->removing)
		return;
	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(s, stack->id, &it)) != NULL;) {
		if (g->generation != stack->generation)
			continue;
		e->generation_id = g->id;
		e->generation = g->generation;
		note_files(s, g->spec, e);
		note_services(s, g, e);
	}
	e->migrated = migrations_list(s, stack);
	if (stack->digest.len > 0)
		e->release = sw_hex(stack->digest.data, stack->digest.len,
				    sw_alloc(2 * stack->digest.len + 1));
}

static Pb__DataChange *create_entry(struct store_tx *tx, const struct undo_log_change *change,
				    uint64_t number)
{
	Pb__DataChange *e = msg_new(&pb__data_change__descriptor);

	e->id = id_of(change->project, number);
	e->number = number;
	e->kind = change->kind;
	e->operation_id = change->operation_id;
	e->undoes = change->undoes;
	msg_set_str(&e->project, change->project);
	msg_set_str(&e->actor, change->actor);
	msg_set_str(&e->copy_of, change->copy_of ?: "");
	note_what_ran(store_tx_get_store(tx), e);
	const Pb__DataChange *oldest =
		number > UNDO_LOG_ENTRIES_MAX
			? get_entry(tx, change->project, number - UNDO_LOG_ENTRIES_MAX)
			: NULL;

	if (oldest != NULL)
		store_tx_remove(tx, PB__KIND__KIND_DATA_CHANGE, oldest->id);
	return store_tx_create(tx, PB__KIND__KIND_DATA_CHANGE, e);
}

/* A deploy's carries and its backup are one event to a user, and are undone together. */
static bool is_of_deploy(Pb__DataChangeKind kind)
{
	return kind == PB__DATA_CHANGE_KIND__CHANGE_DEPLOY ||
	       kind == PB__DATA_CHANGE_KIND__CHANGE_CARRY;
}

static bool is_same_change(const Pb__DataChange *e, const struct undo_log_change *change)
{
	if (is_of_deploy(e->kind) && is_of_deploy(change->kind))
		return true;
	return e->kind == change->kind && e->operation_id == change->operation_id;
}

/* An operation that brings a release gets its entry with that deploy, and its pieces later. */
static const Pb__DataChange *find_entry_of(const struct store_tx *tx,
					   const struct undo_log_change *change, uint64_t *ret_next)
{
	uint64_t last_stored = find_last_number(store_tx_get_store(tx), change->project);
	const Pb__DataChange *found = NULL;

	for (uint64_t n = last_stored; change->operation_id != 0 && n > 0; n--) {
		const Pb__DataChange *e = get_entry(tx, change->project, n);

		if (e == NULL)
			break;
		if (is_same_change(e, change))
			return e;
	}
	/* These are the entries that the transaction has created. */
	*ret_next = last_stored + 1;
	for (const Pb__DataChange *e; (e = get_entry(tx, change->project, *ret_next)) != NULL;
	     ++*ret_next)
		if (is_same_change(e, change))
			found = e;
	return found;
}

Pb__DataChange *undo_log_need_entry(struct store_tx *tx, const struct undo_log_change *change)
{
	SW_ASSERT(change->kind != PB__DATA_CHANGE_KIND__CHANGE_NONE);
	uint64_t next = 0;
	const Pb__DataChange *found = find_entry_of(tx, change, &next);

	if (found == NULL)
		return create_entry(tx, change, next);
	Pb__DataChange *e = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE, found->id);

	if (change->kind == PB__DATA_CHANGE_KIND__CHANGE_DEPLOY)
		e->kind = change->kind;
	return e;
}

const Pb__StackGeneration *undo_log_find_replaced_release(const struct store_tx *tx,
							  const struct undo_log_change *change)
{
	uint64_t next;
	const Pb__DataChange *e =
		change->operation_id != 0 ? find_entry_of(tx, change, &next) : NULL;

	if (e == NULL || e->new_generation_id == 0)
		return NULL;
	return store_tx_get(tx, PB__KIND__KIND_STACK_GENERATION, e->generation_id);
}

void undo_log_add(struct store_tx *tx, const struct undo_log_change *change,
		  const Pb__ReplacedData *piece)
{
	Pb__DataChange *e = undo_log_need_entry(tx, change);

	if (e->n_pieces < UNDO_LOG_PIECES_MAX)
		msg_add(&e->pieces, &e->n_pieces, msg_clone(&piece->base));
	else
		e->lacks_pieces = true;
}

int64_t undo_log_find_copying_ms(const struct store_tx *tx, const struct undo_log_change *change,
				 const Pb__GroupMember *m)
{
	const struct store *s = store_tx_get_store(tx);

	if (sw_is_empty(change->copy_of))
		return 0;
	for (const Pb__DataChange *e = undo_log_find(s, change->project, 0); e != NULL;
	     e = e->number > 1 ? undo_log_find(s, change->project, e->number - 1) : NULL)
		for (size_t i = 0; i < e->n_pieces; i++) {
			/* Data that was removed and made anew has another lineage. */
			bool is_copy = sw_streq(e->copy_of, change->copy_of) &&
				       e->pieces[i]->lineage == m->lineage;

			if (sw_streq(e->pieces[i]->name, m->name))
				return is_copy ? e->created_ms : 0;
		}
	return 0;
}

static bool awaits_kept_name(const Pb__ReplacedData *piece, uint64_t node_id,
			     const Pb__GroupMember *m)
{
	return *piece->kept == 0 && piece->node_id == node_id && piece->epoch == m->epoch &&
	       sw_streq(piece->name, m->name);
}

void undo_log_note_kept(struct store_tx *tx, uint64_t node_id, const Pb__GroupMember *m,
			const char *kept)
{
	const Pb__DataChange *latest = NULL;
	struct store_iter it = {0};
	size_t index = 0;

	/* A volume that is deleted and made anew goes through the same epochs again. */
	for (const Pb__DataChange *e; (e = next_entry(store_tx_get_store(tx), &it)) != NULL;)
		for (size_t i = 0; i < e->n_pieces; i++) {
			bool is_later = latest == NULL || e->created_ms > latest->created_ms;

			if (is_later && awaits_kept_name(e->pieces[i], node_id, m)) {
				latest = e;
				index = i;
			}
		}
	if (latest == NULL || store_tx_get(tx, PB__KIND__KIND_DATA_CHANGE, latest->id) == NULL)
		return;
	Pb__DataChange *edited = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE, latest->id);

	/* The live copy is put aside before any mirror. */
	if (*edited->pieces[index]->kept == 0)
		msg_set_str(&edited->pieces[index]->kept, kept);
}

static void set_stackless_ms(struct store_tx *tx, const Pb__DataChange *e, int64_t ms)
{
	Pb__DataChange *edited = store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE, e->id);

	edited->stackless_ms = ms;
}

void undo_log_expire(struct store_tx *tx)
{
	const struct store *s = store_tx_get_store(tx);
	int64_t now_ms = store_tx_now(tx);
	struct store_iter it = {0};

	for (const Pb__DataChange *e; (e = next_entry(s, &it)) != NULL;) {
		bool has_stack = store_find_by_name(s, PB__KIND__KIND_STACK, e->project) != NULL;

		if (store_tx_changes_object(tx, PB__KIND__KIND_DATA_CHANGE, e->id))
			continue;
		if (has_stack != (e->stackless_ms == 0))
			set_stackless_ms(tx, e, has_stack ? 0 : now_ms);
		else if (!has_stack && now_ms - e->stackless_ms > UNDO_LOG_STACKLESS_DAYS * DAY_MS)
			store_tx_remove(tx, PB__KIND__KIND_DATA_CHANGE, e->id);
	}
}

/* ---- reading ---- */

const Pb__DataChange *undo_log_find(const struct store *s, const char *project, uint64_t number)
{
	uint64_t id = id_of(project, number ?: find_last_number(s, project));

	return (const Pb__DataChange *)store_get(s, PB__KIND__KIND_DATA_CHANGE, id);
}

bool undo_log_follows_failure(const struct store_tx *tx, const Pb__DataChange *e)
{
	const Pb__StackGeneration *g =
		store_tx_get(tx, PB__KIND__KIND_STACK_GENERATION, e->generation_id);

	return g != NULL && g->failed;
}

const Pb__DataChange *undo_log_find_first_bad(const struct store_tx *tx, const Pb__DataChange *e)
{
	const Pb__DataChange *earliest = e;

	for (uint64_t n = e->number - 1; n > 0 && undo_log_follows_failure(tx, earliest); n--) {
		const Pb__DataChange *other = get_entry(tx, e->project, n);

		if (other == NULL)
			break;
		if (other->n_backups > 0 && other->new_generation_id == earliest->generation_id)
			earliest = other;
	}
	return earliest != e && !undo_log_follows_failure(tx, earliest) ? earliest : NULL;
}

const Pb__DataChange *undo_log_find_fresh_undo(const struct store *s, const Pb__DataChange *e)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, e->project);
	const Pb__DataChange *last = stack != NULL ? undo_log_find_last_of_release(s, stack)
						   : undo_log_find(s, e->project, 0);

	return last != NULL && last->undoes == e->number ? last : NULL;
}

const Pb__DataChange *undo_log_find_new(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_DATA_CHANGE, &it, &c);)
		if (c.old == NULL)
			return (const Pb__DataChange *)c.new;
	return NULL;
}

const Pb__DataChange *undo_log_find_maker(const struct store *s, const Pb__VolumeCopy *kept)
{
	const Pb__DataChange *latest = NULL;
	struct store_iter it = {0};

	for (const Pb__DataChange *e; (e = next_entry(s, &it)) != NULL;) {
		/* The name can recur, once that entry's data has been put back or deleted. */
		bool is_outdated = e->updated_ms < kept->created_ms ||
				   (latest != NULL && e->created_ms < latest->created_ms);

		for (size_t i = 0; !is_outdated && i < e->n_pieces; i++)
			if (e->pieces[i]->node_id == kept->node_id &&
			    sw_streq(e->pieces[i]->kept, kept->name))
				latest = e;
	}
	return latest;
}

bool undo_log_has_replaced(const struct store *s, const char *name, int64_t since_ms)
{
	struct store_iter it = {0};

	for (const Pb__DataChange *e; (e = next_entry(s, &it)) != NULL;)
		for (size_t i = 0; e->created_ms >= since_ms && i < e->n_pieces; i++)
			if (e->lacks_pieces || sw_streq(e->pieces[i]->name, name))
				return true;
	return false;
}

/* The backups before a deploy are dated by a node's clock, which may be ahead of the leader's. */
static int64_t last_instant_before(const Pb__DataChange *e)
{
	int64_t ms = e->created_ms;

	for (size_t i = 0; i < e->n_backups; i++)
		ms = MAX(ms, e->backups[i]->instant_ms);
	return ms;
}

static bool has_replaced_any(const Pb__DataChange *e, const Pb__BackupSnapshot *snapshot)
{
	for (size_t i = 0; i < e->n_pieces; i++)
		if (snapshot_has(snapshot, e->pieces[i]->name) ||
		    snapshot_has_renamed(snapshot, e->pieces[i]->name))
			return true;
	return false;
}

bool undo_log_has_undone(const struct store *s, const Pb__BackupSnapshot *snapshot)
{
	const char *project = snapshot_saved_project(snapshot);

	/* An undo also takes back all entries since its own, so earlier undos among those don't count. */
	for (const Pb__DataChange *e = undo_log_find(s, project, 0);
	     e != NULL && snapshot->time_ms < e->created_ms;) {
		const Pb__DataChange *undone =
			e->undoes != 0 ? undo_log_find(s, project, e->undoes) : NULL;

		if (undone != NULL && snapshot->time_ms > last_instant_before(undone))
			return has_replaced_any(e, snapshot) || undone->n_backups > 0;
		uint64_t number = (undone ?: e)->number;

		e = number > 1 ? undo_log_find(s, project, number - 1) : NULL;
	}
	return false;
}

bool undo_log_pins_generation(const struct store *s, const char *project, uint64_t generation_id)
{
	uint64_t last = find_last_number(s, project);

	for (uint64_t n = last; n > 0 && n + UNDO_LOG_PINNING_ENTRIES > last; n--) {
		const Pb__DataChange *e = (const Pb__DataChange *)store_get(
			s, PB__KIND__KIND_DATA_CHANGE, id_of(project, n));

		if (e != NULL && e->generation_id == generation_id)
			return true;
	}
	return false;
}

const char *undo_log_describe_kind(Pb__DataChangeKind kind)
{
	static const char *const nouns[] = {
		[PB__DATA_CHANGE_KIND__CHANGE_NONE] = "a change",
		[PB__DATA_CHANGE_KIND__CHANGE_CARRY] = "a carry",
		[PB__DATA_CHANGE_KIND__CHANGE_RESTORE] = "a restore",
		[PB__DATA_CHANGE_KIND__CHANGE_PROMOTE] = "a promotion",
		[PB__DATA_CHANGE_KIND__CHANGE_ADOPT] = "an adoption",
		[PB__DATA_CHANGE_KIND__CHANGE_TAKE_OVER] = "a take-over",
		[PB__DATA_CHANGE_KIND__CHANGE_DEPLOY] = "a deploy",
		[PB__DATA_CHANGE_KIND__CHANGE_UNDO] = "an undo",
		[PB__DATA_CHANGE_KIND__CHANGE_DELETE] = "a deletion",
	};

	/* A later release may know more kinds. */
	return nouns[(size_t)kind < SW_COUNT(nouns) ? kind : PB__DATA_CHANGE_KIND__CHANGE_NONE];
}

const Pb__DataChange *undo_log_find_last_of_release(const struct store *s, const Pb__Stack *stack)
{
	const Pb__DataChange *e = undo_log_find(s, stack->name, 0);
	struct store_iter it = {0};

	if (e == NULL)
		return NULL;
	/* A deploy that carries data makes its generation and its entry at one time. */
	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack->id, &it)) != NULL;)
		if (g->generation == stack->generation)
			return g->created_ms <= e->created_ms ? e : NULL;
	return NULL;
}
