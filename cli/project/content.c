/* Reads the sources that are sent, within the limits. A cache spares reading unchanged ones. */
#include "base/record.h"
#include "cli/project/internal.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/output/human.h"
#include "proto/data/project_mount.h"

#include <fcntl.h>
#include <stdio.h>

/* ---- the cache: for each source, a file with the digest of a scan, and then its tree ---- */

static char *cache_path(const struct source *source)
{
	const char *cache = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");
	struct sw_id_text name = sw_id_format(sw_hash_str(source->real_path));

	if (!sw_is_empty(cache))
		return sw_asprintf("%s/swarm/projects/%s", cache, name.text);
	return sw_is_empty(home) ? NULL
				 : sw_asprintf("%s/.cache/swarm/projects/%s", home, name.text);
}

static char *cache_key(const struct source *source, char ret[SW_SHA256_HEX_SIZE])
{
	const struct pack *p = &source->pack;
	uint8_t input[sizeof p->key + sizeof p->scan.stamp + sizeof source->sent_owner];

	memcpy(input, p->key, sizeof p->key);
	memcpy(input + sizeof p->key, p->scan.stamp, sizeof p->scan.stamp);
	memcpy(input + sizeof p->key + sizeof p->scan.stamp, source->sent_owner,
	       sizeof source->sent_owner);
	return sw_sha256_hex(input, sizeof input, ret);
}

static bool read_cache(struct source *source)
{
	sw_autofree char *path = cache_path(source), *text = NULL;
	char key[SW_SHA256_HEX_SIZE];
	const char *tree;

	if (path == NULL || sw_record_read(path, 256, &text, NULL, NULL) != 0)
		return false;
	tree = sw_skip_prefix(text, cache_key(source, key));
	if (tree == NULL || !project_tree_is_valid(tree))
		return false;
	memcpy(source->pack.tree, tree, sizeof source->pack.tree);
	return true;
}

static void write_cache(const struct source *source)
{
	enum { WORTHWHILE_ENTRIES = 100, WORTHWHILE_BYTES = 1 << 20 };
	const struct scan *scan = &source->pack.scan;
	char key[SW_SHA256_HEX_SIZE];
	sw_autofree char *path = cache_path(source),
			 *dir = path != NULL ? entry_path_parent(path) : NULL;
	sw_autofree char *text = sw_asprintf("%s%s", cache_key(source, key), source->pack.tree);

	if (path != NULL && !scan->is_fresh &&
	    (scan->listing->n_entries >= WORTHWHILE_ENTRIES || scan->n_bytes >= WORTHWHILE_BYTES) &&
	    sw_mkdir_p(dir, 0700, NULL) == 0)
		(void)!sw_write_file_nosync(path, text, strlen(text), 0600, NULL);
}

int source_build_pack(struct source *source, struct sw_error *err)
{
	int rc;

	if (source->pack.index.data != NULL)
		return 0;
	rc = pack_build(&source->pack, err);
	if (rc == 0)
		write_cache(source);
	return rc;
}

/* ---- limits ---- */

static uint64_t weigh(const struct scan *scan, const char *dir, bool by_bytes)
{
	uint64_t weight = 0;

	for (size_t i = 0; scan->listing != NULL && i < scan->listing->n_entries; i++)
		if (entry_path_below(scan->listing->entries[i]->path, dir) != NULL)
			weight += by_bytes ? scan->listing->entries[i]->size : 1;
	return weight;
}

/* Returns the deepest directory that has more than half of the weight. It holds the median. */
static char *find_heaviest_dir(const struct scan *scan, bool by_bytes)
{
	uint64_t half = weigh(scan, "", by_bytes) / 2, sum = 0;
	size_t median = 0;
	char *dir;

	SW_ASSERT(scan->listing != NULL);
	while ((sum += by_bytes ? scan->listing->entries[median]->size : 1) <= half)
		median++;
	dir = entry_path_parent(scan->listing->entries[median]->path);
	while (weigh(scan, dir, by_bytes) <= half) {
		sw_autofree char *child = dir;

		dir = entry_path_parent(child);
	}
	return dir;
}

static int check_limits(const struct sending *s, struct sw_error *err)
{
	uint64_t n_bytes = 0, n_entries = 0, weight;
	const struct scan *largest = &s->sources[0].pack.scan;
	sw_autofree char *dir = NULL, *name = NULL;
	char amount[32];
	bool by_bytes;

	for (size_t i = 0; i < s->n_sources; i++)
		if (s->sources[i].pack.scan.listing != NULL) {
			n_bytes += s->sources[i].pack.scan.n_bytes;
			n_entries += s->sources[i].pack.scan.listing->n_entries;
		}
	by_bytes = n_bytes > PROJECT_BYTES_MAX;
	if (!by_bytes && n_entries <= PROJECT_ENTRIES_MAX)
		return 0;
	for (size_t i = 1; i < s->n_sources; i++)
		if (weigh(&s->sources[i].pack.scan, "", by_bytes) > weigh(largest, "", by_bytes))
			largest = &s->sources[i].pack.scan;
	dir = find_heaviest_dir(largest, by_bytes);
	name = entry_path_join(largest->name, dir);
	weight = weigh(largest, dir, by_bytes);
	if (by_bytes)
		human_binary_size(weight, amount);
	else
		snprintf(amount, sizeof amount, "%llu files", (unsigned long long)weight);
	return sw_fail(err, SW_ETOOBIG,
		       "a stack can send at most %d GiB in %d files; the largest part is %s, with "
		       "%s or more. "
		       "Put it in an image or a volume, or mount less",
		       PROJECT_BYTES_MAX >> 30, PROJECT_ENTRIES_MAX, name, amount);
}

