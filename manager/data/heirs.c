#include "manager/data/heirs.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/internal.h"

const char *service_key(const char *stack, const char *service)
{
	const char *rest = sw_skip_prefix(service, stack);

	return *stack != 0 && rest != NULL && *rest == '_' ? rest + 1 : service;
}

/* "registry.example/library/redis:7@sha256:…" gives "redis", so a mirror is still the same image. */
static char *image_family(const char *image)
{
	sw_autofree char *name = sw_strndup(image, strcspn(image, "@"));
	const char *slash = strrchr(name, '/');
	const char *last = slash != NULL ? slash + 1 : name;

	return sw_strndup(last, strcspn(last, ":"));
}

static void set_if_absent(struct sw_strmap *map, const char *key, const Pb__Service *s)
{
	if (!sw_strmap_has(map, key))
		sw_strmap_set(map, key, (void *)s);
}

struct heirs heirs_make(const struct data_review *r)
{
	struct heirs h = {.stack = r->stack};

	for (size_t i = 0; i < r->n_changes; i++) {
		const struct service_change *c = &r->changes[i];

		if (c->old == NULL)
			set_if_absent(&h.by_key, service_key(r->stack, c->new->spec->name), c->new);
	}
	return h;
}

void heirs_note_removal(struct heirs *h, const Pb__DataPlace *p)
{
	const char *key = service_key(p->stack, p->service);
	const Pb__DataPlace *known = sw_strmap_get(&h->removals, key);

	if (known == NULL || p->left_ms > known->left_ms)
		sw_strmap_set(&h->removals, key, (void *)p);
}

static void add_candidate(struct heirs *h, struct data_review *r, const Pb__Service *s)
{
	const struct places *places = review_places_after(r, s, 1);
	sw_autofree char *family = image_family(s->spec->task->container->image);

	for (size_t i = 0; i < places_count(places); i++) {
		const struct place *p = places_nth(places, i);

		bool is_bind = p->mount != NULL && p->mount->type == PB__MOUNT_TYPE__MOUNT_BIND;

		if (is_bind && !p->holds_data && !p->mount->cache)
			continue; /* settings, sockets and the like */
		sw_autofree char *key = sw_asprintf("%s %s", family, p->target);

		set_if_absent(&h->by_image_and_target, key, s);
		set_if_absent(&h->by_target, p->target, s);
	}
	set_if_absent(&h->by_image, family, s);
}

void heirs_add_candidates(struct heirs *h, struct data_review *r)
{
	/* A service that has a past of its own is the less likely heir. */
	for (int returns = 0; returns <= 1; returns++)
		for (size_t i = 0; i < h->by_key.n_entries; i++) {
			const struct sw_strmap_entry *e = &h->by_key.entries[i];

			if (sw_strmap_has(&h->removals, e->key) == returns)
				add_candidate(h, r, e->value);
		}
}

/* Two services that were there at the same time are not one service under two names. */
static const Pb__Service *find_candidate(const struct heirs *h, const struct sw_strmap *index,
					 const char *key, const Pb__DataPlace *p)
{
	const Pb__Service *s = sw_strmap_get(index, key);

	if (s == NULL || p->left_ms == 0)
		return s;
	const Pb__DataPlace *own =
		sw_strmap_get(&h->removals, service_key(h->stack, s->spec->name));

	return own != NULL && own->left_ms >= p->left_ms ? NULL : s;
}

void heirs_fini(struct heirs *h)
{
	sw_strmap_fini(&h->removals, NULL);
	sw_strmap_fini(&h->by_key, NULL);
	sw_strmap_fini(&h->by_image_and_target, NULL);
	sw_strmap_fini(&h->by_target, NULL);
	sw_strmap_fini(&h->by_image, NULL);
}

const Pb__Service *heirs_find_namesake(const struct heirs *h, const Pb__DataPlace *p)
{
	return sw_strmap_get(&h->by_key, service_key(p->stack, p->service));
}

const Pb__Service *heirs_find_twin(const struct heirs *h, const Pb__DataPlace *p)
{
	sw_autofree char *family = image_family(p->image);
	sw_autofree char *key = sw_asprintf("%s %s", family, p->target);

	return find_candidate(h, &h->by_image_and_target, key, p);
}

static bool has_nested_place(struct data_review *r, const Pb__Service *s, const char *target)
{
	const struct places *places = review_places_after(r, s, 1);

	for (size_t i = 0; i < places_count(places); i++)
		if (targets_are_nested(places_nth(places, i)->target, target))
			return true;
	return false;
}

const Pb__Service *heirs_find(const struct heirs *h, struct data_review *r, const Pb__DataPlace *p,
			      bool is_removed_now)
{
	const Pb__Service *twin = heirs_find_twin(h, p);

	if (twin != NULL)
		return twin;
	sw_autofree char *family = image_family(p->image);
	const Pb__Service *relative = find_candidate(h, &h->by_image, family, p);

	if (relative != NULL && has_nested_place(r, relative, p->target))
		return relative;
	if (!is_removed_now)
		return NULL;
	return find_candidate(h, &h->by_target, p->target, p) ?: relative;
}

bool heirs_is_guess(const struct heirs *h, const Pb__DataPlace *p, const Pb__Service *heir)
{
	if (sw_streq(service_key(p->stack, p->service), service_key(h->stack, heir->spec->name)))
		return false;
	sw_autofree char *old_family = image_family(p->image);
	sw_autofree char *new_family = image_family(heir->spec->task->container->image);

	return !sw_streq(old_family, new_family);
}
