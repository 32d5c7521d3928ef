#include "proto/backup/saved_parts.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_rules.h"

#include <inttypes.h>

enum { LAST_STATES = 5, DAILY_STATES = 7, WEEKLY_STATES = 5 };
#define DAY_MS (24 * 3600 * 1000LL)

/* ---- tags ---- */

static void part_free(struct saved_part *part)
{
	free(part->name);
	free(part->snapshot);
	free(part->origin);
	sw_strv_free(part->needs);
	sw_strv_free(part->references);
	free(part);
}

void saved_list_fini(struct saved_list *list)
{
	for (size_t i = 0; i < list->n_parts; i++)
		part_free(list->parts[i]);
	free(list->parts);
	sw_strmap_fini(&list->by_name, NULL);
	sw_strmap_fini(&list->named_by_data, NULL);
	*list = (struct saved_list){0};
}

static void read_tag(struct saved_list *list, struct saved_part *part, const char *tag)
{
	const char *value;

	if ((value = sw_skip_prefix(tag, "whole=")) != NULL) {
		sw_autofree char *name =
			sw_asprintf(SAVED_RELEASE "%.*s", (int)strcspn(value, ":"), value);

		sw_strmap_set(&list->named_by_data, name, list);
	} else if ((value = sw_skip_prefix(tag, "part=")) != NULL && part->name == NULL) {
		part->name = sw_strdup(value);
	} else if ((value = sw_skip_prefix(tag, "needs=")) != NULL) {
		part->needs = sw_strv_add(part->needs, value);
	} else if ((value = sw_skip_prefix(tag, "ref=")) != NULL) {
		part->references = sw_strv_add(part->references, value);
	} else if ((value = sw_skip_prefix(tag, "order=")) != NULL) {
		(void)sw_parse_u64(value, INT64_MAX, &part->order);
	} else if ((value = sw_skip_prefix(tag, "saved=")) != NULL) {
		(void)sw_parse_i64(value, 0, INT64_MAX, &part->saved_ms);
	}
}

void saved_list_add(struct saved_list *list, const char *snapshot, const char *origin,
		    char *const *tags)
{
	struct saved_part *part = sw_new(struct saved_part);

	for (char *const *tag = tags; tag != NULL && *tag != NULL; tag++)
		read_tag(list, part, *tag);
	if (part->name == NULL || !sw_strv_has(tags, "kept")) {
		part_free(part);
		return;
	}
	part->snapshot = sw_strdup(snapshot);
	part->origin = sw_strdup(origin);
	sw_grow(list->parts, list->capacity, list->n_parts + 1);
	list->parts[list->n_parts++] = part;
	sw_strmap_set(&list->by_name, part->name, part);
}

static bool is_state(const struct saved_part *part)
{
	return sw_streq(part->name, SAVED_STATE);
}

static void add_tag(char ***tags, char *owned_tag)
{
	*tags = sw_strv_add(*tags, owned_tag);
	free(owned_tag);
}

char **saved_part_list_tags(const struct saved_part *part)
{
	char **tags = sw_strv_add(NULL, "kept");

	add_tag(&tags, sw_asprintf("part=%s", part->name));
	if (is_state(part)) {
		add_tag(&tags, sw_asprintf("order=%" PRIu64, part->order));
		add_tag(&tags, sw_asprintf("saved=%" PRId64, part->saved_ms));
	}
	for (char **name = part->needs; name != NULL && *name != NULL; name++)
		add_tag(&tags, sw_asprintf("needs=%s", *name));
	/* restic would take a comma for the beginning of another tag. */
	for (char **name = part->references; name != NULL && *name != NULL; name++)
		if (strchr(*name, ',') == NULL)
			add_tag(&tags, sw_asprintf("ref=%s", *name));
	return tags;
}

/* ---- finding ---- */

const struct saved_part *saved_list_find(const struct saved_list *list, const char *name)
{
	return sw_strmap_get(&list->by_name, name);
}

bool saved_list_has_whole(const struct saved_list *list, const char *name)
{
	const struct saved_part *part = saved_list_find(list, name);

	for (char **need = part != NULL ? part->needs : NULL; need != NULL && *need != NULL; need++)
		if (saved_list_find(list, *need) == NULL)
			return false;
	return part != NULL;
}

