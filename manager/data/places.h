/**
 * Lists what a task finds under each of its paths. Ties (proto/local_data.h) say what holds a task to
 * a node. Places say what it sees: they leave out the volumes of earlier images, and include mounts
 * that hold no data.
 */
#pragma once

#include "base/strmap.h"
#include "proto/data/data_mark.h"
#include "proto/local_data.h"

struct place {
	char *target; /* clean and absolute */
	char *name;   /* as in VolumeCopy; NULL if the managers keep no record of what is there */
	const Pb__Mount *mount; /* points into the service; NULL for an anonymous volume */
	bool holds_data;        /* false for a host path that is only read */
	bool is_writable;
};

struct places {
	struct sw_strmap by_target; /* -> struct place, owned */
	struct sw_strmap by_name;   /* -> a writable place if there is one */
};

/**
 * Returns the places of a new task in the slot. Its image's VOLUME lines are taken from `image` if
 * that is not NULL, and otherwise from what nodes have reported about the service.
 */
struct places places_of_slot(const Pb__Service *service, uint32_t slot,
			     const Pb__ImageFacts *image);
void places_fini(struct places *p);

static inline size_t places_count(const struct places *p)
{
	return p->by_target.n_entries;
}

/** The places are sorted by target. */
static inline const struct place *places_nth(const struct places *p, size_t i)
{
	return p->by_target.entries[i].value;
}

/** `target` must be clean. These return NULL if there is no such place. */
const struct place *places_find_target(const struct places *p, const char *target);
const struct place *places_find_name(const struct places *p, const char *name);
/** Returns the place's name, or for one without a record, such as a cache, its source or "". */
const char *place_source(const struct place *p);
bool places_have_source_of(const struct places *list, const struct place *p);
/** If `name` is among the places, but other data is at `target`, returns the latter. Otherwise NULL. */
const struct place *places_find_usurper(const struct places *p, const char *name,
					const char *target);

/** How many of the service's slots are examined, so that a huge service deploys quickly. */
uint32_t places_count_slots(const Pb__Service *service);
/** Whether the place shows all of a directory, so that it can be copied or replaced as a whole. */
bool place_is_whole_directory(const struct place *p);
/** Whether one of two different, clean paths is inside the other. */
bool targets_are_nested(const char *a, const char *b);

/** Describes the place in a form that outlasts the service. The caller frees the result. */
Pb__DataPlace *place_record(const struct place *p, const char *stack, const Pb__Service *service,
			    uint32_t slot);
/** Returns the service's `image` line, with its variables replaced. The caller frees the result. */
char *service_image_line(const Pb__ServiceSpec *spec);
/** How many of its tasks can write at once. Jobs don't count, since they take turns with servers. */
uint32_t service_count_writers(const Pb__Service *service);
/** Whether the service is one whose data outlives its tasks, unlike a plain or one-off container. */
bool service_has_places(const Pb__Service *service);
