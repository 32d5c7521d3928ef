/** Guards the databases that lie in containers' own files, which no move to another node takes along. */
#pragma once

#include "manager/store/store.h"

/** Fails with SW_EPRECOND if the task's container has a database that somebody would miss. */
int loose_data_check_can_leave(const struct store *s, const Pb__Task *t,
			       struct sw_error *err) SW_MUST_CHECK;
