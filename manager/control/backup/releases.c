#include "manager/control/backup/releases.h"

#include "base/digest.h"
#include "base/portable.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/data/history.h"
#include "proto/container.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/pki/project_key.h"

static const Pb__Project *find_project(const struct store *s, const char *stack)
{
	return (const Pb__Project *)store_find_by_name(s, PB__KIND__KIND_PROJECT, stack);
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

static void add_undeclared_files(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec)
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

/* A database's password is in its data too, so a backup needs the secret of its own moment. */
static void renew_files(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec)
{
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

void release_take_files_before(const struct store *s, uint64_t number, Pb__StackSpec *spec)
{
	const Pb__DataChange *entry = history_find(s, spec->name, number);

	if (entry == NULL)
		return;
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

/* Read-only operators see the name. Without a key, they could test guesses of a secret against it. */
void release_set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec)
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
	Pb__KeptRelease *whole = msg_new(&pb__kept_release__descriptor);

	whole->spec = msg_clone_of(Pb__StackSpec, spec);
	add_undeclared_files(tx, stack_id, whole->spec);
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(&whole->spec->base, &packed);
	/* The same key gives each source its own. No source's path has this prefix. */
	sw_autofree char *text = sw_asprintf("//release/%s", sw_sha256_hex(packed, n, hash));
	uint8_t name[PROJECT_KEY_SIZE];

	project_key_derive(key, sizeof key, text, name);
	put_name(tx, stack_id, name);
	sw_wipe(key, sizeof key);
	sw_wipe(packed, n);
	release_free(whole);
}

static Pb__KeptRelease *load_generation(const struct store *s, const Pb__Stack *stack,
					uint64_t generation)
{
	const Pb__StackGeneration *stored;
	Pb__StackSpec *spec;
	struct sw_error ignored;

	/* A stack that only labels have made has no generations. */
	if (generation == 0 ||
	    ctl_load_generation(s, stack, generation, &spec, &stored, &ignored) != 0)
		return NULL;
	Pb__KeptRelease *release = msg_new(&pb__kept_release__descriptor);

	release->spec = spec;
	release->deployed_ms = stored->created_ms;
	msg_set_str(&release->commit, stored->commit);
	return release;
}

void release_rename(struct store_tx *tx, uint64_t stack_id)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__Stack *stack = store_stack(s, stack_id);

	if (stack == NULL || stack->removing)
		return;
	Pb__KeptRelease *release = load_generation(s, stack, stack->generation);

	if (release == NULL)
		return;
	renew_files(tx, stack_id, release->spec);
	release_set_name(tx, stack_id, release->spec);
	release_free(release);
}

void release_name_older_stacks(struct store_tx *tx)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_STACK, &it)) != NULL;)
		release_rename(tx, o->id);
}

char *release_name_of(const Pb__Stack *stack)
{
	char *name = sw_new_n(char, 2 * stack->digest.len + 1);

	return stack->digest.len > 0 ? sw_hex(stack->digest.data, stack->digest.len, name) : name;
}

/* ---- images and trees ---- */

static const Pb__Image *find_image(const struct store *s, const char *reference)
{
	sw_autofree char *full_name = image_full_name(reference);
	const Pb__Image *image = ctl_find_image(s, reference);

	if (image != NULL)
		return image;
	if (!image_is_pinned(reference))
		return ctl_find_image(s, full_name);
	/* A push gives an image a second digest, which only its names tell. */
	sw_autofree char *pinned = sw_asprintf("%.*s%s", (int)(strrchr(full_name, ':') - full_name),
					       full_name, strchr(reference, '@'));

	return ctl_find_image(s, pinned);
}

static void add_image(struct release_uses *uses, const struct store *s, const char *reference)
{
	if (sw_strmap_set(&uses->seen, reference, uses) != NULL)
		return;
	const Pb__Image *image = find_image(s, reference);

	if (image != NULL ? !image->local && !image->local_claimed : !uses->includes_unknown)
		return;
	Pb__KeptImage *kept = msg_new(&pb__kept_image__descriptor);

	msg_set_str(&kept->id, image != NULL ? image->image_id : "");
	msg_add_str(&kept->references, &kept->n_references, reference);
	msg_add(&uses->release->images, &uses->release->n_images, kept);
}

