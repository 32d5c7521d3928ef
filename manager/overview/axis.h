/**
 * Lays out one axis of the dashboard's grid. The items on an axis are either nodes or services, and
 * they are arranged in a limited number of lines (columns or rows). If there are too many items,
 * the healthy ones are combined into shared lines, called folds. Items that need attention get
 * lines of their own as long as there is room. This module does no I/O.
 */
#pragma once

#include "proto/overview.pb-c.h"

#include <stdbool.h>

enum { AXIS_LINES_MIN = 8, AXIS_LINES_MAX = 64, AXIS_HIDDEN = -1 };

/** When lines are scarce, items with a higher priority are the first to get a separate line. */
enum axis_priority {
	AXIS_PRIORITY_HEALTHY,
	/* a service being updated, or a node that is drained or has a failing task */
	AXIS_PRIORITY_NOTEWORTHY,
	AXIS_PRIORITY_PROBLEM,
	AXIS_PRIORITY_SEARCH_MATCH
};

struct axis_item {
	uint64_t id;
	char *group; /* such as a service's stack or a node's zone */
	char *name;
	enum axis_priority priority; /* set before axis_arrange */
	int line; /* set by axis_arrange; AXIS_HIDDEN if the item is outside the range shown */
};

struct axis_line {
	/* Identifies the line: the ID of its item, or a made-up ID if it is a fold. */
	uint64_t key;
	size_t first; /* index of the line's first item */
	size_t last;  /* index of the line's last item */
	/* Items between `first` and `last` are not counted if they have lines of their own. */
	uint32_t n_items;
	bool is_fold;
};

/** A zeroed struct is empty. */
struct axis {
	struct axis_item *items;
	size_t n_items, cap_items;
	struct axis_line lines[AXIS_LINES_MAX];
	size_t n_lines;
};

void axis_clear(struct axis *a);
void axis_add(struct axis *a, uint64_t id, const char *group, const char *name);
void axis_sort(struct axis *a);
/**
 * Arranges the items of `range` (a fold that the user has expanded) in at most `max_lines` lines.
 * Uses all items if `range` is NULL, or if the range's first or last item no longer exists.
 */
void axis_arrange(struct axis *a, const Pb__OverviewRange *range, size_t max_lines);
/** Builds the heading of a line. The caller frees the result. */
Pb__OverviewHeading *axis_heading(const struct axis *a, size_t line);
