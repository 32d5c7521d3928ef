/* Shared by registry.c (downloads), registry_auth.c, registry_wait.c and registry_push.c (uploads). */
#pragma once

#include "base/buf.h"
#include "base/curl.h"
#include "base/digest.h"
#include "base/outside.h"
#include "base/rand.h"
#include "runtime/image/certs.h"
#include "runtime/image/registry.h"

struct img_registry {
	char *repository; /* such as "library/redis" */
	char **urls;      /* base URLs, in the order in which they are tried */
	size_t n_urls;
	size_t url_index; /* index of the URL used most recently */
	/*
	 * `urls` lists the mirrors first, and then the registry itself (the "origin"). This is the
	 * index of the origin's first URL. Mirrors get no credentials.
	 */
	size_t first_origin_index;
	bool insecure; /* skip TLS verification, and fall back to HTTP */
	char *domain;  /* as written in image names */
	char *const *cert_dirs;
	struct img_certs certs; /* the certificates for `certs_host` */
	char *certs_host;       /* NULL until certificates have been loaded */
	char **logins;          /* each is "user:password" in base64; they are tried in order */
	char auth_hash[SW_SHA256_HEX_SIZE]; /* tells one caller's logins from another's */
	size_t login_index;      /* the login in use; past the last one, requests are anonymous */
	const char *helper;      /* a credential helper that has not been asked yet, or NULL */
	const char *late_helper; /* the helper, if it has not answered in time */
	struct sw_error helper_err; /* why the helper supplied no login */
	char *basic_server;      /* "SCHEME://HOST" that asked for Basic authentication, or NULL */
	bool origin_uses_tokens; /* the origin has sent a Bearer challenge */
	bool push_url_is_known;  /* urls[url_index] has answered a request of this push */
	char *token;             /* bearer token for the URL used most recently */
	char **idle_tokens;      /* for each of the other `urls`, its token or NULL */
	const atomic_bool *cancel;
	const struct curl_lib *lib; /* libcurl's functions; NULL before the first request */
	CURL *curl;                 /* NULL before the first request */
	struct sw_rand rand;
	bool refuse_long_waits; /* see img_registry_refuse_long_waits */
	bool awaits_restart;    /* see img_registry_await_restart */
	bool has_no_route;      /* that is why the latest connection has failed */
	bool has_answered;      /* the origin has, so it is not out of reach for good */
	struct sw_retry retry;  /* spans calls, so that a lasting outage is waited for only once */
	struct img_outage outage;
	const struct img_outage_watcher *watcher; /* may be NULL */
	bool push_enabled;                        /* whether tokens must also allow pushing */
	char *blob_source_repo; /* another repository whose blobs a push may reuse, or NULL */
};

/** A part of a file, which is streamed as the body of a request. */
struct registry_file_body {
	int fd;
	uint64_t start, size;
	uint64_t position; /* the next byte to send, counted from `start` */
	int read_errno;    /* 0 unless reading has failed */
};

/** An HTTP request and its response. */
struct registry_call {
	struct img_registry *registry;
	const char *url;
	const char *method;       /* NULL means GET */
	const void *request_body; /* NULL if there is none */
	size_t request_body_len;
	struct registry_file_body *file_body; /* replaces request_body; may be NULL */
	const char *request_content_type;
	const char *content_range; /* Content-Range of the request, or NULL */
	char *location;            /* Location header of the response */
	char *uploaded_range;      /* Range header of the response to an upload */
	img_sink sink;             /* receives a blob's bytes; may be NULL */
	void *sink_ctx;
	struct sw_buf response_body; /* unused if the response went to `sink` */
	char *response_content_type; /* Content-Type header of the response */
	char *challenge;             /* WWW-Authenticate header of the response */
	char *digest;                /* Docker-Content-Digest header of the response */
	int64_t retry_after_s;       /* the response's Retry-After delay, or 0 */
	int64_t received_bytes;      /* how much of the blob has arrived so far */
	int64_t blob_size;           /* expected size of the blob; 0 or -1 if not known */
	long status;                 /* the HTTP status, or 0 if there was no response */
	int sink_rc;                 /* the result of the last call to `sink` */
	struct sw_error sink_err;
	bool access_refused; /* by the registry or its token server */
	bool resumed;        /* the request has a Range header */
	int64_t skip_bytes;  /* bytes to discard if the server ignored that header */
};

/**
 * Sends the request to c->url, authenticating if the server demands it. `url_index` is the index of
 * the request's base URL in c->registry->urls. `accept` is a complete "Accept: ..." line, or NULL.
 * The download starts at `offset`. Returns 0 for a 2xx status.
 */
int img_registry_request(struct registry_call *c, size_t url_index, const char *accept,
			 int64_t offset, struct sw_error *err) SW_MUST_CHECK;
void img_registry_call_fini(struct registry_call *c);
/**
 * Sends one request, with a complete "Authorization: ..." line or NULL. Returns 0 if there was any
 * response; the caller checks c->status.
 */
int img_registry_send(struct registry_call *c, const char *auth_header, const char *accept,
		      int64_t offset, struct sw_error *err) SW_MUST_CHECK;
/**
 * Handles the failure `err` of `c`, which is an outage. Returns 0 when the next attempt is due, or
 * else the error with which the call ends.
 */
int img_registry_wait(const struct registry_call *c, struct sw_error *err) SW_MUST_CHECK;
/** Sits out the rest of a pause that the watcher has interrupted, if any. */
int img_registry_finish_wait(struct img_registry *r, struct sw_error *err) SW_MUST_CHECK;
void img_registry_end_outage(struct img_registry *r);
/** Loads libcurl, unless `r` has it already. img_url_host needs it. */
int img_registry_load_curl(struct img_registry *r, struct sw_error *err) SW_MUST_CHECK;
/** Returns "reg:5000" for "https://user@reg:5000/v2/". The caller frees the result. */
char *img_url_host(const struct img_registry *r, const char *url);
