#include "proto/volume_name.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

#include <string.h>

#define ANONYMOUS_PREFIX "anon-"

char *anonymous_volume_name(const char *container_id, size_t mount_index)
{
	return sw_asprintf(ANONYMOUS_PREFIX "%s-%zu", container_id, mount_index);
}

char *anonymous_volume_owner(const char *name)
{
	const char *id = sw_skip_prefix(name, ANONYMOUS_PREFIX),
		   *dash = id != NULL ? strrchr(id, '-') : NULL;

	if (dash == NULL || dash[1] == 0 || dash[1 + strspn(dash + 1, "0123456789")] != 0)
		return NULL;
	return sw_strndup(id, (size_t)(dash - id));
}

bool volume_name_is_anonymous(const char *name)
{
	sw_autofree char *owner = anonymous_volume_owner(name);
	uint64_t task_id;

	return owner != NULL && sw_id_parse(owner, &task_id);
}
