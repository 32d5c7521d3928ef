/** Knows a database by the port that it listens on. */
#pragma once

#include <stdint.h>

/** Returns a name such as "PostgreSQL", or NULL unless that is the usual port of a database, and of little else. */
const char *database_name_of_port(uint32_t port);
