/**
 * Finds what a service may write that no backup can hold, although its file does not say that it needs
 * none. Unlike left_out.h, this goes by the spec alone, so an unchanged spec has the same gaps.
 */
#pragma once

#include "manager/store/tx.h"

struct backup_gap {
	char *name;   /* of the data; it tells gaps apart */
	char *text;   /* what the backups lack, and why */
	char *advice; /* the line that mends it */
	bool is_tie;  /* it is data that holds a task (local_data.h) */
};

struct backup_gaps {
	struct backup_gap *items;
	size_t n, cap;
};

/** `stack` has the policies that apply to the service. */
struct backup_gaps backup_gaps_of_service(const struct store_tx *tx, const Pb__Stack *stack,
					  const Pb__Service *s);
void backup_gaps_fini(struct backup_gaps *gaps);
/**
 * Returns the name of the mount's volume, if no node reports on that and yet its files would be missed.
 * Otherwise returns NULL. The caller frees it.
 */
char *backup_gaps_name_untracked(const Pb__Service *s, const Pb__Mount *m);
/** Returns the name that a gap at a volume's mount has. The caller frees it. */
char *backup_gaps_name_volume(const Pb__Service *s, const Pb__Mount *m);
