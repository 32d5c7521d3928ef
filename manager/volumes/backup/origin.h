/** The name under which this cluster writes its backups: restic's "host". */
#pragma once

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/store.h"

/** The caller frees the result. */
static inline char *origin_of_cluster(const Pb__Cluster *c)
{
	return *c->backup_origin != 0 ? sw_strdup(c->backup_origin)
				      : sw_strdup(sw_id_format(c->id).text);
}
