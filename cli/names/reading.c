#include "cli/names/reading.h"

#include "base/assert.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/find_task.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"

void reading_fini(struct reading *r)
{
	free(r->text);
	free(r->service);
	*r = (struct reading){0};
}

bool name_is_folder(const char *word)
{
	bool begins_with_dots = sw_streq(word, ".") || sw_streq(word, "..") ||
				sw_skip_prefix(word, "./") != NULL ||
				sw_skip_prefix(word, "../") != NULL;

	return begins_with_dots ||
	       (*word != '/' && sw_ends_with(word, "/") && strchr(word, ':') == NULL);
}

/* ---- names of tasks ---- */

static uint32_t parse_slot(const char *text)
{
	uint64_t slot;

	return sw_parse_u64(text, UINT32_MAX, &slot) ? (uint32_t)slot : 0;
}

/* Lists and logs leave out an ID's last digit. */
static bool is_printed_id(const char *text)
{
	return strlen(text) >= SW_ID_LEN - 1 &&
	       sw_id_parse_prefix(text, &(uint64_t){0}, &(uint64_t){0});
}

/* The parts of "shop_web.1.TASK_ID@n3", which begins a line of a log. */
struct task_label {
	char *replica; /* the text before the ID and the node */
	char *id;      /* NULL if there is none */
};

static void task_label_fini(struct task_label *l)
{
	free(l->replica);
	free(l->id);
}

static struct task_label split_task_label(const char *word)
{
	/* An image may have dots and an "@" too. */
	if (strchr(word, '.') == NULL || strpbrk(word, "/:") != NULL)
		return (struct task_label){sw_strdup(word)};
	struct task_label l = {sw_strndup(word, strcspn(word, "@"))};
	char *last_dot = strrchr(l.replica, '.');

	if (last_dot != strchr(l.replica, '.') && is_printed_id(last_dot + 1)) {
		l.id = sw_strdup(last_dot + 1);
		*last_dot = 0;
	}
	return l;
}

/* Recognizes the words that single out a task, whatever its service is. */
static bool read_task(const char *word, const struct task_label *label, const struct placeholder *p,
		      struct reading *ret)
{
	uint64_t id;
	bool is_container_id = container_id_parse(word, &id);
	bool is_container_name =
		label->id != NULL && strlen(label->id) == SW_ID_LEN && strchr(word, '@') == NULL;

	if ((is_container_id || is_container_name) && (p->forms & FORM_CONTAINER) != 0) {
		ret->text = sw_strdup(word);
	} else if (is_container_id) {
		ret->text = sw_strdup(word);
		ret->needs_task = true; /* the container's present run */
	} else if (label->id != NULL) {
		ret->text = sw_strdup(label->id);
	} else if (one_off_container_id(word) != NULL) {
		ret->text = sw_strdup(word);
		ret->needs_task = (p->forms & FORM_SEARCH) == 0;
	}
	return ret->text != NULL;
}

bool name_may_be_foreign_replica(const char *word, const struct placeholder *p)
{
	sw_auto(task_label) struct task_label label = split_task_label(word);
	bool has_node = !sw_streq(label.replica, word);
	size_t end = strlen(label.replica);

	while (end > 0 && strchr(".-_", label.replica[end - 1]) == NULL)
		end--;
	if (end <= 1)
		return false;
	const char *suffix = label.replica + end;
	bool has_three_parts = strcspn(label.replica, "-_") < end - 1; /* unlike "node-1" */

	if (label.replica[end - 1] != '.')
		return has_three_parts && parse_slot(suffix) != 0 && (p->forms & FORM_SEARCH) == 0;
	if (parse_slot(suffix) != 0)
		return has_node || (p->forms & FORM_SLOT) == 0;
	return is_printed_id(suffix) && (has_node || (p->forms & FORM_NODE_ID) == 0);
}

/* ---- names of services and their replicas ---- */

/* The ways to spell a service or one of its replicas. If several fit a word, the first wins. */
enum spelling {
	AS_NAME,          /* shop_web */
	AS_KEY,           /* web */
	AS_CONTAINER,     /* its container_name */
	AS_NAME_AND_SLOT, /* shop_web.1 */
	AS_COMPOSE_NAME,  /* shop-web-1 */
	AS_KEY_AND_SLOT,  /* web.1 */
	AS_LOG_PREFIX,    /* web-1 */
	N_SPELLINGS,
};

/* Returns the text after `base` and one of the separators, or NULL. */
static const char *skip_part(const char *word, const char *base, const char *separators)
{
	const char *rest = word != NULL && base != NULL ? sw_skip_prefix(word, base) : NULL;

	return rest != NULL && strspn(rest, separators) > 0 ? rest + 1 : NULL;
}

static const char *accept_slot(const char *suffix)
{
	return suffix != NULL && parse_slot(suffix) != 0 ? suffix : NULL;
}

/* Any other text would also be the rest of a site's name, as in "web.localhost". */
static const char *accept_slot_or_node(const char *suffix, const struct placeholder *p)
{
	if (sw_is_empty(suffix) || strchr(suffix, '.') != NULL)
		return NULL;
	return is_printed_id(suffix) || (p->forms & FORM_SEARCH) != 0 ? suffix
								      : accept_slot(suffix);
}

/* Returns the replica's slot or node, "" for the whole service, or NULL if the word does not fit. */
static const char *match_service(const char *word, const struct catalog_entry *e,
				 enum spelling spelling, const struct placeholder *p)
{
	const char *own_key = e->is_own ? e->key : NULL;

