/*
 * Writes a layer's "split file", and rebuilds the layer's tar archive from it. A split file holds
 * everything in an archive except the contents of its regular files. split.h describes the format.
 */
#include "runtime/image/split.h"

#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/portable.h"
#include "base/str.h"
#include "runtime/image/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <zstd.h>

enum {
	BLOCK_BYTES = 512,
	METADATA_MAX_BYTES = 1 << 20, /* maximum size of a pax header or a long name */
	RECORD_MAX_BYTES = 256 << 10,
	PATH_MAX_LEN = 4096,
	COMPRESSION_LEVEL = 1,
	WINDOW_LOG = 16, /* headers resemble their neighbors, and each reader must keep a window */
};

/* The types of records in a split file. */
enum { RECORD_RAW = 'R', RECORD_FILE = 'F', RECORD_UNSUPPORTED = 'X' };

/* ---- a set of hashed paths, for detecting duplicates ---- */

/* Returns false if the path is already in the set. */
static bool add_path(struct ordered_map *set, const char *path)
{
	return ordered_map_set(set, ordered_map_id_key(sw_hash_str(path)), set) == NULL;
}

static bool has_path(const struct ordered_map *set, const char *path)
{
	return ordered_map_has(set, ordered_map_id_key(sw_hash_str(path)));
}

/* ---- writing a split file ---- */

/* Offsets and lengths of the fields of a tar header. */
enum {
	TAR_NAME_LEN = 100,
	TAR_MODE_OFFSET = 100,
	TAR_MODE_LEN = 8,
	TAR_SIZE_OFFSET = 124,
	TAR_SIZE_LEN = 12,
	TAR_TYPE_OFFSET = 156,
	TAR_MAGIC_OFFSET = 257,
	TAR_PREFIX_OFFSET = 345,
	TAR_PREFIX_LEN = 155,
	/* Nonzero if a block of a GNU sparse map follows the header, or follows such a block. */
	TAR_SPARSE_MORE_OFFSET = 482,
	TAR_SPARSE_MAP_MORE_OFFSET = 504,
};

/* The part of the archive that the parser expects next. */
enum parse_state {
	HEADER,
	RAW_PAYLOAD,  /* bytes to copy to the split file without parsing them */
	METADATA,     /* the payload of a pax header or a GNU long name */
	FILE_PAYLOAD, /* a regular file's content, which the split file omits */
	PADDING,
	DISCARD, /* bytes to ignore, because the archive can't be rebuilt */
};

struct img_split {
	char *path;
	FILE *out;
	ZSTD_CStream *zstd;
	struct sw_buf raw; /* archive bytes collected for the next raw record (split.h) */
	enum parse_state state;
	unsigned char header[BLOCK_BYTES];
	size_t header_len;         /* bytes of `header` received so far */
	uint64_t remaining_bytes;  /* left in the current payload or padding */
	uint64_t padding_bytes;    /* the padding after the current payload */
	char metadata_type;        /* the tar type of the METADATA payload, such as 'x' or 'L' */
	struct sw_buf metadata;    /* the bytes of that payload received so far */
	char *next_path;           /* overrides the path of the next entry, unless NULL */
	int64_t next_size;         /* overrides the size of the next entry, unless -1 */
	bool next_is_sparse;       /* the next entry is a sparse file */
	bool sparse_map_continues; /* the next block lists more of a sparse file's holes */
	bool cannot_rebuild;       /* the archive uses an unsupported feature, or is invalid */
	int write_errno;           /* errno of a failed write */
	struct ordered_map seen_paths; /* for detecting duplicates */
	/* If this is set, the archive is only listed (img_split_list), and nothing is written. */
	img_split_entry_fn on_entry;
	void *ctx;
	struct ordered_map listed_dirs, listed_others;
};

