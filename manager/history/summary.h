/**
 * Adds up the nodes' shares of history into the reply for an operator. The nodes are not trusted.
 * This module does no I/O.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/history.pb-c.h"

struct summary;

/** Checks the request, and chooses the steps. The store must outlive the summary. */
int summary_new(const struct store *s, const Pb__HistoryRequest *request, int64_t now_ms,
		struct summary **ret, struct sw_error *err) SW_MUST_CHECK;
/** What to ask each node. */
const Pb__NodeHistoryRequest *summary_request(const struct summary *s);
/** Whether the node has a share in the reply. */
bool summary_needs_node(const struct summary *s, const Pb__Node *n);
/** Adds a node's answer. If that is NULL, `error` completes a sentence about the node. */
void summary_add_node(struct summary *s, uint64_t node_id, const Pb__NodeHistory *answer,
		      const char *error);
/** Fills an empty reply, and frees the summary. */
void summary_finish(struct summary *owned_summary, Pb__HistoryReply *reply);
