/** Decides under which name each piece of a backup comes back. */
#pragma once

#include "manager/volumes/members.h"

struct restore_piece {
	const Pb__BackupSnapshot *snapshot;
	Pb__BackupItem
		*item;       /* as the snapshot describes it, but at the restored project's place */
	char *name;          /* what it is restored as */
	bool awaits_service; /* it is an anonymous volume of a service that does not exist */
	bool is_as_sent;     /* the snapshot has no files of it, because none had been written */
};

struct restore_plan {
	const char *stack;                /* that gets the data, or "" for a volume's restore */
	Pb__BackupSnapshot *own_snapshot; /* what a volume's request says of its snapshot */
	struct restore_piece *pieces;
	size_t n_pieces, cap_pieces;
};

/** Adds to the reply's notes. The plan points into the request. */
int restore_plan_make(const struct store_tx *tx, const Pb__StackRestoreRequest *r,
		      struct restore_plan *ret, Pb__StackRestoreReply *reply,
		      struct sw_error *err) SW_MUST_CHECK;
/** Lists the members of the volume's group, which this makes, or else the one new volume. */
int restore_plan_make_for_volume(struct store_tx *tx, const Pb__VolumeRestoreRequest *r,
				 struct restore_plan *ret, struct sw_error *err) SW_MUST_CHECK;
bool restore_plan_is_agreed(const Pb__VolumeRestoreRequest *r, const char *member);
void restore_plan_fini(struct restore_plan *plan);
/** Returns the piece that becomes `name`, or NULL. */
const struct restore_piece *restore_plan_find(const struct restore_plan *plan, const char *name);
/** Returns what a valid member of `stack` is called in its copy, unless it is anonymous. The caller frees it. */
char *restore_name_in_copy(const char *name, const char *stack, const char *copy);
/** Returns the piece's new name, for messages. The caller frees it. */
char *restore_piece_display_name(const struct restore_piece *piece);