static void write_compressed(struct img_split *s, const void *p, size_t n, ZSTD_EndDirective mode)
{
	ZSTD_inBuffer zstd_in = {p, n, 0};
	char out[64 << 10];
	size_t remaining;

	do {
		ZSTD_outBuffer zstd_out = {out, sizeof out, 0};

		remaining = ZSTD_compressStream2(s->zstd, &zstd_out, &zstd_in, mode);
		if (ZSTD_isError(remaining))
			s->write_errno = EIO;
		else if (fwrite(out, 1, zstd_out.pos, s->out) != zstd_out.pos)
			s->write_errno = errno != 0 ? errno : EIO;
	} while (s->write_errno == 0 &&
		 (zstd_in.pos < zstd_in.size || (mode == ZSTD_e_end && remaining != 0)));
}

static size_t encode_varint(uint64_t v, unsigned char *out)
{
	size_t n = 0;

	for (; v >= 0x80; v >>= 7)
		out[n++] = (unsigned char)(v | 0x80);
	out[n++] = (unsigned char)v;
	return n;
}

static void put_record_header(struct img_split *s, char type, uint64_t size)
{
	unsigned char header[12] = {(unsigned char)type};

	write_compressed(s, header, 1 + encode_varint(size, header + 1), ZSTD_e_continue);
}

static void flush_raw(struct img_split *s)
{
	if (s->raw.len == 0)
		return;
	put_record_header(s, RECORD_RAW, s->raw.len);
	write_compressed(s, s->raw.data, s->raw.len, ZSTD_e_continue);
	sw_buf_reset(&s->raw);
}

static void put_raw(struct img_split *s, const void *p, size_t n)
{
	const char *cursor = p;

	while (n > 0 && s->on_entry == NULL) {
		size_t chunk_len =
			RECORD_MAX_BYTES - s->raw.len < n ? RECORD_MAX_BYTES - s->raw.len : n;

		sw_buf_add(&s->raw, cursor, chunk_len);
		cursor += chunk_len;
		n -= chunk_len;
		if (s->raw.len == RECORD_MAX_BYTES)
			flush_raw(s);
	}
}

static void put_file_record(struct img_split *s, uint64_t size, const char *path)
{
	unsigned char encoded_len[10];

	flush_raw(s);
	put_record_header(s, RECORD_FILE, size);
	write_compressed(s, encoded_len, encode_varint(strlen(path), encoded_len), ZSTD_e_continue);
	write_compressed(s, path, strlen(path), ZSTD_e_continue);
}

/* ---- parsing the tar archive ---- */

/*
 * Parses a number in a tar header, or returns -1 if it is invalid. Numbers are normally octal. If
 * the top bit of the first byte is set, the number is in base 256.
 */
static int64_t parse_tar_number(const unsigned char *p, size_t n)
{
	int64_t v = 0;

	if (*p & 0x80) {
		if (*p & 0x40)
			return -1;
		v = *p & 0x3f;
		for (size_t i = 1; i < n; i++) {
			if (v >> 54 != 0)
				return -1;
			v = v << 8 | p[i];
		}
		return v;
	}
	while (n > 0 && *p == ' ')
		p++, n--;
	for (; n > 0 && *p >= '0' && *p <= '7'; p++, n--) {
		if (v >> 58 != 0)
			return -1;
		v = v << 3 | (*p - '0');
	}
	return v;
}

static char *path_from_header(const unsigned char *h)
{
	bool is_ustar = memcmp(h + TAR_MAGIC_OFFSET, "ustar\0", 6) == 0;
	sw_autofree char *name = sw_strndup((const char *)h, TAR_NAME_LEN);
	sw_autofree char *prefix =
		sw_strndup((const char *)h + TAR_PREFIX_OFFSET, is_ustar ? TAR_PREFIX_LEN : 0);

	return *prefix != 0 ? sw_asprintf("%s/%s", prefix, name) : sw_strdup(name);
}

