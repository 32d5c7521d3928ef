#include "manager/data/release_spec.h"

#include "base/assert.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/data/undo_log.h"
#include "proto/msg.h"
#include "proto/pki/project_key.h"

const Pb__StackGeneration *release_find_current(const struct store *s, uint64_t stack_id)
{
	const Pb__Stack *stack = store_stack(s, stack_id);
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     stack != NULL && (g = store_next_generation(s, stack_id, &it)) != NULL;)
		if (g->generation == stack->generation)
			return g;
	return NULL;
}

/*
 * Copies the data of a stored secret or config into `blob`. Pb__Secret and Pb__Config have the same
 * layout, so the cast works for both.
 */
static void restore_data(const struct store *s, Pb__Kind kind, uint64_t id,
			 ProtobufCBinaryData *blob)
{
	const Pb__Secret *secret = (const Pb__Secret *)store_get(s, kind, id);

	if (secret == NULL || secret->spec->data.len == 0)
		return;
	blob->len = secret->spec->data.len;
	blob->data = sw_memdup(secret->spec->data.data, blob->len);
}

Pb__StackSpec *release_load_spec(const struct store *store, const Pb__StackGeneration *g)
{
	Pb__StackSpec *spec = msg_clone_of(Pb__StackSpec, g->spec);

	for (size_t i = 0; i < spec->n_secrets && i < g->n_secret_ids; i++)
		restore_data(store, PB__KIND__KIND_SECRET, g->secret_ids[i],
			     &spec->secrets[i]->data);
	for (size_t i = 0; i < spec->n_configs && i < g->n_config_ids; i++)
		restore_data(store, PB__KIND__KIND_CONFIG, g->config_ids[i],
			     &spec->configs[i]->data);
	return spec;
}

void release_free_spec(Pb__StackSpec *spec)
{
	for (size_t i = 0; spec != NULL && i < spec->n_secrets; i++)
		if (spec->secrets[i]->data.len > 0)
			sw_wipe(spec->secrets[i]->data.data, spec->secrets[i]->data.len);
	msg_free((ProtobufCMessage *)spec);
}

/* ---- secrets and configs ---- */

/* Pb__Secret and Pb__Config have the same layout, and so have their specs. */
struct file_list {
	Pb__Kind kind;
	Pb__SecretSpec ***specs;
	size_t *n;
};

static struct file_list list_files(Pb__StackSpec *spec, Pb__Kind kind)
{
	if (kind == PB__KIND__KIND_SECRET)
		return (struct file_list){kind, &spec->secrets, &spec->n_secrets};
	return (struct file_list){kind, (Pb__SecretSpec ***)&spec->configs, &spec->n_configs};
}

static const Pb__SecretSpec *find_own_file(const struct store_tx *tx, uint64_t stack_id,
					   Pb__Kind kind, const char *name)
{
	const Pb__Secret *file = store_tx_find_by_name(tx, kind, name);

	return file != NULL && file->stack_id == stack_id ? file->spec : NULL;
}

/* A deploy of some services declares only their files. The others' must return after a removal too. */
static void add_undeclared(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec,
			   Pb__Kind kind)
{
	const struct file_list files = list_files(spec, kind);
	bool is_secret = kind == PB__KIND__KIND_SECRET;
	struct sw_strmap declared = {0};

	for (size_t i = 0; i < *files.n; i++)
		sw_strmap_set(&declared, (*files.specs)[i]->name, spec);
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ContainerSpec *c = spec->services[i]->task->container;

		for (size_t k = 0; k < (is_secret ? c->n_secrets : c->n_configs); k++) {
			const char *name = (is_secret ? c->secrets : c->configs)[k]->name;
			const Pb__SecretSpec *file = find_own_file(tx, stack_id, kind, name);

			if (file != NULL && sw_strmap_set(&declared, name, spec) == NULL)
				msg_add(files.specs, files.n, msg_clone(&file->base));
		}
	}
	sw_strmap_fini(&declared, NULL);
}

void release_add_undeclared_files(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec)
{
	add_undeclared(tx, stack_id, spec, PB__KIND__KIND_SECRET);
	add_undeclared(tx, stack_id, spec, PB__KIND__KIND_CONFIG);
}

static void set_content(Pb__SecretSpec *file, const Pb__SecretSpec *from)
{
	if (file->data.len > 0)
		sw_wipe(file->data.data, file->data.len);
	free(file->data.data);
	file->data =
		(ProtobufCBinaryData){from->data.len, sw_memdup(from->data.data, from->data.len)};
}

