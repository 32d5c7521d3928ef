#include "agent/cluster/clock_check.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/data/volume_group.h"
#include "proto/node/clock_skew.h"

bool clock_check_against(int64_t leader_clock_ms)
{
	int64_t now_ms = sw_wall_ms();
	int64_t distance_ms = clock_distance_ms(now_ms, leader_clock_ms);
	sw_autofree char *detail = NULL;

	if (distance_ms >= CLOCK_OFF_MS)
		detail = sw_asprintf(
			"its clock is %s %s the leader's. Turn on time synchronization on "
			"both hosts, as with \"timedatectl set-ntp true\"",
			age_text(distance_ms).text,
			now_ms > leader_clock_ms ? "ahead of" : "behind");
	sw_trouble_set("has a clock that is far from the leader's", detail);
	return detail != NULL;
}