/* Parses "LEN key=value\n" records. */
static void parse_pax(struct img_split *s)
{
	const char *p = sw_buf_str(&s->metadata), *end = p + s->metadata.len;

	while (p < end) {
		char *len_end;
		unsigned long len = strtoul(p, &len_end, 10);
		const char *field;

		if (len == 0 || len > (size_t)(end - p) || *len_end != ' ')
			return;
		field = len_end + 1;
		if (sw_skip_prefix(field, "path=") != NULL) {
			field += strlen("path=");
			free(s->next_path);
			s->next_path = sw_strndup(field, (size_t)(p + len - 1 - field));
		} else if (sw_skip_prefix(field, "size=") != NULL) {
			s->next_size = strtoll(field + strlen("size="), NULL, 10);
		} else if (sw_skip_prefix(field, "GNU.sparse.") != NULL ||
			   sw_skip_prefix(field, "SUN.holesdata") != NULL) {
			s->next_is_sparse = true;
		}
		p += len;
	}
}

static void end_metadata(struct img_split *s)
{
	if (s->metadata_type == 'x') {
		parse_pax(s);
	} else if (s->metadata_type == 'L') {
		free(s->next_path);
		s->next_path = sw_strdup(sw_buf_str(&s->metadata));
	}
	if (s->metadata.overflow)
		s->cannot_rebuild = true;
	sw_buf_fini(&s->metadata);
	s->metadata = (struct sw_buf)SW_BUF_INIT(METADATA_MAX_BYTES);
}

static void begin_payload(struct img_split *s, enum parse_state state, uint64_t size)
{
	s->remaining_bytes = size;
	s->padding_bytes = (BLOCK_BYTES - size % BLOCK_BYTES) % BLOCK_BYTES;
	s->state = size > 0 ? state : HEADER;
	if (size == 0 && state == METADATA)
		end_metadata(s);
}

static void handle_file(struct img_split *s, int64_t size)
{
	sw_autofree char *path =
		s->next_path != NULL ? take_ptr(&s->next_path) : path_from_header(s->header);
	char normalized[PATH_MAX_LEN];

	/* Content without a name gets no record, because a reader would take that for damage. */
	if (!tar_normalize_name(path, normalized) || (*normalized == 0 && size > 0) ||
	    !add_path(&s->seen_paths, normalized))
		s->cannot_rebuild = true;
	/* A sparse entry's payload is not the file's content, so the split file keeps it. */
	if (size > 0 && !s->cannot_rebuild && !s->next_is_sparse && s->on_entry == NULL)
		put_file_record(s, (uint64_t)size, normalized);
	begin_payload(s, s->next_is_sparse ? RAW_PAYLOAD : FILE_PAYLOAD, (uint64_t)size);
	if (s->cannot_rebuild)
		s->state = DISCARD;
}

/* Whether the entry ends up under its own name, and leaves the earlier ones as they are. */
static bool claim_path(struct img_split *s, char *path, bool is_dir)
{
	for (char *slash = path; (slash = strchr(slash, '/')) != NULL; *slash++ = '/') {
		*slash = 0;
		if (has_path(&s->listed_others, path))
			return false;
	}
	if (!is_dir)
		return add_path(&s->listed_others, path) && !has_path(&s->listed_dirs, path);
	add_path(&s->listed_dirs, path);
	return !has_path(&s->listed_others, path);
}

static void list_entry(struct img_split *s, char type, uint64_t size)
{
	sw_autofree char *name = sw_strdup(s->next_path) ?: path_from_header(s->header);
	char path[PATH_MAX_LEN];
	struct img_split_entry entry = {.path = path, .size = size};

	if (!tar_normalize_name(name, path) || !claim_path(s, path, type == '5') ||
	    (type != '5' && sw_ends_with(name, "/"))) {
		s->cannot_rebuild = true;
		return;
	}
	if (sw_skip_prefix(sw_basename(path), ".wh.") != NULL) {
		s->cannot_rebuild |= size > 0; /* a whiteout's content is not unpacked */
		return;
	}
	if (type == '0' || type == 0 || type == '7')
		entry.type = S_IFREG;
	else if (type == '5')
		entry.type = S_IFDIR;
	else if (type == '2')
		entry.type = S_IFLNK;
	else if (type != '1')
		return;
	entry.is_executable =
		(parse_tar_number(s->header + TAR_MODE_OFFSET, TAR_MODE_LEN) & S_IXUSR) != 0;
	if (*path != 0 && !s->next_is_sparse)
		s->on_entry(s->ctx, &entry);
}

