// links: image
// seeds: samples tar_entries
// mutations: 200
/*
 * Fuzzes the handling of image layers, using tar archives with arbitrary entries. The input gives
 * each entry's type, name, link target and size, and can overwrite bytes anywhere in the entry's
 * header. Checksums are computed here, since the fuzzer would never guess them.
 *
 * For every archive, the fuzzer writes a "split file", which records how to rebuild the archive
 * from its unpacked files. One archive in sixteen is also unpacked and rebuilt, and the result must
 * equal the original. Unpacking starts a process, and is too slow to do every time. The fuzzer must
 * run as root in order to unpack.
 */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/split.h"
#include "runtime/image/unpack.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BLOCK_BYTES = 512, TAR_MAX_BYTES = 256 << 10, NAME_FIELD_BYTES = 100 };

/* Offsets of the fields in a ustar header. */
enum {
	MODE_OFFSET = 100,
	SIZE_OFFSET = 124,
	CHECKSUM_OFFSET = 148,
	TYPE_OFFSET = 156,
	LINK_OFFSET = 157,
	MAGIC_OFFSET = 257,
};

/* In the input, each entry starts with a byte that holds its type and two flags. */
enum { TYPE_MASK = 0x1f, LARGE_FILE = 0x20, CORRUPT_HEADER = 0x40 };

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

struct input {
	const uint8_t *p;
	size_t remaining;
};

static uint8_t next_byte(struct input *in)
{
	if (in->remaining == 0)
		return 0;
	in->remaining--;
	return *in->p++;
}

/*
 * Reads a length-prefixed name into `field`. If the top bit of the prefix is set, the rest of the
 * field is filled with the last character of the name.
 */
static void read_name(struct input *in, uint8_t *field)
{
	uint8_t length_byte = next_byte(in);
	size_t len = length_byte & 0x3f;

	for (size_t i = 0; i < len; i++)
		field[i] = next_byte(in);
	if ((length_byte & 0x80) != 0 && len > 0)
		memset(field + len, field[len - 1], NAME_FIELD_BYTES - len);
}

static void set_checksum(uint8_t *header)
{
	unsigned sum = 0;

	memset(header + CHECKSUM_OFFSET, ' ', 8);
	for (size_t i = 0; i < BLOCK_BYTES; i++)
		sum += header[i];
	snprintf((char *)header + CHECKSUM_OFFSET, 8, "%06o", sum);
}

/* Writes an entry's header and content, and returns the number of bytes that they occupy. */
static size_t add_entry(struct input *in, uint8_t *header)
{
	static const char types[] = "0012345567gxLKSA0V"; /* common types appear more than once */
	uint8_t type_and_flags = next_byte(in);
	size_t size;

	memset(header, 0, BLOCK_BYTES);
	read_name(in, header);
	header[TYPE_OFFSET] = (uint8_t)types[(type_and_flags & TYPE_MASK) % (sizeof types - 1)];
	if (header[TYPE_OFFSET] == '1' || header[TYPE_OFFSET] == '2') /* a hard or symbolic link */
		read_name(in, header + LINK_OFFSET);
	size = (size_t)next_byte(in) * ((type_and_flags & LARGE_FILE) != 0 ? 97 : 1);
	snprintf((char *)header + MODE_OFFSET, 8, "%07o", 0644);
	snprintf((char *)header + SIZE_OFFSET, 12, "%011zo", size);
	memcpy(header + MAGIC_OFFSET, "ustar\00000", 8);
	if ((type_and_flags & CORRUPT_HEADER) != 0)
		for (uint8_t offset = next_byte(in), k = 0; k < 4; k++)
			header[(offset * 2 + k) % BLOCK_BYTES] = next_byte(in);
	set_checksum(header);
	for (size_t i = 0; i < size; i++)
		header[BLOCK_BYTES + i] = in->remaining > 0 ? next_byte(in) : (uint8_t)i;
	return BLOCK_BYTES + (size + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

static size_t make_tar(const uint8_t *p, size_t n, uint8_t *tar)
{
	struct input in = {p, n};
	size_t offset = 0;

	while (in.remaining > 0 && offset < TAR_MAX_BYTES / 2)
		offset += add_entry(&in, tar + offset);
	return offset + 2 * BLOCK_BYTES;
}

static int hash_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	sw_sha256_add(ctx, p, n);
	return 0;
}

/* Rebuilds the archive from the files in `dir`, and checks that its digest is unchanged. */
static void check_rebuild(const char *dir, const char *split_path, const char *original_digest)
{
	struct sw_sha256 *h = sw_sha256_new();
	uint8_t digest[SW_SHA256_SIZE];
	char hex[SW_SHA256_HEX_SIZE];
	struct sw_error err;
	int rc = img_split_rebuild(split_path, dir, hash_sink, h, &err);

	sw_sha256_end(h, digest);
	for (size_t i = 0; i < sizeof digest; i++)
		snprintf(hex + 2 * i, 3, "%02x", digest[i]);
	if (rc == 0 && !sw_streq(hex, original_digest + strlen("sha256:")))
		abort();
	if (rc != 0 && rc != SW_EUNSUPP)
		abort();
}

static void check_entry(void *ctx, const struct img_split_entry *entry)
{
	(void)ctx;
	if (*entry->path == 0 || *entry->path == '/' || strstr(entry->path, "/../") != NULL)
		abort();
}

static void write_split_file(const char *path, const uint8_t *tar, size_t n)
{
	struct img_split *s = NULL;
	struct sw_error err;

	if (img_split_new(path, &s, &err) != 0)
		abort();
	/* Feed the archive in pieces that are not aligned to blocks. */
	for (size_t offset = 0; offset < n; offset += 700)
		img_split_add(s, tar + offset, n - offset < 700 ? n - offset : 700);
	if (img_split_end(s, &err) != 0)
		return;
	if (img_split_list(path, check_entry, NULL, &err) == SW_ECORRUPT || unlink(path) != 0)
		abort();
}

static void unpack_and_rebuild(const char *dir, const char *split_path, const uint8_t *tar,
			       size_t n)
{
	const struct tar_limits limits = {.max_bytes = 1 << 20, .max_entries = 100};
	struct img_unpack_result result;
	struct img_unpack *u = NULL;
	struct sw_error err;

	if (img_unpack_start(dir, TAR_MODE_LAYER, &limits, &u, &err) != 0)
		abort();
	if (img_unpack_feed(u, tar, n, &err) != 0)
		img_unpack_abort(u);
	else if (img_unpack_end(u, &result, &err) == 0)
		check_rebuild(dir, split_path, result.diff_id);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static uint8_t tar[TAR_MAX_BYTES];
	static unsigned n_runs;
	char temp_dir[] = "/tmp/fuzz-tar-XXXXXX";
	struct sw_error err;
	size_t tar_size;

	memset(tar, 0, sizeof tar);
	tar_size = make_tar(p, n, tar);
	if (mkdtemp(temp_dir) == NULL)
		abort();
	sw_autofree char *dir = sw_asprintf("%s/root", temp_dir);
	sw_autofree char *split_path = sw_asprintf("%s/root.split", temp_dir);
	if (mkdir(dir, 0700) != 0)
		abort();
	write_split_file(split_path, tar, tar_size);
	if (n_runs++ % 16 == 0)
		unpack_and_rebuild(dir, split_path, tar, tar_size);
	if (sw_remove_tree(temp_dir, &err) != 0)
		abort();
	return 0;
}