/* ---- reading ---- */

static void exclude(struct source *source, const char *place)
{
	const char *inner = entry_path_below(place, source->place);

	if (!sw_is_empty(inner))
		source->excluded = sw_strv_add(source->excluded, inner);
}

static bool has_service_with_user(const Pb__StackSpec *spec, uint32_t uid)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const char *user = spec->services[i]->task->container->user;
		sw_autofree char *name = sw_strndup(user, strcspn(user, ":"));
		uint64_t number;

		if (sw_parse_u64(name, UINT32_MAX, &number) && number == uid)
			return true;
	}
	return false;
}

/*
 * A colleague's files have another owner without anybody having meant it, and containers could no
 * longer write to them. A service that runs as that owner shows that it is meant.
 */
static void keep_first_owner(const struct sending *s, struct source *source)
{
	const Pb__ProjectIdentity *here = s->here, *first = s->identity;
	const Pb__ProjectListing *l = source->pack.scan.listing;

	if (first == NULL || !source_is_shared(s, source) ||
	    (here->uid != first->uid && has_service_with_user(s->stack->spec, here->uid)))
		return;
	source->sent_owner[0] = (int64_t)first->uid + 1;
	source->sent_owner[1] = (int64_t)first->gid + 1;
	for (size_t i = 0; i < l->n_entries; i++) {
		Pb__ProjectEntry *e = l->entries[i];

		if (e->uid != here->uid)
			continue;
		e->uid = first->uid;
		e->gid = e->gid == here->gid ? first->gid : e->gid;
	}
}

static bool is_reset(const struct sending *s, const char *place)
{
	for (size_t i = 0; i < s->n_sources; i++)
		if (s->sources[i].is_reset && sw_streq(s->sources[i].place, place))
			return true;
	return false;
}

/* Data is not sent as a part of the directory around it either. */
static int scan_source(const struct sending *s, struct source *source, struct sw_error *err)
{
	const Pb__Project *project = s->cluster->project;
	int rc;

	for (size_t i = 0; i < s->n_sources; i++)
		if (s->sources[i].kind != PB__PROJECT_SOURCE_KIND__SOURCE_SENT)
			exclude(source, s->sources[i].place);
	for (size_t i = 0; i < project->n_sources; i++) {
		sw_autofree char *place =
			project_source_path(s->stack->spec->name, project->sources[i]->name);

		if (project->sources[i]->kind != PB__PROJECT_SOURCE_KIND__SOURCE_SENT &&
		    !is_reset(s, place))
			exclude(source, place);
	}
	source->pack = (struct pack){.path = source->real_path,
				     .scan = {source->shown_name, source->excluded}};
	project_key_derive(project->key.data, project->key.len, source->place, source->pack.key);
	rc = scan_run(&source->pack.scan, AT_FDCWD, source->real_path, err);
	if (rc == 0 && source->pack.scan.first_special != NULL)
		reporter_warn(s->out,
			      "%s/%s is not sent, and neither is any other socket, pipe or device",
			      source->shown_name, source->pack.scan.first_special);
	keep_first_owner(s, source);
	return check_limits(s, err) ?: rc;
}

static int digest_source(const struct sending *s, struct source *source, struct sw_error *err)
{
	(void)s;
	return read_cache(source) ? 0 : source_build_pack(source, err);
}

static int for_each_source(struct sending *s,
			   int (*step)(const struct sending *, struct source *, struct sw_error *),
			   struct sw_error *err)
{
	for (size_t i = 0; i < s->n_sources; i++) {
		struct source *source = &s->sources[i];
		int rc = source_has_content(source) ? step(s, source, err) : 0;

		if (rc == 0)
			continue;
		if (s->local_node_id == 0 || source->is_recorded)
			return rc;
		reporter_warn(s->out, "%s is not sent, so only this node has it: %s",
			      source->shown_name, err->msg);
		source->kind = PB__PROJECT_SOURCE_KIND__SOURCE_HOST;
		pack_fini(&source->pack);
	}
	return 0;
}

/* All are scanned first, so that a project past the limits is refused at once. */
int sources_read(struct sending *s, struct sw_error *err)
{
	return for_each_source(s, scan_source, err) ?: for_each_source(s, digest_source, err);
}