static void handle_header(struct img_split *s)
{
	static const unsigned char zero_block[BLOCK_BYTES];
	const unsigned char *h = s->header;
	int64_t size = parse_tar_number(h + TAR_SIZE_OFFSET, TAR_SIZE_LEN);
	char type = (char)h[TAR_TYPE_OFFSET];

	put_raw(s, h, BLOCK_BYTES);
	if (s->sparse_map_continues) {
		s->sparse_map_continues = h[TAR_SPARSE_MAP_MORE_OFFSET] != 0;
		if (!s->sparse_map_continues)
			begin_payload(s, RAW_PAYLOAD, s->remaining_bytes);
		return;
	}
	if (memcmp(h, zero_block, BLOCK_BYTES) == 0) {
		/* The archive ends here. Whatever follows is not unpacked, so copy it unparsed. */
		begin_payload(s, RAW_PAYLOAD, UINT64_MAX);
		return;
	}
	if (size < 0) {
		s->cannot_rebuild = true;
		return;
	}
	/* A pax header (x, g), or a GNU long name or link target (L, K). */
	if (strchr("xgLK", type) != NULL && type != 0) {
		s->metadata_type = type;
		begin_payload(s, METADATA, (uint64_t)size);
		return;
	}
	if (s->next_size >= 0)
		size = s->next_size;
	s->next_size = -1;
	s->next_is_sparse |= type == 'S';
	if (s->on_entry != NULL)
		list_entry(s, type, (uint64_t)size);
	if (type == 'S' || type == '0' || type == 0 || type == '7') { /* a regular file */
		handle_file(s, size);
		s->sparse_map_continues = type == 'S' && h[TAR_SPARSE_MORE_OFFSET] != 0;
		if (s->sparse_map_continues)
			s->state = HEADER;
	} else {
		/*
		 * In images, only regular files have a payload. We ignore the size field of
		 * devices, directories and FIFOs (types 3 to 6). Hard links (1), symbolic links (2)
		 * and unknown types must have size 0, or else the archive can't be rebuilt.
		 */
		if (size != 0 && strchr("23456", type) == NULL)
			s->cannot_rebuild = true;
		else if (type == '1' || type == '2')
			s->cannot_rebuild |= size > 0;
		begin_payload(s, RAW_PAYLOAD, strchr("23456", type) != NULL ? 0 : (uint64_t)size);
		if (s->cannot_rebuild)
			s->state = DISCARD;
	}
	free(take_ptr(&s->next_path));
	s->next_is_sparse = false;
}

static void end_payload(struct img_split *s)
{
	if (s->state == METADATA)
		end_metadata(s);
	if (s->state != PADDING && s->padding_bytes > 0) {
		s->remaining_bytes = s->padding_bytes;
		s->state = PADDING;
	} else {
		s->state = HEADER;
	}
}

void img_split_add(struct img_split *s, const void *p, size_t n)
{
	const unsigned char *cursor = p;

	while (n > 0 && s->state != DISCARD && !s->cannot_rebuild) {
		size_t chunk_len;

		if (s->state == HEADER) {
			chunk_len =
				BLOCK_BYTES - s->header_len < n ? BLOCK_BYTES - s->header_len : n;
			memcpy(s->header + s->header_len, cursor, chunk_len);
			s->header_len += chunk_len;
			if (s->header_len == BLOCK_BYTES) {
				s->header_len = 0;
				handle_header(s);
			}
		} else {
			chunk_len = s->remaining_bytes < n ? (size_t)s->remaining_bytes : n;
			if (s->state != FILE_PAYLOAD)
				put_raw(s, cursor, chunk_len);
			if (s->state == METADATA)
				sw_buf_add(&s->metadata, cursor, chunk_len);
			s->remaining_bytes -= chunk_len;
			if (s->remaining_bytes == 0)
				end_payload(s);
		}
		cursor += chunk_len;
		n -= chunk_len;
	}
}

