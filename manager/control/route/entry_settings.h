/** Checks a change of Cluster.entry against the cluster's nodes and services. */
#pragma once

#include "manager/store/store.h"

/** Adds warnings to `reply`. Settings that are absent or unchanged always pass. */
int entry_settings_check(const struct store *store, const Pb__EntrySettings *requested,
			 Pb__IdReply *reply, struct sw_error *err) SW_MUST_CHECK;
