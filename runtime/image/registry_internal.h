/* Shared by registry.c (reads) and registry_push.c (uploads). */
#pragma once

#include "base/buf.h"
#include "base/curl.h"
#include "base/rand.h"
#include "runtime/image/certs.h"
#include "runtime/image/registry.h"

struct img_registry {
	char *path;          /* repository */
	char **urls;         /* base URLs, in the order to try */
	size_t n_urls, last; /* `last` is the index of the URL used most recently */
	size_t origin;       /* first URL that is not a mirror; mirrors get no credentials */
	bool insecure;
	char *domain; /* as in references */
	char *const *cert_dirs;
	struct img_certs certs; /* for certs_host, if that is set */
	char *certs_host;
	char *auth;  /* base64 */
	char *token; /* bearer token for urls[last] */
	const atomic_bool *cancel;
	const struct curl *lib; /* NULL before the first request */
	CURL *curl;             /* NULL before the first request */
	struct sw_rand rand;
	bool has_other_source; /* set by img_registry_set_other_source */
	uint64_t retry_at_ms;  /* monotonic time at which Retry-After expires, or 0 */
	bool push;             /* requests tokens for pushing, too */
	char *mount_from;      /* repository to mount blobs from, or NULL if there is none */
};

/** An HTTP request and its response. */
struct call {
	struct img_registry *registry;
	const char *url;
	const char *method; /* NULL means GET */
	const void *data;   /* the body, or NULL if there is none */
	size_t data_n;
	const char *content_type; /* type of the body */
	const char *range;        /* Content-Range of the body, or NULL if there is none */
	char *location;           /* Location header of the response */
	char *accepted_range;     /* Range header of the response to an upload */
	img_sink sink; /* receives a blob's bytes; if NULL, the response goes to `body` */
	void *ctx;
	struct sw_buf body;              /* bodies of error responses and of documents */
	char *type, *challenge, *digest; /* headers of the response */
	int64_t retry_after;             /* in seconds */
	int64_t received;                /* bytes of the blob so far */
	int64_t size;                    /* size of the requested blob; 0 if not known */
	long status;
	int sink_rc;
	struct sw_error sink_err;
	bool resumed; /* a Range was requested */
	int64_t skip; /* bytes to skip if the server ignored the Range */
};

/**
 * Requests one URL, with the authentication that the server demands; `i` is the index of its base
 * URL in `urls`. `accept` is a whole Accept header, or NULL. `from` is the offset to download from.
 * Returns 0 for a 2xx status.
 */
int img_registry_request(struct call *c, size_t i, const char *accept, int64_t from,
			 struct sw_error *err) SW_MUST_CHECK;
void img_registry_call_fini(struct call *c);
