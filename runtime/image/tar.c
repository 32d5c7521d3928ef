/* Writes reproducible tar archives in the ustar format, with pax headers where needed. */
#include "runtime/image/tar.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>
#include <tar.h>

enum { BLOCK_BYTES = 512, PAX_MAX_BYTES = 2 << 20, NAME_FIELD_LEN = 100, PAX_TYPE = 'x' };
#define OCTAL_MAX(digits) ((1ull << (3 * (digits))) - 1)

/* Offsets of the fields of a ustar header. */
enum {
	MODE_OFFSET = 100,
	UID_OFFSET = 108,
	GID_OFFSET = 116,
	SIZE_OFFSET = 124,
	MTIME_OFFSET = 136,
	CHECKSUM_OFFSET = 148,
	TYPE_OFFSET = 156,
	LINK_TARGET_OFFSET = 157,
	MAGIC_OFFSET = 257,
	DEV_MAJOR_OFFSET = 329,
	DEV_MINOR_OFFSET = 337,
};

static void set_octal_field(char *field, int digits, uint64_t value)
{
	for (int i = digits; i-- > 0; value >>= 3)
		field[i] = (char)('0' + (value & 7));
}

static void set_text_field(char *field, size_t n, const char *s)
{
	memcpy(field, s, strnlen(s, n));
}

static bool is_ascii(const char *s)
{
	for (; *s != 0; s++)
		if ((unsigned char)*s >= 0x80)
			return false;
	return true;
}

/* Appends the record "LEN key=value\n", where LEN includes its own digits. */
static void add_pax_record(struct sw_buf *pax, const char *key, const void *value, size_t value_len)
{
	size_t len_without_digits = strlen(key) + value_len + 3, len = len_without_digits + 1;
	char len_text[24];

	while (len_without_digits + (size_t)snprintf(len_text, sizeof len_text, "%zu", len) != len)
		len++;
	sw_buf_addf(pax, "%zu %s=", len, key);
	sw_buf_add(pax, value, value_len);
	sw_buf_add_char(pax, '\n');
}

static void add_pax_number(struct sw_buf *pax, const char *key, uint64_t value)
{
	char text[24];

	add_pax_record(pax, key, text,
		       (size_t)snprintf(text, sizeof text, "%llu", (unsigned long long)value));
}

static void build_pax_records(const struct img_tar_entry *e, const char *path, struct sw_buf *pax)
{
	if (e->gid > OCTAL_MAX(7))
		add_pax_number(pax, "gid", e->gid);
	if (e->target != NULL && (strlen(e->target) > NAME_FIELD_LEN || !is_ascii(e->target)))
		add_pax_record(pax, "linkpath", e->target, strlen(e->target));
	if (strlen(path) > NAME_FIELD_LEN || !is_ascii(path))
		add_pax_record(pax, "path", path, strlen(path));
	if (e->size > OCTAL_MAX(11))
		add_pax_number(pax, "size", e->size);
	if (e->uid > OCTAL_MAX(7))
		add_pax_number(pax, "uid", e->uid);
	for (size_t i = 0; i < e->n_xattrs; i++) {
		sw_autofree char *key = sw_asprintf("SCHILY.xattr.%s", e->xattrs[i].name);

		add_pax_record(pax, key, e->xattrs[i].value, e->xattrs[i].value_len);
	}
}

