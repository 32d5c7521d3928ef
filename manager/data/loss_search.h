/** What the search for losses (losses.c) shares with the judgment of each place (loss_judge.c). */
#pragma once

#include "manager/data/heirs.h"
#include "manager/data/internal.h"

enum absence {
	ABSENCE_NONE,    /* the service stays */
	ABSENCE_NEW,     /* this transaction removes it */
	ABSENCE_EARLIER, /* an earlier one has, as `down` does */
	ABSENCE_ORPHAN,  /* the files no longer have it, but it goes on running */
};

/* Some data at a place that it had before the transaction. All members are borrowed. */
struct sighting {
	const Pb__VolumeCopy *copy;
	const Pb__DataPlace *place;
	const Pb__Service *service; /* as stored; NULL if it has been deleted */
	enum absence absence;
};

struct search {
	struct data_review *review;
	struct heirs heirs;
	/* Data's name -> a changed service that mounts it after the transaction. */
	struct sw_strmap writers, readers;
	struct sw_strmap
		idle_writers;     /* those that are scaled to 0, and so keep nothing in sight */
	struct ordered_map pairs; /* the set of (copy, hash of what replaces it) */
	struct sw_strmap
		known_heirs; /* a removed service's name -> the heir of one of its places */
	bool has_asked_for_heirs;
	int64_t end_of_down_ms; /* from review_find_end_of_down */
	int64_t down_ms;        /* when that `down` removed the project's services, or -1 */
};

/** Notes what a changed service mounts after the transaction. Call this for all before judging any. */
void loss_judge_add_mounter(struct search *search, const Pb__Service *s);
/** Adds a loss if the heir goes on without the data, and a risk if its image can't use the data. */
void loss_judge(struct search *search, const struct sighting *was, const Pb__Service *heir);