static void renew(const struct store_tx *tx, uint64_t stack_id, struct file_list files)
{
	for (size_t i = 0; i < *files.n; i++) {
		Pb__SecretSpec *deployed = (*files.specs)[i];
		const Pb__SecretSpec *now = find_own_file(tx, stack_id, files.kind, deployed->name);

		if (now != NULL && now->data.len > 0)
			set_content(deployed, now);
	}
}

/* ---- what really runs ---- */

static bool have_same_words(char *const *a, size_t n_a, char *const *b, size_t n_b)
{
	SW_ASSERT((a != NULL || n_a == 0) && (b != NULL || n_b == 0));
	for (size_t i = 0; n_a == n_b && i < n_a; i++)
		if (!sw_streq(a[i], b[i]))
			return false;
	return n_a == n_b;
}

/* Only a volume's source is stored as the files have it. A deploy may give a folder another. */
static bool have_same_mounts(const Pb__ContainerSpec *a, const Pb__ContainerSpec *b)
{
	for (size_t i = 0; a->n_mounts == b->n_mounts && i < a->n_mounts; i++) {
		const Pb__Mount *x = a->mounts[i], *y = b->mounts[i];

		if (!sw_streq(x->target, y->target) || x->type != y->type ||
		    (x->type == PB__MOUNT_TYPE__MOUNT_VOLUME && !sw_streq(x->source, y->source)))
			return false;
	}
	return a->n_mounts == b->n_mounts;
}

/* These settings decide what is written, and where. Scaling or a restart makes no other release. */
static bool is_same_program(const Pb__ServiceSpec *first, const Pb__ServiceSpec *second)
{
	const Pb__ContainerSpec *a = first->task->container, *b = second->task->container;

	return sw_streq(a->image, b->image) && sw_streq(a->user, b->user) &&
	       have_same_words(a->entrypoint, a->n_entrypoint, b->entrypoint, b->n_entrypoint) &&
	       have_same_words(a->command, a->n_command, b->command, b->n_command) &&
	       have_same_words(a->env, a->n_env, b->env, b->n_env) && have_same_mounts(a, b) &&
	       a->n_secrets == b->n_secrets && a->n_configs == b->n_configs;
}

const Pb__ServiceSpec *release_find_departure(const struct store_tx *tx, uint64_t stack_id,
					      const Pb__ServiceSpec *deployed)
{
	const Pb__Service *s = store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, deployed->name);

	if (s == NULL || s->stack_id != stack_id || s->removing ||
	    is_same_program(s->spec, deployed))
		return NULL;
	return s->spec;
}

static void replace_service(Pb__StackSpec *spec, size_t i, const Pb__ServiceSpec *other)
{
	msg_free(&spec->services[i]->base);
	spec->services[i] = msg_clone_of(Pb__ServiceSpec, other);
}

/* A database's password is in its data too, so a backup needs the secret of its own moment. */
void release_take_present(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *running =
			release_find_departure(tx, stack_id, spec->services[i]);

		if (running != NULL)
			replace_service(spec, i, running);
	}
	renew(tx, stack_id, list_files(spec, PB__KIND__KIND_SECRET));
	renew(tx, stack_id, list_files(spec, PB__KIND__KIND_CONFIG));
}

/* A file that has been replaced since has a tilde and its ID after its name. */
static bool had_name(const Pb__Secret *file, const char *name)
{
	const char *rest = sw_skip_prefix(file->spec->name, name);

	return rest != NULL && (*rest == 0 || *rest == '~');
}

static void take_files_of(const struct store *s, const Pb__DataChange *entry,
			  struct file_list files)
{
	for (size_t i = 0; i < entry->n_file_ids; i++) {
		const Pb__Secret *file =
			(const Pb__Secret *)store_get(s, files.kind, entry->file_ids[i]);

		for (size_t k = 0; file != NULL && file->spec->data.len > 0 && k < *files.n; k++)
			if (had_name(file, (*files.specs)[k]->name))
				set_content((*files.specs)[k], file->spec);
	}
}

void release_return_to_entry(const struct store_tx *tx, uint64_t stack_id, uint64_t number,
			     Pb__StackSpec *spec)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__DataChange *entry = undo_log_find(s, spec->name, number);

	if (entry == NULL)
		return;
	for (size_t i = 0; i < entry->n_departed; i++) {
		sw_automsg Pb__ServiceSpec *ran =
			msg_unpack(&pb__service_spec__descriptor, entry->departed[i].data,
				   entry->departed[i].len);

		for (size_t k = 0; ran != NULL && k < spec->n_services; k++)
			if (sw_streq(spec->services[k]->name, ran->name))
				replace_service(spec, k, ran);
	}
	if (entry->n_departed > 0)
		release_add_undeclared_files(tx, stack_id, spec);
	take_files_of(s, entry, list_files(spec, PB__KIND__KIND_SECRET));
	take_files_of(s, entry, list_files(spec, PB__KIND__KIND_CONFIG));
}