int img_split_new(const char *path, struct img_split **ret, struct sw_error *err)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct img_split *s;

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't create %s", path);
	s = sw_new(struct img_split);
	s->path = sw_strdup(path);
	s->out = fdopen(fd, "w");
	s->zstd = ZSTD_createCStream();
	ZSTD_CCtx_setParameter(s->zstd, ZSTD_c_compressionLevel, COMPRESSION_LEVEL);
	ZSTD_CCtx_setParameter(s->zstd, ZSTD_c_windowLog, WINDOW_LOG);
	s->raw = (struct sw_buf)SW_BUF_INIT(RECORD_MAX_BYTES);
	s->metadata = (struct sw_buf)SW_BUF_INIT(METADATA_MAX_BYTES);
	s->next_size = -1;
	*ret = s;
	return 0;
}

static void split_free(struct img_split *s)
{
	if (s->out != NULL)
		fclose(s->out);
	ZSTD_freeCStream(s->zstd);
	sw_buf_fini(&s->raw);
	sw_buf_fini(&s->metadata);
	free(s->next_path);
	ordered_map_fini(&s->seen_paths);
	ordered_map_fini(&s->listed_dirs);
	ordered_map_fini(&s->listed_others);
	free(s->path);
	free(s);
}

int img_split_end(struct img_split *s, struct sw_error *err)
{
	int rc = 0;

	if (s->header_len > 0) /* the last block was cut short */
		put_raw(s, s->header, s->header_len);
	if (s->cannot_rebuild)
		put_record_header(s, RECORD_UNSUPPORTED, 0);
	else
		flush_raw(s);
	write_compressed(s, NULL, 0, ZSTD_e_end);
	if (s->write_errno == 0 && fflush(s->out) != 0)
		s->write_errno = errno;
	if (s->write_errno != 0) {
		unlink(s->path);
		rc = sw_fail_sys(err, s->write_errno, "can't write %s", s->path);
	}
	split_free(s);
	return rc;
}

void img_split_abort(struct img_split *s)
{
	if (s == NULL)
		return;
	unlink(s->path);
	split_free(s);
}

/* ---- rebuilding the archive from a split file ---- */

struct rebuilder {
	int dir_fd; /* the layer's directory */
	FILE *in;
	ZSTD_DStream *zstd;
	unsigned char compressed[64 << 10], decompressed[128 << 10];
	ZSTD_inBuffer zstd_in;
	size_t decompressed_len;  /* bytes in `decompressed` */
	size_t read_offset;       /* the next byte to read from `decompressed` */
	bool is_complete;         /* the zstd stream has ended */
	uint64_t n_to_skip;       /* bytes of the archive that the caller does not want */
	struct img_split *lister; /* if set, it gets the headers, and no file is read */
	img_split_piece_fn on_piece;
	void *ctx;
	struct sw_error *err;
};

/*
 * Decompresses more of the split file if `decompressed` is used up. Returns 1 if there are bytes to
 * read, 0 at the end of the file, or an error.
 */
static int refill(struct rebuilder *r)
{
	while (r->read_offset == r->decompressed_len) {
		ZSTD_outBuffer out = {r->decompressed, sizeof r->decompressed, 0};
		size_t rc;

		if (r->zstd_in.pos == r->zstd_in.size) {
			size_t n = fread(r->compressed, 1, sizeof r->compressed, r->in);

			if (n == 0)
				return 0;
			r->zstd_in = (ZSTD_inBuffer){r->compressed, n, 0};
		}
		rc = ZSTD_decompressStream(r->zstd, &out, &r->zstd_in);
		if (ZSTD_isError(rc))
			return sw_fail(r->err, SW_ECORRUPT, "the layer's split file is damaged: %s",
				       ZSTD_getErrorName(rc));
		r->decompressed_len = out.pos;
		r->is_complete = rc == 0;
		r->read_offset = 0;
	}
	return 1;
}

