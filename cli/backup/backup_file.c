#include "cli/backup/backup_file.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/rand.h"
#include "base/str.h"
#include "cli/output/human.h"
#include "proto/msg.h"
#include "proto/pki/passphrase.h"

#include <string.h>

/*
 * A backup file consists of a magic string, an unencrypted header, and the content in encrypted
 * chunks. The content is a ManagerBootstrap message, followed by the cluster's state. The bootstrap
 * message holds what a manager needs in order to restore the cluster, such as the CA's key.
 */
enum { FORMAT_VERSION = 1, CHUNK_SIZE = 1 << 20, MAX_HEADER_SIZE = 4096, SALT_SIZE = 32 };
#define MAX_FILE_SIZE ((size_t)1 << 30)

static const char magic[8] = {'s', 'w', 'a', 'r', 'm', 'b', 'a', 'k'};

static void put_length(struct sw_buf *b, size_t n)
{
	const uint8_t len[] = {(uint8_t)n, (uint8_t)(n >> 8), (uint8_t)(n >> 16),
			       (uint8_t)(n >> 24)};

	sw_buf_add(b, len, sizeof len);
}

/* Reads a length-prefixed block and advances *p. Returns NULL if the block is truncated. */
static const uint8_t *read_block(const uint8_t **p, const uint8_t *end, size_t *ret_size)
{
	const uint8_t *data = *p;
	uint8_t len[4];

	if ((size_t)(end - data) < sizeof len)
		return NULL;
	memcpy(len, data, sizeof len);
	data += sizeof len;
	*ret_size = len[0] | (size_t)len[1] << 8 | (size_t)len[2] << 16 | (size_t)len[3] << 24;
	if ((size_t)(end - data) < *ret_size)
		return NULL;
	*p = data + *ret_size;
	return data;
}

void backup_append_length_prefixed(struct sw_buf *content, const void *p, size_t n)
{
	put_length(content, n);
	sw_buf_add(content, p, n);
}

static void encrypt_chunks(struct sw_buf *file, struct passphrase_key *key,
			   const struct sw_buf *content)
{
	size_t offset = 0;
	uint64_t chunk_number = 0;

	do {
		size_t n = content->len - offset < CHUNK_SIZE ? content->len - offset : CHUNK_SIZE;
		uint8_t *ciphertext;

		put_length(file, n + PASSPHRASE_TAG_SIZE);
		ciphertext = sw_buf_reserve(file, n + PASSPHRASE_TAG_SIZE);
		SW_ASSERT(ciphertext != NULL);
		passphrase_encrypt(key, chunk_number++, offset + n == content->len,
				   (const uint8_t *)content->data + offset, n, ciphertext);
		file->len += n + PASSPHRASE_TAG_SIZE;
		offset += n;
	} while (offset < content->len);
}

int backup_write(const char *path, const char *passphrase, const Pb__BackupHeader *header,
		 const struct sw_buf *content, struct sw_error *err)
{
	/* The buffer's size limit allows for the header, and for each chunk's length and tag. */
	struct sw_buf file = SW_BUF_INIT(content->len + content->len / 1000 + 2 * MAX_HEADER_SIZE);
	uint8_t salt[SALT_SIZE];
	Pb__BackupHeader stored_header = *header;
	sw_autofree uint8_t *packed_header = NULL;
	struct passphrase_key *key = NULL;
	size_t header_size;
	int rc;

	sw_rand_secure_bytes(salt, sizeof salt);
	stored_header.format = FORMAT_VERSION;
	stored_header.salt = (ProtobufCBinaryData){sizeof salt, salt};
	header_size = msg_pack(&stored_header.base, &packed_header);
	/*
	 * The key is derived from the passphrase and the whole header, which includes the random
	 * salt. Decryption therefore fails if the header is changed.
	 */
	rc = passphrase_key_new(passphrase, packed_header, header_size, &key, err);
	if (rc != 0)
		return rc;
	sw_buf_add(&file, magic, sizeof magic);
	put_length(&file, header_size);
	sw_buf_add(&file, packed_header, header_size);
	encrypt_chunks(&file, key, content);
	rc = sw_write_file(path, file.data, file.len, 0600, err);
	passphrase_key_free(key);
	sw_buf_fini(&file);
	return rc;
}

static int decrypt_chunks(struct backup *b, struct passphrase_key *key, const uint8_t *p,
			  const uint8_t *end, const char *path, struct sw_error *err)
{
	bool is_first_chunk = true;

	for (uint64_t i = 0; p != end || is_first_chunk; i++, is_first_chunk = false) {
		size_t chunk_size;
		const uint8_t *chunk = read_block(&p, end, &chunk_size);

		if (chunk == NULL || chunk_size < PASSPHRASE_TAG_SIZE ||
		    chunk_size > CHUNK_SIZE + PASSPHRASE_TAG_SIZE ||
		    !passphrase_decrypt(key, i, p == end, chunk, chunk_size - PASSPHRASE_TAG_SIZE,
					(uint8_t *)b->content + b->content_size)) {
			if (i == 0)
				return sw_fail(err, SW_EAUTH,
					       "%s can't be decrypted: the passphrase is wrong, "
					       "or the file is damaged",
					       path);
			return sw_fail(err, SW_ECORRUPT,
				       "%s is damaged or truncated after %llu MiB", path,
				       (unsigned long long)i);
		}
		b->content_size += chunk_size - PASSPHRASE_TAG_SIZE;
	}
	return 0;
}