void release_uses_add(struct release_uses *uses, const struct store *s, const Pb__TaskSpec *task)
{
	const Pb__ContainerSpec *c = task->container;
	const char *reference;

	for (size_t i = 0; (reference = container_nth_image(c, i)) != NULL; i++)
		add_image(uses, s, reference);
	for (size_t i = 0; i < c->n_mounts; i++) {
		const char *tree = c->mounts[i]->project != NULL ? c->mounts[i]->project->tree : "";

		if (*tree != 0 && sw_strmap_set(&uses->seen, tree, uses) == NULL)
			msg_add_str(&uses->release->trees, &uses->release->n_trees, tree);
	}
}

void release_uses_fini(struct release_uses *uses)
{
	sw_strmap_fini(&uses->seen, NULL);
}

/* ---- making a release ---- */

Pb__KeptRelease *release_make(const struct store *s, const Pb__Stack *stack, uint64_t generation)
{
	bool is_current = generation == RELEASE_CURRENT;
	Pb__KeptRelease *release =
		load_generation(s, stack, is_current ? stack->generation : generation);
	sw_auto(release_uses) struct release_uses uses = {release};
	const Pb__Project *project = find_project(s, stack->name);

	if (release == NULL)
		return NULL;
	struct store_tx *view = store_tx_new(s, 0);

	if (is_current)
		renew_files(view, stack->id, release->spec);
	add_undeclared_files(view, stack->id, release->spec);
	store_tx_free(view);
	for (size_t i = 0; i < release->spec->n_services; i++)
		release_uses_add(&uses, s, release->spec->services[i]->task);
	if (project != NULL)
		release->project = msg_clone_of(Pb__Project, project);
	return release;
}

void release_free(void *release)
{
	const Pb__StackSpec *spec = release != NULL ? ((Pb__KeptRelease *)release)->spec : NULL;

	for (size_t i = 0; spec != NULL && i < spec->n_secrets; i++)
		if (spec->secrets[i]->data.len > 0)
			sw_wipe(spec->secrets[i]->data.data, spec->secrets[i]->data.len);
	msg_free(release);
}

/* ---- deploying a release ---- */

/* A stack may be deployed from several files in turn, and a release has only the last of them. */
static bool has_older_services_beside(const struct store *s, const Pb__KeptRelease *release)
{
	const Pb__StackSpec *spec = release->spec;
	const struct store_object *stack = store_find_by_name(s, PB__KIND__KIND_STACK, spec->name);
	struct sw_strmap names = {0};
	struct store_iter it = {0};
	bool has_any = false;

	for (size_t i = 0; i < spec->n_services; i++)
		sw_strmap_set(&names, spec->services[i]->name, &names);
	for (const Pb__Service *service;
	     stack != NULL && (service = store_next_stack_service(s, stack->id, &it)) != NULL;)
		has_any |= !service->one_off && service->created_ms < release->deployed_ms &&
			   !sw_strmap_has(&names, service->spec->name);
	sw_strmap_fini(&names, NULL);
	return has_any;
}

/* What the cluster's own record says about a project is newer, so only a missing one is replaced. */
static int choose_project(const struct store *s, Pb__KeptRelease *release, Pb__Project **ret,
			  struct sw_error *err)
{
	const Pb__Project *present = find_project(s, release->spec->name);
	const Pb__Project *kept = release->project;

	if (kept == NULL)
		return 0;
	if (present == NULL) {
		*ret = take_ptr(&release->project);
		return 0;
	}
	if (release->n_trees == 0 ||
	    (kept->key.len == present->key.len && kept->key.len > 0 &&
	     memcmp(kept->key.data, present->key.data, kept->key.len) == 0))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "that release's files were sent to another cluster's project %s, whose key "
		       "differs from this one's: deploy it from its sources instead",
		       present->name);
}

int release_make_request(const struct store *s, const char *stack, Pb__KeptRelease *release,
			 Pb__StackApplyRequest **ret, struct sw_error *err)
{
	sw_automsg Pb__StackApplyRequest *request = msg_new(&pb__stack_apply_request__descriptor);

	if (release->spec == NULL || !sw_streq(release->spec->name, stack))
		return sw_fail(err, SW_EINVAL, "that is not a release of %s", stack);
	if (choose_project(s, release, &request->project, err) != 0)
		return err->code;
	request->prune = !has_older_services_beside(s, release);
	request->spec = take_ptr(&release->spec);
	msg_set_str(&request->commit, release->commit);
	*ret = take_ptr(&request);
	return 0;
}
