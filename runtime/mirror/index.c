#include "runtime/mirror/index.h"

#include "base/mem.h"
#include "base/str.h"
#include "runtime/mirror/survey.h"

#include <isa-l/crc64.h>
#include <openssl/evp.h>

static const char magic[8] = {'s', 'w', 'i', 'n', 'd', 'e', 'x', '1'};
/* Release 0.5 takes such an index for a damaged one, and asks the mirror for another. */
static const char quick_magic[8] = {'s', 'w', 'i', 'n', 'd', 'e', 'x', '2'};

/*
 * Poly1305 is several times as fast as any cryptographic hash. With one key for many blocks it
 * authenticates nothing, but someone who sees neither key nor fingerprints can't make a collision.
 */
static EVP_MAC *poly1305;

int mirror_init(struct sw_error *err)
{
	survey_init();
	if (poly1305 == NULL)
		poly1305 = EVP_MAC_fetch(NULL, "POLY1305", NULL);
	return poly1305 != NULL ? 0 : sw_fail(err, SW_EUNSUPP, "OpenSSL does not offer Poly1305");
}

struct fingerprint index_fingerprint(struct indexes *x, const void *p, size_t n)
{
	struct fingerprint print = {0};
	size_t len;

	if ((x->mac == NULL || EVP_MAC_init(x->mac, x->key, sizeof x->key, NULL) != 1 ||
	     EVP_MAC_update(x->mac, p, n) != 1 ||
	     EVP_MAC_final(x->mac, print.bytes, &len, sizeof print.bytes) != 1) &&
	    x->new.err->code == 0)
		sw_fail(x->new.err, SW_EINTERNAL, "OpenSSL can't compute a fingerprint");
	return print;
}

bool fingerprint_equal(const struct fingerprint *a, const struct fingerprint *b)
{
	return memcmp(a->bytes, b->bytes, sizeof a->bytes) == 0;
}

static void put_head(struct indexes *x)
{
	frames_put(&x->new, x->new_has_quick_prints ? quick_magic : magic, sizeof magic);
	frames_put(&x->new, x->key, sizeof x->key);
}

void indexes_open(struct indexes *x, const struct mirror_scan *scan, struct sw_error *err)
{
	char found[sizeof magic];

	*x = (struct indexes){.old = frames_open(scan->old_index_fd, "index", 0, err),
			      .new = frames_open(scan->new_index_fd, "index",
						 scan->max_index_bytes ?: scan->max_bytes, err),
			      .mac = EVP_MAC_CTX_new(poly1305)};
	frames_get(&x->old, found, sizeof found);
	x->old_has_quick_prints = memcmp(found, quick_magic, sizeof magic) == 0;
	x->new_has_quick_prints = (scan->flags & MIRROR_INDEX_ONLY) == 0;
	x->trusts_quick_prints = x->old_has_quick_prints && (scan->flags & MIRROR_READ_ALL) == 0;
	if (!x->old_has_quick_prints && memcmp(found, magic, sizeof magic) != 0)
		frames_reject(&x->old, "its format is unknown");
	frames_get(&x->old, x->key, sizeof x->key);
	quick_key_derive(&x->quick_key, x->key);
	put_head(x);
}

void indexes_close(struct indexes *x)
{
	frames_expect_end(&x->old);
	frames_flush(&x->new);
	frames_fini(&x->old);
	frames_fini(&x->new);
	EVP_MAC_CTX_free(x->mac);
}

int mirror_write_empty_index(int fd, const uint8_t key[MIRROR_KEY_BYTES], struct sw_error *err)
{
	struct sw_error own = {0};
	struct indexes x = {.new = frames_open(fd, "index", UINT64_MAX, &own)};

	memcpy(x.key, key, sizeof x.key);
	put_head(&x);
	index_put_entry(&x, &(struct index_entry){.type = INDEX_DIRECTORY});
	index_put_entry(&x, &(struct index_entry){.type = INDEX_END});
	frames_flush(&x.new);
	frames_fini(&x.new);
	return own.code != 0 ? sw_fail(err, own.code, "%s", own.msg) : 0;
}

/* ---- reading ---- */

void index_get_root(struct indexes *x, struct index_entry *ret)
{
	frames_get(&x->old, ret, offsetof(struct index_entry, name));
	if (frames_get_sized(&x->old, ret->name, sizeof ret->name) != 0 ||
	    ret->type != INDEX_DIRECTORY)
		frames_reject(&x->old, "it does not begin with the root");
}

void index_get_entry(struct indexes *x, struct index_entry *ret)
{
	frames_get(&x->old, &ret->type, 1);
	if (ret->type != INDEX_END) {
		frames_get(&x->old, &ret->is_settled, offsetof(struct index_entry, name) - 1);
		frames_get_name(&x->old, ret->name);
	}
	if (ret->type > INDEX_OTHER)
		frames_reject(&x->old, "an entry's type is unknown");
	if (x->old.err->code != 0)
		ret->type = INDEX_END;
}

struct index_block index_get_block(struct indexes *x)
{
	struct index_block b = {.number = frames_get_number(&x->old)};

	if (b.number != INDEX_NO_BLOCK)
		frames_get(&x->old, &b.print, sizeof b.print);
	if (b.number != INDEX_NO_BLOCK && x->old_has_quick_prints)
		frames_get(&x->old, &b.quick, sizeof b.quick);
	if (x->old.err->code != 0)
		b.number = INDEX_NO_BLOCK;
	return b;
}

void index_skip_content(struct indexes *x, const struct index_entry *e)
{
	struct index_entry next = {.type = e->type};

	for (uint64_t depth = 0;; index_get_entry(x, &next)) {
		while (next.type == INDEX_FILE && index_get_block(x).number != INDEX_NO_BLOCK)
			;
		depth += next.type == INDEX_DIRECTORY;
		depth -= next.type == INDEX_END;
		if (depth == 0 || x->old.err->code != 0)
			return;
	}
}

/* ---- writing ---- */

static void add_to_digest(struct indexes *x, const void *p, size_t n)
{
	x->digest = crc64_ecma_refl(x->digest, p, n);
}

void index_put_entry(struct indexes *x, const struct index_entry *e)
{
	add_to_digest(x, &e->type, 1);
	frames_put(&x->new, e, e->type == INDEX_END ? 1 : offsetof(struct index_entry, name));
	if (e->type == INDEX_END)
		return;
	frames_put_sized(&x->new, e->name, strlen(e->name));
	add_to_digest(x, e->name, strlen(e->name) + 1);
	if (e->type == INDEX_FILE)
		add_to_digest(x, &e->size, sizeof e->size);
}

void index_put_block(struct indexes *x, const struct index_block *b)
{
	bool is_end = b->number == INDEX_NO_BLOCK;
	size_t n = is_end ? sizeof b->number : offsetof(struct index_block, quick);

	/* The digest is compared with the mirror's, whose index has no quick prints. */
	add_to_digest(x, b, n);
	frames_put(&x->new, b, !is_end && x->new_has_quick_prints ? sizeof *b : n);
}

void index_copy_blocks(struct indexes *x)
{
	struct index_block b;

	do {
		b = index_get_block(x);
		index_put_block(x, &b);
	} while (b.number != INDEX_NO_BLOCK);
}
