// links: project
// seeds: samples listings
// mutations: 8000
/* No listing that passes as valid may lead out of its directory. Each line of input is an entry. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/project/blob.h"
#include "runtime/project/listing.h"

#include <sys/stat.h>

static void check(const Pb__ProjectListing *l)
{
	if (l == NULL || !listing_is_valid(l))
		return;
	for (size_t i = 0; i < l->n_entries; i++) {
		sw_autofree char *path = entry_path_join("/root", l->entries[i]->path),
				 *clean = sw_path_clean(path);

		SW_ASSERT(sw_streq(path, clean));
		for (size_t k = 0; k < l->n_entries; k++)
			if (k != i &&
			    entry_path_below(l->entries[i]->path, l->entries[k]->path) != NULL)
				SW_ASSERT(k < i && S_ISDIR(l->entries[k]->mode));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	sw_automsg Pb__ProjectListing *unpacked = msg_unpack(&pb__project_listing__descriptor, data,
							     size),
				      *l = listing_new();
	sw_autofree char *text = sw_strndup((const char *)data, size);
	sw_autostrv char **lines = sw_strv_split(text, '\n');
	Pb__ProjectEntry e = PB__PROJECT_ENTRY__INIT;

	msg_free((ProtobufCMessage *)blob_parse_index(data, size));
	e.link = "/";
	for (char **line = lines; line != NULL && *line != NULL; line++) {
		e.mode = **line == '@' ? S_IFLNK : S_IFDIR;
		listing_add(l, &e, *line + (**line == '@'));
	}
	check(unpacked);
	check(l);
	return 0;
}