/* A digest decides alone, because an image can have many names. */
static bool is_meant_by(const struct saved_part *part, const char *reference)
{
	const char *id = sw_skip_prefix(part->name, SAVED_IMAGE), *pin = strchr(reference, '@');

	if (id == NULL)
		return false;
	if (sw_streq(id, pin != NULL ? pin + 1 : reference))
		return true;
	for (char **known = part->references; known != NULL && *known != NULL; known++)
		if (pin != NULL ? sw_ends_with(*known, pin) : sw_streq(*known, reference))
			return true;
	return false;
}

const struct saved_part *saved_list_find_image(const struct saved_list *list, const char *reference)
{
	for (size_t i = list->n_parts; i-- > 0;)
		if (is_meant_by(list->parts[i], reference))
			return list->parts[i];
	return NULL;
}

/* ---- states ---- */

static int compare_newest_first(const void *a, const void *b)
{
	const struct saved_part *x = *(const struct saved_part *const *)a;
	const struct saved_part *y = *(const struct saved_part *const *)b;

	if (x->order != y->order)
		return x->order > y->order ? -1 : 1;
	return strcmp(x->snapshot, y->snapshot);
}

/* Returns an array that ends with NULL, and that the caller frees. */
static const struct saved_part **list_states(const struct saved_list *list)
{
	const struct saved_part **states = sw_new_n(const struct saved_part *, list->n_parts + 1);
	size_t n = 0;

	for (size_t i = 0; i < list->n_parts; i++)
		if (is_state(list->parts[i]))
			states[n++] = list->parts[i];
	qsort(states, n, sizeof(const struct saved_part *), compare_newest_first);
	return states;
}

uint64_t saved_list_next_order(const struct saved_list *list)
{
	sw_autofree const struct saved_part **states = list_states(list);

	return states[0] != NULL ? states[0]->order + 1 : 1;
}

/* The caller frees the result. */
static char *list_origins(const struct saved_part *const *states)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(240);
	sw_autostrv char **seen = NULL;

	for (; *states != NULL && !text.overflow; states++) {
		if (sw_strv_has(seen, (*states)->origin))
			continue;
		seen = sw_strv_add(seen, (*states)->origin);
		sw_buf_addf(&text, "%s%s", text.len > 0 ? ", " : "", (*states)->origin);
	}
	return sw_asprintf("%s%s", sw_buf_str(&text), text.overflow ? ", …" : "");
}

/*
 * A restored cluster may have been a rehearsal, so it is never the evident choice. The original is,
 * if it has written since.
 */
static bool is_newest_evident(const struct saved_part *const *states)
{
	for (size_t i = 1; states[i] != NULL; i++)
		if (!backup_origin_descends_from(states[i]->origin, states[0]->origin))
			return false;
	return true;
}

static bool is_acceptable(const struct saved_part *state, const struct saved_wish *wish)
{
	for (size_t i = 0; i < wish->n_damaged; i++)
		if (sw_streq(wish->damaged[i], state->snapshot))
			return false;
	return wish->until_ms == 0 || state->saved_ms <= wish->until_ms;
}

/* The oldest come first, because they are the nearest to a time that was too early. */
static int fail_with_times(const struct saved_part *const *states, const char *origin,
			   const char *where, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf times = SW_BUF_INIT(300);
	size_t n = 0;
	char time[32];

	while (states[n] != NULL)
		n++;
	while (n-- > 0 && !times.overflow) {
		if (!sw_streq(states[n]->origin, origin))
			continue;
		sw_time_rfc3339(states[n]->saved_ms, time);
		sw_buf_addf(&times, "%s%.19sZ", times.len > 0 ? ", " : "", time);
	}
	return sw_fail(err, SW_ENOTFOUND,
		       "%.100s has no state that is early enough, but those of %s%s", where,
		       sw_buf_str(&times), times.overflow ? ", …" : "");
}

