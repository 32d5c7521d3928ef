/** Reads the record of a move from Docker, which is kept in a config (docs/protocols/adopt.md). */
#pragma once

#include "proto/adopt.pb-c.h"

#include <stdbool.h>

/** Followed by a project's name, this is the name of the config that records its move. */
#define ADOPT_RECORD_PREFIX "swarm-adopt."
/** Followed by a project's name, this is the name of the config that holds its PortScope. */
#define PORT_SCOPE_PREFIX "swarm-ports."

enum { ADOPT_ASKED_PORTS_MAX = 64 }; /* a node answers no more calls of one ADOPT_ASK_PORTS */

/** Returns NULL unless the config is a project's current record. The caller frees the result. */
Pb__AdoptRecord *adopt_record_from_config(const Pb__Config *config);
/** Whether the project has moved here, and its ports have answered since. */
bool adopt_record_has_arrived(const Pb__AdoptRecord *r);
/** The projects that moved together, as arguments for a command. The caller frees the result. */
char *adopt_record_list_projects(const Pb__AdoptRecord *r);
