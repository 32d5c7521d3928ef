#include "agent/volume/drbd_state.h"

#include "base/str.h"

#include <stdio.h>
#include <stdlib.h>

static Pb__SyncContent parse_content(const char *word)
{
	if (sw_streq(word, "UpToDate"))
		return PB__SYNC_CONTENT__CONTENT_CURRENT;
	if (sw_streq(word, "Consistent") || sw_streq(word, "Outdated"))
		return PB__SYNC_CONTENT__CONTENT_PAST;
	return sw_streq(word, "Inconsistent") ? PB__SYNC_CONTENT__CONTENT_PARTIAL
					      : PB__SYNC_CONTENT__CONTENT_NONE;
}

/* The progress is on a later line, before the next device. */
static unsigned parse_percent(const char *text)
{
	const char *progress = strstr(text, "sync'ed:"), *next = strstr(text, " cs:");
	unsigned long percent;

	if (progress == NULL || (next != NULL && next < progress))
		return 0;
	percent = strtoul(progress + strlen("sync'ed:"), NULL, 10);
	return percent < 100 ? (unsigned)percent : 99;
}

/* A line is like "1000: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----". */
struct drbd_state drbd_state_parse(const char *text, unsigned minor)
{
	char start[24], link[24], role[16], peer_role[16], disk[16], peer_disk[16], protocol[3],
		flag;
	struct drbd_state s = {0};

	snprintf(start, sizeof start, "\n%2u: cs:", minor);
	if ((text = strstr(text, start)) == NULL)
		return s;
	text += strlen(start);
	s.exists = true;
	if (sscanf(text, "%23s ro:%15[^/]/%15s ds:%15[^/]/%15s%3c%c", link, role, peer_role, disk,
		   peer_disk, protocol, &flag) != 7)
		return s; /* "cs:Unconfigured" */
	s.is_primary = sw_streq(role, "Primary");
	s.peer_is_primary = sw_streq(peer_role, "Primary");
	s.is_held = flag == 's';
	s.content = parse_content(disk);
	if (!sw_streq(link, "StandAlone"))
		s.link = sw_streq(peer_role, "Unknown") ? LINK_WAITING : LINK_CONNECTED;
	s.is_in_sync = sw_streq(link, "Connected") && sw_streq(disk, "UpToDate") &&
		       sw_streq(peer_disk, "UpToDate");
	s.awaits_bitmap = sw_skip_prefix(link, "WFBitMap") != NULL;
	s.percent = parse_percent(text);
	return s;
}
