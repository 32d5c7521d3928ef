#include "base/trouble.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

static struct {
	pthread_mutex_t lock;
	struct entry {
		struct sw_trouble trouble;
		uint64_t ends_ms; /* on the monotonic clock; UINT64_MAX if it must be ended */
	} entries[SW_TROUBLES_MAX];
	size_t n_entries;
	uint64_t version;
} list = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void remove_entry(size_t i)
{
	list.n_entries--;
	memmove(&list.entries[i], &list.entries[i + 1],
		(list.n_entries - i) * sizeof *list.entries);
	list.version++;
}

static void remove_expired_entries(void)
{
	uint64_t now_ms = sw_mono_ms();

	for (size_t i = list.n_entries; i-- > 0;)
		if (list.entries[i].ends_ms <= now_ms)
			remove_entry(i);
}

static bool is_same(const struct sw_trouble *a, const struct sw_trouble *b)
{
	return sw_streq(a->phrase, b->phrase) && sw_streq(a->subject, b->subject);
}

/* Removes the oldest entry that has no effect. */
static void make_room(void)
{
	size_t i = 0;

	while (i + 1 < list.n_entries && list.entries[i].trouble.effect != SW_EFFECT_NONE)
		i++;
	remove_entry(i);
}

/* Returns whether the list has changed. A node's trouble that finds the list full counts as a change. */
static bool update_entry(struct entry entry, const char *detail)
{
	size_t i = 0, n_with_subject = 0;
	bool is_new;

	while (i < list.n_entries && !is_same(&list.entries[i].trouble, &entry.trouble))
		n_with_subject += list.entries[i++].trouble.scope != SW_TROUBLE_NODE;
	if (sw_is_empty(detail)) {
		if (i == list.n_entries)
			return false;
		remove_entry(i);
		return true;
	}
	if (entry.trouble.scope != SW_TROUBLE_NODE &&
	    (i == SW_TROUBLES_MAX || n_with_subject == SW_TROUBLES_MAX / 2))
		return false;
	if (i == SW_TROUBLES_MAX) {
		if (entry.trouble.effect == SW_EFFECT_NONE)
			return true;
		make_room();
		i = list.n_entries;
	}
	snprintf(entry.trouble.detail, sizeof entry.trouble.detail, "%s", detail);
	is_new = i == list.n_entries ||
		 !sw_streq(list.entries[i].trouble.detail, entry.trouble.detail);
	list.n_entries += i == list.n_entries;
	list.entries[i] = entry;
	list.version += is_new;
	return is_new;
}

static void record(struct entry entry, const char *detail)
{
	const struct sw_trouble *t = &entry.trouble;
	/* A zeroed pair ends the list. */
	const struct sw_kv subject =
		*t->subject != 0 ? SW_STR("name", t->subject) : (struct sw_kv){0};
	bool has_changed;

	pthread_mutex_lock(&list.lock);
	remove_expired_entries();
	has_changed = update_entry(entry, detail);
	pthread_mutex_unlock(&list.lock);
	if (has_changed && sw_is_empty(detail))
		sw_info("trouble is over", SW_STR("trouble", t->phrase), subject);
	else if (has_changed)
		sw_warn(t->phrase, SW_STR("error", detail), subject);
}

void sw_trouble_set(const char *phrase, const char *detail)
{
	sw_trouble_set_for(SW_TROUBLE_NODE, "", phrase, detail);
}

void sw_trouble_set_for(enum sw_trouble_scope scope, const char *subject, const char *phrase,
			const char *detail)
{
	struct entry entry = {{.phrase = phrase, .scope = scope}, UINT64_MAX};

	snprintf(entry.trouble.subject, sizeof entry.trouble.subject, "%s", subject);
	record(entry, detail);
}

void sw_trouble_set_fault(enum sw_trouble_effect effect, const char *phrase, const char *detail)
{
	record((struct entry){{.phrase = phrase, .effect = effect}, UINT64_MAX}, detail);
}

void sw_trouble_set_result(const char *phrase, int rc, const struct sw_error *err)
{
	sw_trouble_set(phrase, rc != 0 ? err->msg : NULL);
}

void sw_trouble_note(const char *phrase, const char *detail, uint64_t duration_ms)
{
	record((struct entry){{.phrase = phrase}, sw_mono_ms() + duration_ms}, detail);
}

size_t sw_trouble_list(struct sw_trouble ret[SW_TROUBLES_MAX])
{
	size_t n;

	pthread_mutex_lock(&list.lock);
	remove_expired_entries();
	for (n = 0; n < list.n_entries; n++)
		ret[n] = list.entries[n].trouble;
	pthread_mutex_unlock(&list.lock);
	return n;
}

bool sw_trouble_has_effect(enum sw_trouble_effect effect)
{
	bool has_it = false;

	pthread_mutex_lock(&list.lock);
	for (size_t i = 0; i < list.n_entries; i++)
		has_it |= list.entries[i].trouble.effect == effect;
	pthread_mutex_unlock(&list.lock);
	return has_it;
}

uint64_t sw_trouble_version(void)
{
	uint64_t version;

	pthread_mutex_lock(&list.lock);
	remove_expired_entries();
	version = list.version;
	pthread_mutex_unlock(&list.lock);
	return version;
}