int saved_list_pick_state(const struct saved_list *list, const struct saved_wish *wish,
			  const char *where, const struct saved_part **ret, struct sw_error *err)
{
	const char *origin = wish->origin;
	bool has_origin = false;
	sw_autofree const struct saved_part **states = list_states(list);
	sw_autofree char *origins = list_origins(states);

	if (states[0] == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "%.200s has no state of a cluster: only a target that was created "
			       "with --keep-cluster gets one",
			       where);
	if (origin == NULL && !is_newest_evident(states))
		return sw_fail(err, SW_EPRECOND,
			       "%.100s has the states of several clusters, the latest first: %s. "
			       "Choose one with --origin",
			       where, origins);
	/* An older state is taken from the same cluster, and never from a rehearsal. */
	origin = origin ?: states[0]->origin;
	for (size_t i = 0; states[i] != NULL; i++) {
		if (!sw_streq(states[i]->origin, origin))
			continue;
		has_origin = true;
		if (is_acceptable(states[i], wish)) {
			*ret = states[i];
			return 0;
		}
	}
	if (has_origin)
		return fail_with_times(states, origin, where, err);
	return sw_fail(err, SW_ENOTFOUND, "%.100s has no state from %.64s, but from %s", where,
		       origin, origins);
}

/* ---- removing ---- */

/* Keeps the newest state of each period. Periods are counted, so a wrong clock can't expire all. */
struct sieve {
	int64_t period_ms, last_period;
	unsigned n_left;
};

static bool sieve_keeps(struct sieve *s, const struct saved_part *state)
{
	int64_t period = state->saved_ms / s->period_ms;

	if (s->n_left == 0 || period == s->last_period)
		return false;
	s->last_period = period;
	s->n_left--;
	return true;
}

static void add_needs(const struct saved_part *part, struct sw_strmap *needed)
{
	for (char **name = part->needs; name != NULL && *name != NULL; name++)
		sw_strmap_set(needed, *name, needed);
}

/* Returns the IDs of the states that go, and adds what the others need. */
static char **thin_out_states(const struct saved_list *list, const char *origin,
			      struct sw_strmap *needed)
{
	sw_autofree const struct saved_part **states = list_states(list);
	struct sieve days = {DAY_MS, -1, DAILY_STATES}, weeks = {7 * DAY_MS, -1, WEEKLY_STATES};
	char **expired = NULL;
	size_t n_own = 0;

	for (size_t i = 0; states[i] != NULL; i++) {
		bool stays = true;

		if (sw_streq(states[i]->origin, origin)) {
			stays = n_own++ < LAST_STATES;
			stays |= sieve_keeps(&days, states[i]);
			stays |= sieve_keeps(&weeks, states[i]);
		}
		if (stays)
			add_needs(states[i], needed);
		else
			expired = sw_strv_add(expired, states[i]->snapshot);
	}
	return expired;
}

/* Several snapshots may have the same name, and any of them may be the one that is read. */
static void follow_needs(const struct saved_list *list, const char *prefix,
			 struct sw_strmap *needed)
{
	for (size_t i = 0; i < list->n_parts; i++) {
		const struct saved_part *part = list->parts[i];

		if (sw_skip_prefix(part->name, prefix) != NULL && sw_strmap_has(needed, part->name))
			add_needs(part, needed);
	}
}

static bool is_bulk(const struct saved_part *part)
{
	return sw_skip_prefix(part->name, SAVED_LAYER) != NULL ||
	       sw_skip_prefix(part->name, SAVED_TREE) != NULL;
}

/* A kind of part that a later release has added is left alone. */
static bool is_removable(const struct saved_part *part)
{
	return is_bulk(part) || sw_skip_prefix(part->name, SAVED_IMAGE) != NULL ||
	       sw_skip_prefix(part->name, SAVED_RELEASE) != NULL;
}

char **saved_list_expired(const struct saved_list *list, const char *origin, bool *ret_has_bulk)
{
	struct sw_strmap needed = {0};
	char **expired = thin_out_states(list, origin, &needed);

	for (size_t i = 0; i < list->named_by_data.n_entries; i++)
		sw_strmap_set(&needed, list->named_by_data.entries[i].key, &needed);
	follow_needs(list, SAVED_RELEASE, &needed);
	follow_needs(list, SAVED_IMAGE, &needed);
	*ret_has_bulk = false;
	for (size_t i = 0; i < list->n_parts; i++) {
		const struct saved_part *part = list->parts[i];

		if (!is_removable(part) || !sw_streq(part->origin, origin) ||
		    sw_strmap_has(&needed, part->name))
			continue;
		expired = sw_strv_add(expired, part->snapshot);
		*ret_has_bulk |= is_bulk(part);
	}
	sw_strmap_fini(&needed, NULL);
	return expired;
}
