#include "manager/scope/limits.h"

#include "base/assert.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/percent.h"
#include "base/str.h"
#include "proto/msg.h"

#include <stdarg.h>
#include <stdio.h>

#define ITEM_PREFIX "limit of "
#define NO_LIMITS   "none"

/* A constraint may have any characters, and must not pass for two limits. */
static bool is_plain_in_limit(unsigned char byte)
{
	return byte != ';' && byte != '%';
}

void limits_add(struct outside_use *use, const char *fmt, ...)
{
	sw_autofree char *text = NULL;
	va_list ap;

	va_start(ap, fmt);
	int len = vasprintf(&text, fmt, ap);

	va_end(ap);
	SW_ASSERT(len >= 0);
	sw_autofree char *escaped = sw_percent_encode(text, is_plain_in_limit);

	use->is_limited = true;
	use->limits = sw_strv_add(use->limits, escaped);
}

char *limits_format_item(const struct outside_use *use)
{
	struct sw_buf item = SW_BUF_INIT(SIZE_MAX / 2);

	sw_buf_addf(&item, ITEM_PREFIX "%s: %s", use->phrase, use->limits == NULL ? NO_LIMITS : "");
	for (char **limit = use->limits; limit != NULL && *limit != NULL; limit++)
		sw_buf_addf(&item, "%s%s", limit != use->limits ? "; " : "", *limit);
	return sw_buf_take(&item);
}

bool limits_item_is_empty(const char *item)
{
	return sw_skip_prefix(item, ITEM_PREFIX) != NULL && sw_ends_with(item, ": " NO_LIMITS);
}

/* Returns the item's list of limits, or NULL if the item is about something else. */
static const char *list_in(const char *item, const char *phrase)
{
	const char *rest = sw_skip_prefix(item, ITEM_PREFIX);

	rest = rest != NULL ? sw_skip_prefix(rest, phrase) : NULL;
	return rest != NULL ? sw_skip_prefix(rest, ": ") : NULL;
}

bool limits_are_recorded(const Pb__ProjectGifts *gifts, const char *phrase)
{
	for (size_t i = 0; gifts != NULL && i < gifts->n_items; i++)
		if (list_in(gifts->items[i], phrase) != NULL)
			return true;
	return false;
}

void limits_copy(Pb__ProjectGifts *gifts, const char *from, const char *to)
{
	const size_t n_items = gifts->n_items;

	for (size_t i = 0; i < n_items; i++) {
		const char *list = list_in(gifts->items[i], from);

		if (list != NULL)
			msg_add(&gifts->items, &gifts->n_items,
				sw_asprintf(ITEM_PREFIX "%s: %s", to, list));
	}
}

static bool is_stricter(const char *held, const char *wanted, const char *comparison)
{
	const char *sign = strstr(wanted, comparison);
	uint64_t held_number, wanted_number;

	if (sign == NULL)
		return false;
	size_t prefix_len = (size_t)(sign - wanted) + strlen(comparison);

	if (strncmp(held, wanted, prefix_len) != 0 ||
	    !sw_parse_u64(held + prefix_len, UINT64_MAX, &held_number) ||
	    !sw_parse_u64(wanted + prefix_len, UINT64_MAX, &wanted_number))
		return false;
	return strchr(comparison, '>') != NULL ? held_number > wanted_number
					       : held_number < wanted_number;
}

static bool meets(const struct outside_use *use, const char *wanted)
{
	/* A constraint compares texts, whatever they look like. */
	bool is_constraint = sw_skip_prefix(wanted, NODE_LIMIT) != NULL;

	for (char **held = use->limits; held != NULL && *held != NULL; held++) {
		if (sw_streq(*held, wanted))
			return true;
		if (!is_constraint &&
		    (is_stricter(*held, wanted, " >= ") || is_stricter(*held, wanted, " <= ")))
			return true;
	}
	return false;
}

static char *find_unmet_in(const char *list, const struct outside_use *use)
{
	sw_autostrv char **limits = sw_streq(list, NO_LIMITS) ? NULL : sw_strv_split(list, ';');

	for (char **limit = limits; limit != NULL && *limit != NULL; limit++) {
		const char *wanted = sw_skip_prefix(*limit, " ") ?: *limit;

		if (!meets(use, wanted))
			return sw_strdup(wanted);
	}
	return NULL;
}

char *limits_find_unmet(const Pb__ProjectGifts *gifts, const char *phrase,
			const struct outside_use *use)
{
	sw_autofree char *first = NULL;

	for (size_t i = 0; use->is_limited && gifts != NULL && i < gifts->n_items; i++) {
		const char *list = list_in(gifts->items[i], phrase);
		sw_autofree char *unmet = list != NULL ? find_unmet_in(list, use) : NULL;

		if (list != NULL && unmet == NULL)
			return NULL;
		if (first == NULL)
			first = take_ptr(&unmet);
	}
	return take_ptr(&first);
}
