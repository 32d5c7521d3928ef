// links: image
/*
 * Fuzzes layers made of arbitrary entries. Every layer is split. Unpacking starts a process (as
 * root), so only one in sixteen is also unpacked and reassembled, which must reproduce the archive.
 * The input describes entries: kind, name, link, size, and bytes anywhere in the header. Checksums
 * are corrected, since the fuzzer would never guess them.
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

enum { BLOCK = 512, TAR_MAX = 256 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

struct input {
	const uint8_t *p;
	size_t n;
};

static uint8_t next_byte(struct input *in)
{
	if (in->n == 0)
		return 0;
	in->n--;
	return *in->p++;
}

/* Reads a length and that many bytes. If the highest bit is set, the last byte is repeated. */
static void read_name(struct input *in, uint8_t *to)
{
	uint8_t head = next_byte(in);
	size_t len = head & 0x3f;

	for (size_t i = 0; i < len; i++)
		to[i] = next_byte(in);
	if ((head & 0x80) != 0 && len > 0)
		memset(to + len, to[len - 1], 100 - len);
}

static void set_checksum(uint8_t *header)
{
	unsigned sum = 0;

	memset(header + 148, ' ', 8);
	for (size_t i = 0; i < BLOCK; i++)
		sum += header[i];
	snprintf((char *)header + 148, 8, "%06o", sum);
}

/* Writes an entry with its content; returns its size in the archive. */
static size_t add_entry(struct input *in, uint8_t *header)
{
	static const char kinds[] = "0012345567gxLKSA0V";
	uint8_t flags = next_byte(in);
	size_t size;

	memset(header, 0, BLOCK);
	read_name(in, header);
	header[156] = (uint8_t)kinds[(flags & 0x1f) % (sizeof kinds - 1)];
	if (header[156] == '1' || header[156] == '2')
		read_name(in, header + 157);
	size = (size_t)next_byte(in) * ((flags & 0x20) != 0 ? 97 : 1);
	snprintf((char *)header + 100, 8, "%07o", 0644);
	snprintf((char *)header + 124, 12, "%011zo", size);
	memcpy(header + 257, "ustar\00000", 8);
	if ((flags & 0x40) != 0)
		for (uint8_t offset = next_byte(in), k = 0; k < 4; k++)
			header[(offset * 2 + k) % BLOCK] = next_byte(in);
	set_checksum(header);
	for (size_t i = 0; i < size; i++)
		header[BLOCK + i] = in->n > 0 ? next_byte(in) : (uint8_t)i;
	return BLOCK + (size + BLOCK - 1) / BLOCK * BLOCK;
}

static size_t make_tar(const uint8_t *p, size_t n, uint8_t *tar)
{
	struct input in = {p, n};
	size_t offset = 0;

	while (in.n > 0 && offset < TAR_MAX / 2)
		offset += add_entry(&in, tar + offset);
	return offset + 2 * BLOCK;
}

static int hash_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	sw_sha256_add(ctx, p, n);
	return 0;
}

/* Packing the unpacked files again must give the same archive. */
static void check_repack(const char *dir, const char *split, const char *diff_id)
{
	struct sw_sha256 *h = sw_sha256_new();
	uint8_t sum[SW_SHA256_SIZE];
	char hex[SW_SHA256_HEX_SIZE];
	struct sw_error err;
	int rc = img_split_join(split, dir, hash_sink, h, &err);

	sw_sha256_end(h, sum);
	for (size_t i = 0; i < sizeof sum; i++)
		snprintf(hex + 2 * i, 3, "%02x", sum[i]);
	if (rc == 0 && !sw_streq(hex, diff_id + strlen("sha256:")))
		abort();
	if (rc != 0 && rc != SW_EUNSUPP)
		abort();
}

static void split_only(const char *path, const uint8_t *tar, size_t n)
{
	struct img_split *s = NULL;
	struct sw_error err;

	if (img_split_new(path, &s, &err) != 0)
		abort();
	for (size_t offset = 0; offset < n;
	     offset += 700) /* pieces that are not aligned to blocks */
		img_split_add(s, tar + offset, n - offset < 700 ? n - offset : 700);
	if (img_split_end(s, &err) == 0 && unlink(path) != 0)
		abort();
}

static void unpack(const char *dir, const char *split, const uint8_t *tar, size_t n)
{
	const struct tar_limits limits = {.bytes = 1 << 20, .entries = 100};
	struct img_unpack_result result;
	struct img_unpack *u = NULL;
	struct sw_error err;

	if (img_unpack_start(dir, TAR_LAYER, &limits, &u, &err) != 0)
		abort();
	if (img_unpack_add(u, tar, n, &err) != 0)
		img_unpack_abort(u);
	else if (img_unpack_end(u, &result, &err) == 0)
		check_repack(dir, split, result.diff_id);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static uint8_t tar[TAR_MAX];
	static unsigned runs;
	char top[] = "/tmp/fuzz-tar-XXXXXX";
	struct sw_error err;
	size_t tar_size;

	memset(tar, 0, sizeof tar);
	tar_size = make_tar(p, n, tar);
	if (mkdtemp(top) == NULL)
		abort();
	sw_autofree char *dir = sw_asprintf("%s/root", top);
	sw_autofree char *split = sw_asprintf("%s/root.split", top);
	if (mkdir(dir, 0700) != 0)
		abort();
	split_only(split, tar, tar_size);
	if (runs++ % 16 == 0)
		unpack(dir, split, tar, tar_size);
	if (sw_remove_tree(top, &err) != 0)
		abort();
	return 0;
}
