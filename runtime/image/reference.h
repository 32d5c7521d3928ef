/**
 * Parses and formats image names ("references"), following the grammar of Docker's
 * distribution/reference package. Does no I/O.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"

/**
 * A parsed image name. It owns its strings, and is empty when zeroed. `tag` and `digest` are NULL
 * if the name does not include them.
 */
struct img_ref {
	/*
	 * The registry, such as "docker.io" or "host:5000". Only img_ref_parse_without_defaults can
	 * leave it empty.
	 */
	char *domain;
	char *path; /* "library/redis" */
	char *tag;
	char *digest; /* "sha256:…" */
};

void img_ref_fini(struct img_ref *r);

/** Parses a name as users write it: "redis" means docker.io/library/redis. No tag is added. */
int img_ref_parse(const char *s, struct img_ref *ret, struct sw_error *err) SW_MUST_CHECK;

/**
 * Parses a name without applying defaults. The part before the first slash is taken as the domain
 * if it is a syntactically valid host name or address.
 */
int img_ref_parse_without_defaults(const char *s, struct img_ref *ret,
				   struct sw_error *err) SW_MUST_CHECK;

/**
 * Like img_ref_parse, but the result has either a tag or a digest, never both: the tag defaults to
 * "latest", and is dropped if there is a digest.
 */
int img_ref_parse_canonical(const char *s, struct img_ref *ret, struct sw_error *err) SW_MUST_CHECK;

/** Formats the reference as "domain/path[:tag][@digest]"; the caller frees the result. */
char *img_ref_format_full(const struct img_ref *r);
/** Returns "REGISTRY/PATH", which the caller frees. */
char *img_ref_format_repository(const struct img_ref *r);
/**
 * Like img_ref_format_full, but omits the default prefixes "docker.io/" and "library/". The caller
 * frees the result.
 */
char *img_ref_format_short(const struct img_ref *r);

/** Whether `s` has the form "algorithm:hex". A sha256 digest must have 64 lowercase hex digits. */
bool img_digest_is_valid(const char *s);
/** Whether `s` is a valid sha256 digest. */
bool img_digest_is_sha256(const char *s);