static int fail_malformed(const struct rebuilder *r)
{
	return sw_fail(r->err, SW_ECORRUPT, "the layer's split file is truncated or malformed");
}

static int read_varint(struct rebuilder *r, uint64_t *ret)
{
	uint64_t v = 0;

	for (unsigned shift = 0; shift < 63; shift += 7) {
		int rc = refill(r);

		if (rc <= 0)
			return rc < 0 ? rc : fail_malformed(r);
		v |= (uint64_t)(r->decompressed[r->read_offset] & 0x7f) << shift;
		if ((r->decompressed[r->read_offset++] & 0x80) == 0) {
			*ret = v;
			return 0;
		}
	}
	return fail_malformed(r);
}

static int fail_unsupported(const struct rebuilder *r)
{
	return sw_fail(r->err, SW_EUNSUPP,
		       "the layer's archive can't be rebuilt, because it contains "
		       "duplicate names, sparse files or unusual headers");
}

/* Returns how many of the archive's next `n` bytes are to be left out. */
static uint64_t skip_bytes(struct rebuilder *r, uint64_t n)
{
	uint64_t n_skipped = r->n_to_skip < n ? r->n_to_skip : n;

	r->n_to_skip -= n_skipped;
	return n_skipped;
}

static int pass_raw_bytes(struct rebuilder *r, const unsigned char *p, size_t n)
{
	size_t n_skipped = (size_t)skip_bytes(r, n);
	const struct img_split_piece piece = {p + n_skipped, n - n_skipped};

	if (r->lister == NULL)
		return piece.len > 0 ? r->on_piece(r->ctx, &piece, r->err) : 0;
	img_split_add(r->lister, p, n);
	return r->lister->cannot_rebuild ? fail_unsupported(r) : 0;
}

/* The release that wrote the split file may have read the headers differently. */
static int pass_over_listed_file(const struct rebuilder *r, uint64_t size)
{
	if (r->lister->state != FILE_PAYLOAD || r->lister->remaining_bytes != size)
		return fail_unsupported(r);
	end_payload(r->lister);
	return 0;
}

static int copy_raw_record(struct rebuilder *r, uint64_t n)
{
	while (n > 0) {
		int rc = refill(r);
		size_t chunk_len = r->decompressed_len - r->read_offset < n
					   ? r->decompressed_len - r->read_offset
					   : (size_t)n;

		if (rc <= 0)
			return rc < 0 ? rc : fail_malformed(r);
		rc = pass_raw_bytes(r, r->decompressed + r->read_offset, chunk_len);
		if (rc < 0)
			return rc;
		r->read_offset += chunk_len;
		n -= chunk_len;
	}
	return 0;
}

static int read_path(struct rebuilder *r, char path[PATH_MAX_LEN])
{
	uint64_t path_len;
	int rc = read_varint(r, &path_len);

	if (rc == 0 && (path_len == 0 || path_len >= PATH_MAX_LEN))
		rc = fail_malformed(r);
	for (uint64_t i = 0; rc == 0 && i < path_len; i++) {
		rc = refill(r);
		if (rc == 0)
			rc = fail_malformed(r);
		if (rc > 0) {
			path[i] = (char)r->decompressed[r->read_offset++];
			rc = 0;
		}
	}
	if (rc == 0)
		path[path_len] = 0;
	return rc;
}

