/** The settings that lead visitors to a node that works (docs/operate/entry.md). No I/O. */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

/** A node that has this label with the value "off" is never chosen. */
#define ENTRY_LABEL "swarm.entry"
/** What the provider calls a node. Only an operator can set it, since a worker is not trusted. */
#define ENTRY_ID_LABEL "swarm.entry.id"

enum { ENTRY_ADDRESSES_MAX = 16 };

/** These two accept NULL, and return defaults for what is absent. */
const Pb__EntrySettings *entry_settings(const Pb__Cluster *c);
const Pb__EntryState *entry_state(const Pb__Cluster *c);
/** Whether the cluster has a hook that is not paused. */
bool entry_hook_is_on(const Pb__Cluster *c);
bool entry_excludes_node(const Pb__Node *n);
/** Returns the value of ENTRY_ID_LABEL, or "". */
const char *entry_id_of_node(const Pb__Node *n);
/** Accepts one IPv4 or IPv6 address at which a host can be reached from outside. */
int entry_check_address(const char *text, struct sw_error *err) SW_MUST_CHECK;