static int write_header(struct img_tar_writer *t, const struct img_tar_entry *e, const char *path,
			char type, uint64_t size, struct sw_error *err)
{
	char header[BLOCK_BYTES] = {0};
	unsigned checksum = 0;

	set_text_field(header, NAME_FIELD_LEN, path);
	set_octal_field(header + MODE_OFFSET, 7, e->mode & 07777);
	set_octal_field(header + UID_OFFSET, 7, e->uid > OCTAL_MAX(7) ? 0 : e->uid);
	set_octal_field(header + GID_OFFSET, 7, e->gid > OCTAL_MAX(7) ? 0 : e->gid);
	set_octal_field(header + SIZE_OFFSET, 11, size > OCTAL_MAX(11) ? 0 : size);
	set_octal_field(header + MTIME_OFFSET, 11, e->mtime > 0 ? (uint64_t)e->mtime : 0);
	memset(header + CHECKSUM_OFFSET, ' ', 8);
	header[TYPE_OFFSET] = type;
	if (e->target != NULL)
		set_text_field(header + LINK_TARGET_OFFSET, NAME_FIELD_LEN, e->target);
	memcpy(header + MAGIC_OFFSET, "ustar\00000", 8); /* "ustar", a NUL and the version "00" */
	if (type == CHRTYPE || type == BLKTYPE) {
		set_octal_field(header + DEV_MAJOR_OFFSET, 7, e->major);
		set_octal_field(header + DEV_MINOR_OFFSET, 7, e->minor);
	}
	for (size_t i = 0; i < BLOCK_BYTES; i++)
		checksum += (unsigned char)header[i];
	set_octal_field(header + CHECKSUM_OFFSET, 6, checksum);
	header[CHECKSUM_OFFSET + 6] = 0;
	return t->sink(t->ctx, header, BLOCK_BYTES, err);
}

static int write_padding(struct img_tar_writer *t, size_t data_len, struct sw_error *err)
{
	static const char zeros[BLOCK_BYTES];
	size_t padding = (BLOCK_BYTES - data_len % BLOCK_BYTES) % BLOCK_BYTES;

	return padding > 0 ? t->sink(t->ctx, zeros, padding, err) : 0;
}

static int write_pax_header(struct img_tar_writer *t, const struct sw_buf *pax,
			    struct sw_error *err)
{
	const struct img_tar_entry e = {.path = "PaxHeaders.0", .mode = 0644};
	int rc = write_header(t, &e, e.path, PAX_TYPE, pax->len, err);

	if (rc == 0)
		rc = t->sink(t->ctx, pax->data, pax->len, err);
	return rc == 0 ? write_padding(t, pax->len, err) : rc;
}

int img_tar_begin_entry(struct img_tar_writer *t, const struct img_tar_entry *e,
			struct sw_error *err)
{
	struct sw_buf pax = SW_BUF_INIT(PAX_MAX_BYTES);
	sw_autofree char *path = sw_asprintf("%s%s", e->path, e->type == DIRTYPE ? "/" : "");
	int rc = 0;

	build_pax_records(e, path, &pax);
	if (pax.overflow)
		rc = sw_fail(err, SW_ETOOBIG, "the extended attributes of %s are too large",
			     e->path);
	if (rc == 0 && pax.len > 0)
		rc = write_pax_header(t, &pax, err);
	if (rc == 0)
		rc = write_header(t, e, path, e->type, e->type == REGTYPE ? e->size : 0, err);
	sw_buf_fini(&pax);
	t->bytes_left = e->type == REGTYPE ? e->size : 0;
	t->padding = (unsigned)((BLOCK_BYTES - t->bytes_left % BLOCK_BYTES) % BLOCK_BYTES);
	return rc;
}

int img_tar_write_data(struct img_tar_writer *t, const void *p, size_t n, struct sw_error *err)
{
	static const char zeros[BLOCK_BYTES];
	int rc;

	if (n > t->bytes_left)
		return sw_fail(err, SW_ECORRUPT, "a file grew while it was being read");
	rc = t->sink(t->ctx, p, n, err);
	t->bytes_left -= n;
	if (rc == 0 && t->bytes_left == 0 && t->padding > 0)
		rc = t->sink(t->ctx, zeros, t->padding, err);
	return rc;
}

int img_tar_end_archive(struct img_tar_writer *t, struct sw_error *err)
{
	static const char zeros[2 * BLOCK_BYTES];

	return t->sink(t->ctx, zeros, sizeof zeros, err);
}
