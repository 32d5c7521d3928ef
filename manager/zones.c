/* A cache of the time zones used in job schedules. Each tzdata file is loaded only once. */
#include "manager/internal.h"

#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"

#define ZONES_DIR "/usr/share/zoneinfo"

const struct sw_zone *time_zone_cache_get(void *arg, const char *name)
{
	struct manager *m = arg;
	struct sw_zone *zone = sw_strmap_get(&m->time_zones, name);
	struct sw_error err = {0};
	char *data = NULL;
	size_t size;

	if (zone != NULL || !sw_zone_name_is_valid(name))
		return zone;
	sw_autofree char *path = sw_asprintf("%s/%s", ZONES_DIR, name);
	if (sw_read_file(path, SW_ZONE_MAX_FILE_BYTES, &data, &size, &err) != 0 ||
	    sw_zone_parse(data, size, &zone, &err) != 0) {
		sw_warn("failed to read a time zone", SW_STR("zone", name), SW_ERR(&err));
		free(data);
		return NULL;
	}
	free(data);
	sw_strmap_set(&m->time_zones, name, zone);
	return zone;
}

static void free_zone(void *z)
{
	sw_zone_free(z);
}

void time_zone_cache_close(struct manager *m)
{
	sw_strmap_fini(&m->time_zones, free_zone);
}
