/** Lists data of every kind: all that a stack uses, or all that a node has. */
#pragma once

#include "manager/sched/sched.h"

/** Also works while the stack is down, for its directories and the volumes that it declared. */
void listing_add_stack(const struct store *s, const char *stack, int64_t now_ms,
		       Pb__DataListReply *reply);
/** Sets each item's fate by trying its move in a transaction that is then dropped. */
void listing_add_node(const struct store *s, const struct sched *sched, uint64_t node_id,
		      bool leave_other_data, int64_t now_ms, Pb__DataListReply *reply);
/** Adds an item. It is stranded if there is an obstacle. */
Pb__DataItem *listing_add(Pb__DataListReply *reply, const char *kind, const char *name,
			  char *owned_obstacle);
/** Whether `stack data` lists the copy, if it has been written to. */
bool listing_copy_belongs_to(const struct store *s, const Pb__VolumeCopy *c,
			     const char *stack_name);
