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

/* Returns whether the list has changed. A trouble that finds the list full counts as a change. */
static bool update_entry(const char *phrase, const char *detail, uint64_t ends_ms)
{
	struct entry entry = {.trouble.phrase = phrase, .ends_ms = ends_ms};
	size_t i = 0;
	bool is_new;

	while (i < list.n_entries && !sw_streq(list.entries[i].trouble.phrase, phrase))
		i++;
	if (sw_is_empty(detail)) {
		if (i == list.n_entries)
			return false;
		remove_entry(i);
		return true;
	}
	if (i == SW_TROUBLES_MAX)
		return true;
	snprintf(entry.trouble.detail, sizeof entry.trouble.detail, "%s", detail);
	is_new = i == list.n_entries ||
		 !sw_streq(list.entries[i].trouble.detail, entry.trouble.detail);
	list.n_entries += i == list.n_entries;
	list.entries[i] = entry;
	list.version += is_new;
	return is_new;
}

static void record(const char *phrase, const char *detail, uint64_t ends_ms)
{
	bool has_changed;

	pthread_mutex_lock(&list.lock);
	remove_expired_entries();
	has_changed = update_entry(phrase, detail, ends_ms);
	pthread_mutex_unlock(&list.lock);
	if (has_changed && sw_is_empty(detail))
		sw_info("trouble is over", SW_STR("trouble", phrase));
	else if (has_changed)
		sw_warn(phrase, SW_STR("error", detail));
}

void sw_trouble_set(const char *phrase, const char *detail)
{
	record(phrase, detail, UINT64_MAX);
}

void sw_trouble_set_result(const char *phrase, int rc, const struct sw_error *err)
{
	sw_trouble_set(phrase, rc != 0 ? err->msg : NULL);
}

void sw_trouble_note(const char *phrase, const char *detail, uint64_t duration_ms)
{
	record(phrase, detail, sw_mono_ms() + duration_ms);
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

uint64_t sw_trouble_version(void)
{
	uint64_t version;

	pthread_mutex_lock(&list.lock);
	remove_expired_entries();
	version = list.version;
	pthread_mutex_unlock(&list.lock);
	return version;
}