/* ---- names ---- */

static void put_name(struct store_tx *tx, uint64_t stack_id, const uint8_t name[PROJECT_KEY_SIZE])
{
	const Pb__Stack *old = store_tx_get(tx, PB__KIND__KIND_STACK, stack_id);

	if (old->digest.len == PROJECT_KEY_SIZE &&
	    memcmp(old->digest.data, name, PROJECT_KEY_SIZE) == 0)
		return;
	Pb__Stack *stack = store_tx_edit(tx, PB__KIND__KIND_STACK, stack_id);

	free(stack->digest.data);
	stack->digest = (ProtobufCBinaryData){PROJECT_KEY_SIZE, sw_memdup(name, PROJECT_KEY_SIZE)};
}

/* `deployed` is the spec of the stack's current generation. */
static void put_departures(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *deployed)
{
	const Pb__Stack *old = store_tx_get(tx, PB__KIND__KIND_STACK, stack_id);
	sw_autostrv char **names = NULL;

	for (size_t i = 0; i < deployed->n_services; i++)
		if (release_find_departure(tx, stack_id, deployed->services[i]) != NULL)
			names = sw_strv_add(names, deployed->services[i]->name);
	if (have_same_words(names, sw_strv_len(names), old->departed, old->n_departed))
		return;
	Pb__Stack *stack = store_tx_edit(tx, PB__KIND__KIND_STACK, stack_id);

	while (stack->n_departed > 0)
		free(stack->departed[--stack->n_departed]);
	for (char **name = names; name != NULL && *name != NULL; name++)
		msg_add_str(&stack->departed, &stack->n_departed, *name);
}

/* Read-only operators see the name. Without a key, they could test guesses of a secret against it. */
static void set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__Project *project = store_tx_find_by_name(tx, PB__KIND__KIND_PROJECT, spec->name);
	uint8_t key[PROJECT_KEY_SIZE];
	char hash[SW_SHA256_HEX_SIZE];

	if (store_cluster(s) == NULL)
		return;
	const ProtobufCBinaryData *ca_key = &store_cluster(s)->ca_key;

	if (project != NULL && project->key.len == sizeof key)
		memcpy(key, project->key.data, sizeof key);
	else /* this is the key that the project would get */
		project_key_derive(ca_key->data, ca_key->len, spec->name, key);
	Pb__StackSpec *whole = msg_clone_of(Pb__StackSpec, spec);

	release_add_undeclared_files(tx, stack_id, whole);
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(&whole->base, &packed);
	/* The same key gives each source its own. No source's path has this prefix. */
	sw_autofree char *text = sw_asprintf("//release/%s", sw_sha256_hex(packed, n, hash));
	uint8_t name[PROJECT_KEY_SIZE];

	project_key_derive(key, sizeof key, text, name);
	put_name(tx, stack_id, name);
	sw_wipe(key, sizeof key);
	sw_wipe(packed, n);
	release_free_spec(whole);
}

void release_set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec)
{
	put_departures(tx, stack_id, &(Pb__StackSpec)PB__STACK_SPEC__INIT);
	set_name(tx, stack_id, spec);
}

void release_rename(struct store_tx *tx, uint64_t stack_id)
{
	const struct store *s = store_tx_get_store(tx);
	/* A stack that only labels have made has no generations. */
	const Pb__StackGeneration *current = release_find_current(s, stack_id);

	if (current == NULL || store_stack(s, stack_id)->removing)
		return;
	Pb__StackSpec *spec = release_load_spec(s, current);

	put_departures(tx, stack_id, current->spec);
	release_take_present(tx, stack_id, spec);
	set_name(tx, stack_id, spec);
	release_free_spec(spec);
}

void release_follow_services(struct store_tx *tx)
{
	sw_auto(ordered_map) struct ordered_map renamed = {0};
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const Pb__Service *old = (const Pb__Service *)c.old,
				  *s = (const Pb__Service *)c.new;

		if (old == NULL || s == NULL || s->revision_id == old->revision_id ||
		    release_find_current(store_tx_get_store(tx), s->stack_id) == NULL ||
		    is_same_program(old->spec, s->spec))
			continue;
		if (ordered_map_set(&renamed, ordered_map_id_key(s->stack_id), tx) == NULL)
			release_rename(tx, s->stack_id);
	}
}

char *release_name_of(const Pb__Stack *stack)
{
	char *name = sw_new_n(char, 2 * stack->digest.len + 1);

	return stack->digest.len > 0 ? sw_hex(stack->digest.data, stack->digest.len, name) : name;
}