	switch (spelling) {
	case AS_NAME:
		return sw_streq(word, e->name) ? "" : NULL;
	case AS_KEY:
		return own_key != NULL && sw_streq(word, own_key) ? "" : NULL;
	case AS_CONTAINER:
		return e->container != NULL && sw_streq(word, e->container) ? "1" : NULL;
	case AS_NAME_AND_SLOT:
		return accept_slot_or_node(skip_part(word, e->name, "."), p);
	case AS_COMPOSE_NAME:
		return accept_slot(skip_part(skip_part(word, e->stack, "-_"), e->key, "-_"));
	case AS_KEY_AND_SLOT:
		return accept_slot_or_node(skip_part(word, own_key, "."), p);
	default:
		return accept_slot(skip_part(word, own_key, "-_"));
	}
}

static void describe_replica(const struct catalog_entry *e, const char *replica,
			     const struct placeholder *p, struct reading *ret)
{
	ret->slot = parse_slot(replica);
	if ((p->kinds & NAME_TASK) == 0) {
		ret->text = sw_strdup(p->wants_key ? e->key : e->name);
		ret->needs_index = p->takes_index && ret->slot != 0;
		ret->is_widened = !ret->needs_index;
		return;
	}
	ret->text = sw_asprintf("%s.%s", e->name, replica);
	ret->needs_task = (p->forms & (ret->slot != 0 ? FORM_SLOT : FORM_NODE_ID)) == 0;
}

static bool read_service_as(const char *word, enum spelling spelling, const struct placeholder *p,
			    const struct catalog *c, struct reading *ret)
{
	for (size_t i = 0; i < c->n_entries; i++) {
		const struct catalog_entry *e = &c->entries[i];
		const char *replica =
			e->kind == NAME_SERVICE ? match_service(word, e, spelling, p) : NULL;

		if (replica == NULL)
			continue;
		SW_ASSERT(e->key != NULL || !p->wants_key);
		ret->service = sw_strdup(e->name);
		ret->is_short = spelling == AS_KEY || spelling >= AS_KEY_AND_SLOT;
		if (*replica != 0) {
			describe_replica(e, replica, p, ret);
		} else {
			ret->text = sw_strdup(p->wants_key ? e->key : e->name);
			ret->needs_task = (p->kinds & NAME_SERVICE) == 0;
		}
		return true;
	}
	return false;
}

static bool read_service(const char *word, const struct placeholder *p, const struct catalog *c,
			 struct reading *ret)
{
	sw_auto(task_label) struct task_label label = split_task_label(word);

	/* A file may have both the keys "web" and "shop_web", and Compose takes a word for a key. */
	if (p->wants_key && read_service_as(word, AS_KEY, p, c, ret))
		return true;
	if (read_service_as(word, AS_NAME, p, c, ret) || read_service_as(word, AS_KEY, p, c, ret))
		return true;
	if ((p->kinds & NAME_TASK) != 0 && read_task(word, &label, p, ret))
		return true;
	for (enum spelling s = AS_CONTAINER; s < N_SPELLINGS; s++) {
		if (!read_service_as(label.replica, s, p, c, ret))
			continue;
		bool is_compose_name = s == AS_CONTAINER || s == AS_COMPOSE_NAME;

		if (is_compose_name && (p->forms & FORM_SEARCH) != 0) { /* the command finds it */
			free(ret->text);
			ret->text = sw_strdup(label.replica);
		}
		return true;
	}
	return false;
}

/* ---- other names ---- */

static bool read_object(const char *word, enum name_kind kind, const struct catalog *c,
			struct reading *ret)
{
	const char *kept = kind == NAME_VOLUME ? member_kept_suffix(word) : NULL;
	sw_autofree char *base = sw_strndup(word, strlen(word) - strlen(kept ?: ""));
	const struct catalog_entry *by_key = NULL;

	for (size_t i = 0; i < c->n_entries; i++) {
		const struct catalog_entry *e = &c->entries[i];

		if (e->kind != kind)
			continue;
		if (sw_streq(e->name, base)) {
			ret->text = sw_strdup(word);
			return true;
		}
		if (by_key == NULL && e->is_own && e->key != NULL && sw_streq(e->key, base))
			by_key = e;
	}
	if (by_key == NULL)
		return false;
	ret->text = sw_asprintf("%s%s", by_key->name, kept ?: "");
	ret->is_short = true;
	return true;
}

bool name_read(const char *word, const struct placeholder *p, const struct catalog *c,
	       struct reading *ret)
{
	SW_ASSERT(ret->text == NULL);
	if (p->is_new)
		return false;
	if ((p->kinds & (NAME_SERVICE | NAME_TASK)) != 0 && read_service(word, p, c, ret))
		return true;
	for (unsigned kind = NAME_STACK; kind <= NAME_CONFIG; kind <<= 1)
		if ((p->kinds & kind) != 0 && read_object(word, kind, c, ret))
			return true;
	return false;
}

/* ---- the verdict ---- */

enum name_verdict name_decide(const char *word, const struct placeholder *p,
			      const struct reading *r, const struct name_evidence *evidence)
{
	bool is_unchanged = sw_streq(r->text, word) && !r->needs_task && !evidence->changes_cluster;
	/* To Compose's commands, a key is no guess: they work only in their project. */
	bool is_guess =
		r->is_widened || (!p->wants_key && (r->is_short || evidence->changes_cluster));

	if (evidence->exists || is_unchanged)
		return NAME_KEEP;
	if (r->is_widened && evidence->has_other_replicas && p->effect != EFFECT_LOOKS)
		return NAME_TOO_WIDE;
	return is_guess && p->effect == EFFECT_DESTROYS ? NAME_CONFIRM : NAME_REPLACE;
}
