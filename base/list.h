/**
 * An intrusive doubly linked list. A struct sw_list serves both as the list's head and as the link
 * in each element. A head must be initialized with sw_list_init; a link only needs to be zeroed.
 */
#pragma once

#include "base/mem.h"

#include <stdbool.h>

struct sw_list {
	struct sw_list *next, *prev;
};

static inline void sw_list_init(struct sw_list *l)
{
	l->next = l->prev = l;
}

static inline bool sw_list_is_empty(const struct sw_list *l)
{
	return l->next == l;
}

/** Whether the link is currently in a list. */
static inline bool sw_list_is_linked(const struct sw_list *l)
{
	return l->next != NULL && l->next != l;
}

/** Inserts `l` after `anchor`, which is a link or the head. */
static inline void sw_list_insert_after(struct sw_list *anchor, struct sw_list *l)
{
	l->next = anchor->next;
	l->prev = anchor;
	anchor->next->prev = l;
	anchor->next = l;
}

static inline void sw_list_append(struct sw_list *head, struct sw_list *l)
{
	sw_list_insert_after(head->prev, l);
}

/** Does nothing if `l` is not in a list. */
static inline void sw_list_remove(struct sw_list *l)
{
	if (l->next == NULL)
		return;
	l->prev->next = l->next;
	l->next->prev = l->prev;
	l->next = l->prev = NULL;
}

/** Removes and returns the first link, or returns NULL if the list is empty. */
static inline struct sw_list *sw_list_pop(struct sw_list *head)
{
	struct sw_list *l = head->next;

	if (l == head)
		return NULL;
	sw_list_remove(l);
	return l;
}

#define sw_list_entry(l, type, member) container_of(l, type, member)

#define sw_list_each(l, head) for (struct sw_list *l = (head)->next; l != (head); l = l->next)

/** Like sw_list_each, but the loop body may remove `l` (though not its neighbors). */
#define sw_list_each_safe(l, head)                                                \
	for (struct sw_list *l = (head)->next, *_next_##l = l->next; l != (head); \
	     l = _next_##l, _next_##l = l->next)
