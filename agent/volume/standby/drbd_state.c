#include "agent/volume/standby/drbd_state.h"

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

/* The numbers are on later lines, before the next device. One that is missing counts as 0. */
static uint64_t parse_number(const char *text, const char *label)
{
	const char *found = strstr(text, label), *next = strstr(text, " cs:");

	if (found == NULL || (next != NULL && next < found))
		return 0;
	return strtoull(found + strlen(label), NULL, 10);
}

/* A line is like "1000: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----". */
struct drbd_state drbd_state_parse(const char *text, unsigned minor)
{
	char start[24], link[24], role[16], peer_role[16], disk[16], peer_disk[16], protocol[3],
		flag;
	struct drbd_state s = {0};
	uint64_t percent;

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
	s.is_comparing = sw_skip_prefix(link, "Verify") != NULL;
	s.is_in_sync = (sw_streq(link, "Connected") || s.is_comparing) &&
		       sw_streq(disk, "UpToDate") && sw_streq(peer_disk, "UpToDate");
	s.awaits_bitmap = sw_skip_prefix(link, "WFBitMap") != NULL;
	percent = parse_number(text, s.is_comparing ? "verified:" : "sync'ed:");
	s.percent = percent < 100 ? (unsigned)percent : 99;
	s.has_unequal_blocks = parse_number(text, " oos:") != 0;
	s.read_kib = (uint32_t)parse_number(text, " dr:");
	s.written_kib = (uint32_t)parse_number(text, " dw:");
	return s;
}

uint64_t drbd_hash_uuids(const char *text)
{
	enum { N_UUIDS = 4, N_DIGITS = 16 };
	uint64_t hash = 0;

	for (int n = 0; *text != 0;) {
		if (strspn(text, "0123456789ABCDEF") != N_DIGITS || text[N_DIGITS] != ':') {
			text++; /* a warning may come first */
			continue;
		}
		/* The lowest bit is the node's role. Records store the hash, so it must not change. */
		hash = hash * 1000003 + (strtoull(text, NULL, 16) >> 1);
		text += N_DIGITS;
		if (++n == N_UUIDS)
			return hash | UINT64_C(1) << 63;
	}
	return 0;
}
