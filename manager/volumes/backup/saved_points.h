/** Judges whether some runs have saved all of a project's data, just before its deploy. */
#pragma once

#include "manager/store/tx.h"

enum { SAVED_POINTS_FRESH_MS = 10 * 60 * 1000 };

struct saved_points {
	/* The caller sets these, and zeroes the rest. */
	const struct store_tx *tx; /* has the project as it is before the deploy */
	const char *project;
	const char *target; /* of all data without an x-backup */
	bool allows_apart;
	Pb__VolumeReply *const *runs;
	size_t n_runs;

	Pb__SavedPoint **items; /* as in DataChange.backups */
	size_t n_items;
};
void saved_points_fini(struct saved_points *p);

/**
 * Sets `items` to the snapshots that hold `data`, a string vector from project_list_data. Returns
 * SW_ECONFLICT if the runs are not of the project as it is now, and SW_EPRECOND if they have failed.
 */
int saved_points_find(struct saved_points *p, char *const *data,
		      struct sw_error *err) SW_MUST_CHECK;
/** Whether the entry was made with the first of the runs. */
bool saved_points_are_of_entry(const struct saved_points *p, const Pb__DataChange *entry);