/* `p` is where the bootstrap message begins in b->content. */
static int split_content(struct backup *b, const uint8_t *p, const char *path, struct sw_error *err)
{
	const uint8_t *end = (const uint8_t *)b->content + b->content_size;

	b->bootstrap.data = (uint8_t *)(uintptr_t)read_block(&p, end, &b->bootstrap.len);
	if (b->bootstrap.data == NULL)
		return sw_fail(err, SW_ECORRUPT, "%s is damaged: its contents are incomplete",
			       path);
	b->state = (ProtobufCBinaryData){(size_t)(end - p), (uint8_t *)(uintptr_t)p};
	return 0;
}

int backup_read(const char *path, const char *passphrase, struct backup *ret, struct sw_error *err)
{
	sw_autofree char *file = NULL;
	struct passphrase_key *key = NULL;
	const uint8_t *p, *end, *header;
	struct backup b = {0};
	size_t file_size = 0, header_size;
	int rc = sw_read_file(path, MAX_FILE_SIZE, &file, &file_size, err);

	if (rc != 0)
		return rc;
	if (file_size < sizeof magic || memcmp(file, magic, sizeof magic) != 0)
		return sw_fail(err, SW_EINVAL, "%s is not a backup of a cluster", path);
	p = (const uint8_t *)file + sizeof magic;
	end = (const uint8_t *)file + file_size;
	header = read_block(&p, end, &header_size);
	if (header == NULL || header_size > MAX_HEADER_SIZE ||
	    (b.header = msg_unpack(&pb__backup_header__descriptor, header, header_size)) == NULL)
		return sw_fail(err, SW_ECORRUPT, "%s has a damaged header", path);
	b.content = sw_alloc(file_size);
	if (b.header->format != FORMAT_VERSION)
		rc = sw_fail(err, SW_EUNSUPP,
			     "%s has format version %u, but this program supports only version %d: "
			     "use %s%s",
			     path, b.header->format, FORMAT_VERSION,
			     b.header->version[0] != 0 ? "release " : "the release that created it",
			     b.header->version);
	if (rc == 0)
		rc = passphrase_key_new(passphrase, header, header_size, &key, err);
	if (rc == 0)
		rc = decrypt_chunks(&b, key, p, end, path, err);
	if (rc == 0)
		rc = split_content(&b, (const uint8_t *)b.content, path, err);
	passphrase_key_free(key);
	if (rc != 0)
		backup_fini(&b);
	else
		*ret = b;
	return rc;
}

int backup_parse_kept(struct sw_buf *content, const char *where, struct backup *ret,
		      struct sw_error *err)
{
	struct backup b = {.content_size = content->len};
	size_t header_size;
	int rc;

	b.content = sw_buf_take(content);
	const uint8_t *p = (const uint8_t *)b.content;
	const uint8_t *header = read_block(&p, p + b.content_size, &header_size);

	if (header != NULL)
		b.header = msg_unpack(&pb__backup_header__descriptor, header, header_size);
	if (b.header == NULL)
		rc = sw_fail(err, SW_ECORRUPT, "the state in %s has a damaged header", where);
	else if (b.header->format != FORMAT_VERSION)
		rc = sw_fail(err, SW_EUNSUPP, "the state in %s needs release %s or later", where,
			     b.header->version);
	else
		rc = split_content(&b, p, where, err);
	if (rc != 0)
		backup_fini(&b);
	else
		*ret = b;
	return rc;
}

void backup_fini(struct backup *b)
{
	if (b->content != NULL)
		sw_wipe(b->content, b->content_size);
	free(b->content);
	msg_free(b->header != NULL ? &b->header->base : NULL);
	*b = (struct backup){0};
}

char *backup_describe(const struct backup *b)
{
	static const struct {
		Pb__Kind kind;
		const char *name;
	} counted_kinds[] = {
		{PB__KIND__KIND_NODE, "node"},       {PB__KIND__KIND_STACK, "stack"},
		{PB__KIND__KIND_SERVICE, "service"}, {PB__KIND__KIND_SECRET, "secret"},
		{PB__KIND__KIND_CONFIG, "config"},   {PB__KIND__KIND_VOLUME, "volume"},
	};
	const uint8_t *p = b->state.data, *end = p + b->state.len, *packed_row;
	size_t counts[SW_COUNT(counted_kinds)] = {0}, block_size;
	struct sw_buf text = SW_BUF_INIT(1000);
	char ago[48];

	/* The state is a header block, which we skip, followed by one block per object. */
	(void)read_block(&p, end, &block_size);
	while ((packed_row = read_block(&p, end, &block_size)) != NULL) {
		Pb__Row *row = msg_unpack(&pb__row__descriptor, packed_row, block_size);

		for (size_t i = 0; i < SW_COUNT(counted_kinds); i++)
			counts[i] += row != NULL && row->kind == counted_kinds[i].kind;
		msg_free(row != NULL ? &row->base : NULL);
	}
	sw_buf_addf(&text,
		    "Cluster %s, saved %s by release %s:", sw_id_format(b->header->cluster_id).text,
		    human_time_ago(b->header->saved_ms, sw_wall_ms(), ago), b->header->version);
	for (size_t i = 0; i < SW_COUNT(counted_kinds); i++)
		sw_buf_addf(&text, "%s %zu %s%s", i == 0 ? "" : ",", counts[i],
			    counted_kinds[i].name, counts[i] == 1 ? "" : "s");
	return sw_buf_take(&text);
}