static int copy_file_record(struct rebuilder *r, uint64_t size)
{
	sw_autoclose int fd = -1;
	char block[64 << 10];
	char path[PATH_MAX_LEN];
	struct img_split_piece piece = {.data = block, .path = path};
	struct stat st;
	int rc = read_path(r, path);

	if (rc < 0)
		return rc;
	if (r->lister != NULL)
		return pass_over_listed_file(r, size);
	piece.offset = skip_bytes(r, size);
	if (piece.offset == size)
		return 0;
	fd = sw_open_regular_file(r->dir_fd, path, SW_FOLLOW_PARENT_SYMLINKS);
	if (fd < 0 ? errno != ENXIO : fstat(fd, &st) < 0)
		return sw_fail_sys(r->err, errno, "can't open layer file %s", path);
	if (fd < 0 || (uint64_t)st.st_size != size)
		return sw_fail(r->err, SW_ECORRUPT,
			       "layer file %s was changed after it was unpacked", path);
	size -= piece.offset;
	while (size > 0) {
		ssize_t n = pread(fd, block, sizeof block, (off_t)piece.offset);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return sw_fail_sys(r->err, errno, "failed to read layer file %s", path);
		if (n == 0 || (uint64_t)n > size)
			return sw_fail(r->err, SW_EIO, "failed to read layer file %s", path);
		piece.len = (size_t)n;
		rc = r->on_piece(r->ctx, &piece, r->err);
		if (rc < 0)
			return rc;
		piece.offset += piece.len;
		size -= (uint64_t)n;
	}
	return 0;
}

static int copy_records(struct rebuilder *r)
{
	int rc;

	while ((rc = refill(r)) > 0) {
		char type = (char)r->decompressed[r->read_offset++];
		uint64_t size;

		rc = read_varint(r, &size);
		if (rc == 0 && type == RECORD_RAW)
			rc = copy_raw_record(r, size);
		else if (rc == 0 && type == RECORD_FILE)
			rc = copy_file_record(r, size);
		else if (rc == 0 && type == RECORD_UNSUPPORTED)
			rc = fail_unsupported(r);
		else if (rc == 0)
			rc = fail_malformed(r);
		if (rc < 0)
			return rc;
	}
	return rc == 0 && !r->is_complete ? fail_malformed(r) : rc;
}

static int read_split_file(struct rebuilder *r, const char *path)
{
	int rc;

	r->in = fopen(path, "re");
	if (r->in == NULL)
		return sw_fail_sys(r->err, errno, "can't open the layer's split file %s", path);
	r->zstd = ZSTD_createDStream();
	rc = copy_records(r);
	ZSTD_freeDStream(r->zstd);
	fclose(r->in);
	return rc;
}

int img_split_walk_from(const char *path, const char *dir, uint64_t offset,
			img_split_piece_fn on_piece, void *ctx, struct sw_error *err)
{
	sw_autofree struct rebuilder *r = sw_new(struct rebuilder);
	sw_autoclose int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (dir_fd < 0)
		return sw_fail_sys(err, errno, "can't open layer %s", dir);
	r->dir_fd = dir_fd;
	r->n_to_skip = offset;
	r->on_piece = on_piece;
	r->ctx = ctx;
	r->err = err;
	return read_split_file(r, path);
}

int img_split_walk(const char *path, const char *dir, img_split_piece_fn on_piece, void *ctx,
		   struct sw_error *err)
{
	return img_split_walk_from(path, dir, 0, on_piece, ctx, err);
}

int img_split_list(const char *path, img_split_entry_fn on_entry, void *ctx, struct sw_error *err)
{
	sw_autofree struct rebuilder *r = sw_new(struct rebuilder);
	int rc;

	r->err = err;
	r->lister = sw_new(struct img_split);
	r->lister->metadata = (struct sw_buf)SW_BUF_INIT(METADATA_MAX_BYTES);
	r->lister->next_size = -1;
	r->lister->on_entry = on_entry;
	r->lister->ctx = ctx;
	rc = read_split_file(r, path);
	split_free(r->lister);
	return rc;
}

struct plain_reader {
	img_sink sink;
	void *ctx;
};

static int plain_reader_on_piece(void *ctx, const struct img_split_piece *piece,
				 struct sw_error *err)
{
	const struct plain_reader *reader = ctx;

	return reader->sink(reader->ctx, piece->data, piece->len, err);
}

int img_split_rebuild(const char *path, const char *dir, img_sink sink, void *ctx,
		      struct sw_error *err)
{
	struct plain_reader reader = {sink, ctx};

	return img_split_walk(path, dir, plain_reader_on_piece, &reader, err);
}
