#include "proto/volume_name.h"

#include "base/digest.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"

#include <inttypes.h>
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

bool anonymous_volume_belongs_to(const char *name, const char *id)
{
	sw_autofree char *owner = anonymous_volume_owner(name);

	return owner != NULL && sw_streq(owner, id);
}

/* Stored volumes are found by this name, so its derivation must never change. */
char *slot_volume_name(const struct volume_slot *slot, const char *target)
{
	sw_autofree char *clean = sw_path_clean_absolute(target);
	sw_autofree char *key =
		sw_asprintf("%u %" PRIu64 " %s", slot->number, slot->generation, clean);
	uint8_t digest[SW_SHA256_SIZE];
	uint64_t number = 0;

	sw_sha256_of(key, strlen(key), digest);
	for (size_t i = 0; i < sizeof number; i++)
		number = number << 8 | digest[i];
	return sw_asprintf(ANONYMOUS_PREFIX "%s-%" PRIu64, sw_id_format(slot->service_id).text,
			   number);
}

char *adopted_volume_name(const struct volume_slot *slot, const char *target)
{
	sw_autofree char *clean = sw_path_clean_absolute(target);

	return sw_asprintf("adopted-%016" PRIx64 "-%u-%016" PRIx64, slot->name_hash, slot->number,
			   sw_hash_str(clean));
}

bool anonymous_volumes_correspond(const char *a, const char *b)
{
	return volume_name_is_anonymous(a) && volume_name_is_anonymous(b) &&
	       sw_streq(strrchr(a, '-'), strrchr(b, '-'));
}
