/** The data that a change takes from a service, while that service or its heir goes on without it. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Owns all that it points to, so it stays valid while the transaction is edited further. */
struct loss {
	char *from; /* the data, as in VolumeCopy.name */
	uint64_t node_id;
	Pb__DataPlace *place; /* where it was */

	uint64_t heir_id;  /* the service that goes on: the same one, or one that takes its place */
	char *heir;        /* its name */
	char *target;      /* where the heir has other data instead, or else the old target */
	char *to;          /* that data; NULL if there is none that the managers keep records of */
	char *replacement; /* a phrase for what is at `target`; NULL if nothing is mounted there */
	char *keeper;      /* the name of a service that goes on using `from`, or NULL */

	bool is_written;      /* if not, there is no risk, but carrying it is harmless */
	bool is_older;        /* tasks have used `to` before; otherwise it starts empty */
	bool is_same_service; /* the heir has the same ID */
	bool is_guess; /* the heir has another key and another image, so only its path is the same */
	bool is_superseded; /* a service has written to `to` since the data's last use */
	bool keeper_only_reads;
	bool keeper_is_orphan; /* the files no longer have it, but the deploy leaves it running */
	bool can_carry;        /* both are whole directories, and `to` is Swarm's own */
	bool has_rival;        /* another service has data of its own in `to` */
	bool is_carried;       /* set by whoever begins the copy */
};

struct losses {
	struct loss *items;
	size_t n, cap;
};
void losses_fini(struct losses *list);

/** Whether --carry-data applies to the loss. That option never copies files to another path. */
bool loss_is_for_carry_data(const struct loss *l);
/** Whether that holds for a loss of the data `from`. */
bool losses_offer(const struct losses *list, const char *from);
