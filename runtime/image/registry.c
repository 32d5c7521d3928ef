/*
 * The registry client's HTTP requests, authentication and downloads. A download is tried on the
 * mirrors first, and then on the registry itself (the "origin").
 */
#include "runtime/image/registry_internal.h"

#include "base/backoff.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/date.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/manifest.h"
#include "runtime/image/retry.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <stdio.h>

enum {
	ATTEMPTS_MAX = 5,
	RETRY_AFTER_MAX_S = 60, /* the longest Retry-After delay that we wait for */
	SHORT_WAIT_MAX_S = 5,   /* replaces RETRY_AFTER_MAX_S if refuse_long_waits is set */
};

#define ACCEPT_MANIFESTS                                                     \
	"Accept: " IMG_MEDIA_TYPE_OCI_INDEX ", " IMG_MEDIA_TYPE_OCI_MANIFEST \
	", " IMG_MEDIA_TYPE_DOCKER_LIST ", " IMG_MEDIA_TYPE_DOCKER_MANIFEST

/* Compares the whole host name, because localhost.example.com is not a loopback address. */
static bool is_loopback(const char *domain)
{
	sw_autofree char *host = sw_strndup(domain, *domain == '[' ? strcspn(domain, "]") + 1
								   : strcspn(domain, ":"));
	struct in_addr in;

	return sw_streq(host, "localhost") || sw_streq(host, "[::1]") ||
	       (inet_pton(AF_INET, host, &in) == 1 && ntohl(in.s_addr) >> 24 == 127);
}

static void add_url(struct img_registry *r, char *url)
{
	r->urls = sw_realloc(r->urls, (r->n_urls + 1) * sizeof *r->urls);
	r->urls[r->n_urls++] = url;
}

struct img_registry *img_registry_new(const struct img_ref *ref,
				      const struct img_registry_config *registries,
				      const char *auth, const atomic_bool *cancel)
{
	const struct img_registry_host *hosts = registries->hosts;
	struct img_registry *r = sw_new(struct img_registry);
	const char *host =
		sw_streq(ref->domain, "docker.io") ? "registry-1.docker.io" : ref->domain;

	r->repository = sw_strdup(ref->path);
	r->domain = sw_strdup(ref->domain);
	r->cert_dirs = registries->cert_dirs;
	r->cancel = cancel;
	r->insecure = is_loopback(ref->domain);
	sw_rand_init(&r->rand, sw_rand_new_seed());
	for (size_t i = 0; i < registries->n_hosts; i++) {
		if (!sw_streq(hosts[i].host, ref->domain))
			continue;
		for (char *const *mirror = hosts[i].mirrors; mirror != NULL && *mirror != NULL;
		     mirror++)
			add_url(r, sw_strdup(*mirror));
		r->insecure |= hosts[i].insecure;
		if (auth == NULL)
			auth = hosts[i].auth;
	}
	r->first_origin_index = r->n_urls;
	r->auth = sw_strdup(auth);
	add_url(r, sw_asprintf("https://%s", host));
	if (r->insecure)
		add_url(r, sw_asprintf("http://%s", host));
	return r;
}

void img_registry_free(struct img_registry *r)
{
	if (r == NULL)
		return;
	for (size_t i = 0; i < r->n_urls; i++)
		free(r->urls[i]);
	free(r->urls);
	if (r->curl != NULL)
		r->lib->easy_cleanup(r->curl);
	img_certs_fini(&r->certs);
	free(r->certs_host);
	free(r->domain);
	free(r->repository);
	free(r->auth);
	free(r->token);
	free(r->blob_source_repo);
	free(r);
}

void img_registry_call_fini(struct registry_call *c)
{
	sw_buf_fini(&c->response_body);
	free(c->response_content_type);
	free(c->challenge);
	free(c->digest);
	free(c->location);
	free(c->uploaded_range);
}

/* Seconds until an HTTP date, or 0 if the date is invalid or in the past. */
static int64_t seconds_until(const struct curl_lib *lib, const char *date)
{
	int64_t when = lib->getdate(date, NULL), now = sw_wall_ms() / 1000;

	return when > now && when - now < INT32_MAX ? when - now : 0;
}

static size_t registry_on_header(char *p, size_t size, size_t n, void *ctx)
{
	enum { RETRY_AFTER_INDEX = 2 }; /* in `names` */
	static const char *const names[] = {
		"content-type:", "www-authenticate:",     "retry-after:", "location:",
		"range:",        "docker-content-digest:"};
	struct registry_call *c = ctx;
	sw_autofree char *line = sw_strndup(p, size * n);

	line[strcspn(line, "\r\n")] = 0;
	for (size_t i = 0; i < SW_COUNT(names); i++) {
		const char *value = line + strlen(names[i]);
		uint64_t seconds;

		if (strncasecmp(line, names[i], strlen(names[i])) != 0)
			continue;
		while (*value == ' ')
			value++;
		if (i == RETRY_AFTER_INDEX) {
			c->retry_after_s = sw_parse_u64(value, INT32_MAX, &seconds)
						   ? (int64_t)seconds
						   : seconds_until(c->registry->lib, value);
		} else {
			char **const fields[] = {
				&c->response_content_type, &c->challenge, NULL, &c->location,
				&c->uploaded_range,        &c->digest};
			char **field = fields[i];

			free(*field);
			*field = sw_strdup(value);
		}
	}
	return size * n;
}

static size_t registry_on_body(char *p, size_t size, size_t n, void *ctx)
{
	struct registry_call *c = ctx;
	size_t len = size * n;

	if (c->status == 0)
		c->registry->lib->easy_getinfo(c->registry->curl, CURLINFO_RESPONSE_CODE,
					       &c->status);
	if (c->sink == NULL || (c->status != 200 && c->status != 206))
		return sw_buf_add(&c->response_body, p, len) ? len : 0;
	if (c->resumed && c->status == 200 && c->skip_bytes > 0) {
		size_t n_skipped = (int64_t)len < c->skip_bytes ? len : (size_t)c->skip_bytes;

		c->skip_bytes -= (int64_t)n_skipped;
		p += n_skipped;
		len -= n_skipped;
	}
	if (c->blob_size > 0 && (int64_t)len > c->blob_size - c->received_bytes)
		c->sink_rc = sw_fail(&c->sink_err, SW_ECORRUPT,
				     "%s sent more than the expected %lld bytes", c->url,
				     (long long)c->blob_size);
	else if (len > 0)
		c->sink_rc = c->sink(c->sink_ctx, p, len, &c->sink_err);
	if (c->sink_rc < 0)
		return 0;
	c->received_bytes += (int64_t)len;
	return size * n;
}

/* Returns "reg:5000" for "https://user@reg:5000/v2/". */
static char *url_host(const char *url)
{
	const char *start = strstr(url, "://"), *at_sign;
	size_t n;

	start = start != NULL ? start + 3 : url;
	n = strcspn(start, "/?#");
	at_sign = memrchr(start, '@', n);
	return at_sign != NULL ? sw_strndup(at_sign + 1, n - (size_t)(at_sign + 1 - start))
			       : sw_strndup(start, n);
}

static CURLcode registry_on_ssl_ctx(CURL *handle, void *ssl_ctx, void *certs)
{
	(void)handle;
	img_certs_offer_client_certs(certs, ssl_ctx);
	return CURLE_OK;
}

/*
 * Gives curl the certificates for the host of this URL. That host may be a token server with no
 * certificates configured. In that case the registry's certificates are used, as in Docker.
 */
static int configure_certs(struct img_registry *r, const char *url, struct sw_error *err)
{
	sw_autofree char *host = url_host(url), *registry_host = url_host(r->urls[r->url_index]);
	const char *const hosts[] = {host, r->url_index >= r->first_origin_index ? r->domain
										 : registry_host};
	int rc = 0;

	if (r->certs_host == NULL || !sw_streq(r->certs_host, host)) {
		img_certs_fini(&r->certs);
		free(take_ptr(&r->certs_host));
		for (size_t i = 0; rc == 0 && r->certs.dir == NULL && i < SW_COUNT(hosts); i++)
			rc = img_certs_load(r->cert_dirs, hosts[i], &r->certs, err);
		if (rc < 0)
			return rc;
		r->certs_host = take_ptr(&host);
	}
	if (r->certs.ca_pem != NULL) { /* trusted in addition to the system's CAs */
		struct curl_blob blob = {r->certs.ca_pem, r->certs.ca_pem_len, CURL_BLOB_COPY};

		r->lib->easy_setopt(r->curl, CURLOPT_CAINFO_BLOB, &blob);
	}
	if (r->certs.n_client_certs > 0) {
		r->lib->easy_setopt(r->curl, CURLOPT_SSL_CTX_FUNCTION, registry_on_ssl_ctx);
		r->lib->easy_setopt(r->curl, CURLOPT_SSL_CTX_DATA, &r->certs);
	}
	return 0;
}

/*
 * Fills in `err` for a transport error. A certificate error is reported as SW_EAUTH, which is not
 * retried, and its message tells the user where to install certificates.
 */
static int fail_with_transport_error(const struct registry_call *c, const char *message,
				     struct sw_error *err)
{
	const struct img_registry *r = c->registry;

	if (strcasestr(message, "certificate") == NULL || r->cert_dirs == NULL)
		return sw_fail(err, SW_EUNAVAIL, "registry %s: %s", c->url, message);
	return sw_fail(err, SW_EAUTH,
		       "registry %s: %s; put a custom CA in %s/%s/ca.crt, and a client certificate "
		       "next to it as client.cert and client.key",
		       c->url, message, r->cert_dirs[0], r->certs_host);
}

/* Sends one request. Returns 0 if there was any response; the caller checks c->status. */
static int send_request(struct registry_call *c, const char *auth_header, const char *accept,
			int64_t offset, struct sw_error *err)
{
	struct curl_slist *headers = NULL;
	char message[CURL_ERROR_SIZE] = "", range[32];
	const struct curl_lib *lib;
	CURLcode rc;
	CURL *handle;
	int setup_rc = c->registry->curl != NULL
			       ? 0
			       : sw_curl_open(&c->registry->lib, &c->registry->curl, err);

	c->status = 0;
	c->retry_after_s = 0;
	if (setup_rc < 0)
		return setup_rc;
	lib = c->registry->lib;
	handle = c->registry->curl;
	sw_curl_prepare(lib, handle, c->url, message, c->registry->cancel);
	setup_rc = configure_certs(c->registry, c->url, err);
	if (setup_rc < 0)
		return setup_rc;
	if (auth_header != NULL)
		headers = lib->slist_append(headers, auth_header);
	if (accept != NULL)
		headers = lib->slist_append(headers, accept);
	if (c->request_body != NULL || c->method != NULL) {
		sw_autofree char *type =
			sw_asprintf("Content-Type: %s", c->request_content_type != NULL
								? c->request_content_type
								: "application/octet-stream");

		headers = lib->slist_append(headers, type);
		headers = lib->slist_append(headers, "Expect:"); /* don't wait for 100 Continue */
	}
	if (c->content_range != NULL) {
		sw_autofree char *header = sw_asprintf("Content-Range: %s", c->content_range);

		headers = lib->slist_append(headers, header);
	}
	c->resumed = offset > 0;
	c->skip_bytes = offset;
	lib->easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
	lib->easy_setopt(handle, CURLOPT_BUFFERSIZE, 256L << 10);
	lib->easy_setopt(handle, CURLOPT_HEADERFUNCTION, registry_on_header);
	lib->easy_setopt(handle, CURLOPT_HEADERDATA, c);
	lib->easy_setopt(handle, CURLOPT_WRITEFUNCTION, registry_on_body);
	lib->easy_setopt(handle, CURLOPT_WRITEDATA, c);
	if (c->registry->insecure) {
		lib->easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, 0L);
		lib->easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	if (offset > 0) {
		snprintf(range, sizeof range, "%lld-", (long long)offset);
		lib->easy_setopt(handle, CURLOPT_RANGE, range);
	}
	if (c->method != NULL && !sw_streq(c->method, "HEAD")) {
		lib->easy_setopt(handle, CURLOPT_POSTFIELDS,
				 c->request_body != NULL ? c->request_body : "");
		lib->easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE,
				 (curl_off_t)c->request_body_len);
		lib->easy_setopt(handle, CURLOPT_CUSTOMREQUEST, c->method);
	} else if (c->method != NULL) {
		lib->easy_setopt(handle, CURLOPT_NOBODY, 1L);
	}
	rc = lib->easy_perform(handle);
	lib->easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &c->status);
	lib->slist_free_all(headers);
	if (c->sink_rc < 0) {
		if (err != NULL)
			*err = c->sink_err;
		return c->sink_rc;
	}
	if (rc == CURLE_ABORTED_BY_CALLBACK)
		return sw_fail(err, SW_ECANCELED, "canceled");
	if (rc == CURLE_WRITE_ERROR)
		return sw_fail(err, SW_ETOOBIG, "%s: the response is too large", c->url);
	if (rc != CURLE_OK)
		return fail_with_transport_error(
			c, *message != 0 ? message : lib->easy_strerror(rc), err);
	return 0;
}

/* The value of key="value" in a WWW-Authenticate header; NULL if it is missing. */
static char *challenge_value(const char *challenge, const char *key)
{
	sw_autofree char *prefix = sw_asprintf("%s=\"", key);
	const char *value = strcasestr(challenge, prefix);
	const char *end;

	if (value == NULL)
		return NULL;
	value += strlen(prefix);
	end = strchr(value, '"');
	return end != NULL ? sw_strndup(value, (size_t)(end - value)) : NULL;
}

static bool is_transient(long status)
{
	return status == 429 || status >= 500;
}

/*
 * Fetches a bearer token into r->token. *ret_retry_after_s receives the number of seconds that the
 * token server asks us to wait.
 */
static int get_token(struct img_registry *r, const char *challenge, bool send_credentials,
		     int64_t *ret_retry_after_s, struct sw_error *err)
{
	sw_autofree char *realm = challenge_value(challenge, "realm"), *url = NULL,
			 *auth_header = NULL;
	sw_autofree char *service = challenge_value(challenge, "service");
	char *escaped_service;
	struct registry_call c = {.registry = r, .response_body = SW_BUF_INIT(1 << 20)};
	const char *token;
	json_t *reply;
	int rc;

	if (realm == NULL)
		return sw_fail(err, SW_EAUTH,
			       "the registry requires a token, but names no token server (realm)");
	escaped_service = service != NULL ? r->lib->easy_escape(r->curl, service, 0) : NULL;
	url = sw_asprintf("%s%cservice=%s&scope=repository:%s:pull%s%s%s%s", realm,
			  strchr(realm, '?') != NULL ? '&' : '?',
			  escaped_service != NULL ? escaped_service : "", r->repository,
			  r->push_enabled ? ",push" : "",
			  r->blob_source_repo != NULL ? "&scope=repository:" : "",
			  r->blob_source_repo != NULL ? r->blob_source_repo : "",
			  r->blob_source_repo != NULL ? ":pull" : "");
	if (*r->repository == 0) /* a login needs no repository scope */
		*strrchr(url, '&') = 0;
	if (escaped_service != NULL)
		r->lib->free(escaped_service);
	c.url = url;
	if (send_credentials && r->auth != NULL)
		auth_header = sw_asprintf("Authorization: Basic %s", r->auth);
	rc = send_request(&c, auth_header, NULL, 0, err);
	if (rc == 0 && c.status != 200)
		rc = sw_fail(err, is_transient(c.status) ? SW_EUNAVAIL : SW_EAUTH,
			     "token server %s answered %ld: %.150s", realm, c.status,
			     sw_buf_str(&c.response_body));
	*ret_retry_after_s = c.retry_after_s;
	if (rc == 0) {
		reply = json_loadb(sw_buf_str(&c.response_body), c.response_body.len, 0, NULL);
		token = json_string_value(json_object_get(reply, "token"));
		if (token == NULL)
			token = json_string_value(json_object_get(reply, "access_token"));
		free(take_ptr(&r->token));
		if (token != NULL && strpbrk(token, "\r\n") == NULL)
			r->token = sw_strdup(token);
		else
			rc = sw_fail(err, SW_EAUTH, "token server %s sent no token", realm);
		json_decref(reply);
	}
	img_registry_call_fini(&c);
	return rc;
}

/*
 * Builds an error like "404 MANIFEST_UNKNOWN: manifest unknown" from the registry's error document.
 */
static int fail_with_response(const struct registry_call *c, const char *base_url,
			      struct sw_error *err)
{
	json_t *reply = json_loadb(sw_buf_str(&c->response_body), c->response_body.len, 0, NULL);
	const json_t *first_error = json_array_get(json_object_get(reply, "errors"), 0);
	const char *code = json_string_value(json_object_get(first_error, "code"));
	const char *msg = json_string_value(json_object_get(first_error, "message"));
	int rc = c->status == 404          ? SW_ENOTFOUND
		 : c->status == 401        ? SW_EAUTH
		 : c->status == 403        ? SW_EDENIED
		 : is_transient(c->status) ? SW_EUNAVAIL
					   : SW_EIO;

	rc = sw_fail(err, rc, "registry %s answered %ld%s%s%s%s", base_url, c->status,
		     code != NULL ? " " : "", code != NULL ? code : "", msg != NULL ? ": " : "",
		     msg != NULL ? msg : "");
	json_decref(reply);
	return rc;
}

/*
 * Whether the last response came from another host, such as a CDN. If that host asks us to
 * authenticate, we must refuse, because it could direct us to a token server that steals our
 * password.
 */
static bool was_redirected_to_other_host(const struct registry_call *c)
{
	const struct img_registry *r = c->registry;
	sw_autofree char *requested_host = NULL, *final_host = NULL;
	long n_redirects = 0;
	char *final_url = NULL;

	r->lib->easy_getinfo(r->curl, CURLINFO_REDIRECT_COUNT, &n_redirects);
	if (n_redirects == 0)
		return false;
	r->lib->easy_getinfo(r->curl, CURLINFO_EFFECTIVE_URL, &final_url);
	requested_host = url_host(c->url);
	final_host = url_host(final_url ?: "");
	return strcasecmp(requested_host, final_host) != 0;
}

int img_registry_request(struct registry_call *c, size_t url_index, const char *accept,
			 int64_t offset, struct sw_error *err)
{
	struct img_registry *r = c->registry;
	bool is_origin = url_index >= r->first_origin_index;
	sw_autofree char *header = NULL;

	if (r->url_index != url_index) {
		free(take_ptr(&r->token));
		r->url_index = url_index;
	}
	for (int attempt = 0;; attempt++) {
		int rc;

		free(take_ptr(&header));
		if (r->token != NULL)
			header = sw_asprintf("Authorization: Bearer %s", r->token);
		else if (attempt > 0 && is_origin && r->auth != NULL)
			header = sw_asprintf("Authorization: Basic %s", r->auth);
		free(take_ptr(&c->challenge));
		free(take_ptr(&c->digest));
		free(take_ptr(&c->location));
		free(take_ptr(&c->uploaded_range));
		sw_buf_reset(&c->response_body);
		rc = send_request(c, header, accept, offset, err);
		if (rc < 0)
			return rc;
		if (c->status >= 200 && c->status < 300)
			return 0;
		if (c->status != 401 || attempt == 1 || c->challenge == NULL ||
		    was_redirected_to_other_host(c))
			return fail_with_response(c, r->urls[url_index], err);
		free(take_ptr(&r->token));
		if (strncasecmp(c->challenge, "Bearer", 6) == 0) {
			rc = get_token(r, c->challenge, is_origin, &c->retry_after_s, err);
			if (rc < 0)
				return rc;
		} else if (!is_origin || r->auth == NULL) {
			return fail_with_response(c, r->urls[url_index], err);
		}
	}
}

/*
 * Records when the registry's Retry-After delay ends. Also puts the delay at the start of the error
 * message, where truncation can't remove it.
 */
static int report_retry_after(struct img_registry *r, int64_t seconds, struct sw_error *err)
{
	struct sw_date d = sw_date_from_unix(sw_wall_ms() / 1000 + seconds);

	r->retry_at_ms = sw_mono_ms() + (uint64_t)seconds * 1000;
	return sw_wrap(err, "try again in %lld s (at %04lld-%02d-%02dT%02d:%02d:%02dZ)",
		       (long long)seconds, (long long)d.year, d.month, d.day, d.hour, d.minute,
		       d.second);
}

/*
 * Tries each base URL in order. If a failure may be temporary, the URLs are all tried again, for at
 * most ATTEMPTS_MAX rounds. `kind` is "manifests" or "blobs".
 *
 * A blob request is retried even if no server responded, because a registry that disappears in the
 * middle of a pull may be restarting. In the same situation, a manifest request fails at once, so
 * that the caller can ask other nodes for the image.
 */
static int fetch_with_retry(struct registry_call *c, const char *kind, const char *tag_or_digest,
			    const char *accept, struct sw_error *err)
{
	struct img_registry *r = c->registry;
	struct sw_backoff backoff = {.first_ms = 250, .max_ms = 8000};
	bool is_blob_request = c->sink != NULL;
	int rc = SW_EUNAVAIL;

	r->retry_at_ms = 0;
	for (int attempt = 1;; attempt++) {
		bool retry = false;

		for (size_t i = 0; i < r->n_urls; i++) {
			sw_autofree char *url = sw_asprintf("%s/v2/%s/%s/%s", r->urls[i],
							    r->repository, kind, tag_or_digest);
			struct sw_error url_err = {0};

			c->url = url;
			rc = img_registry_request(c, i, accept, c->received_bytes, &url_err);
			if (rc == 0)
				return 0;
			*err = url_err;
			if (rc == SW_ECANCELED || c->sink_rc < 0)
				return rc;
			retry |= sw_code_is_retryable(rc) && (is_blob_request || c->status != 0);
			/* Fall back to HTTP only if there was no response over HTTPS. */
			if (i >= r->first_origin_index && c->status != 0)
				break;
		}
		if (!retry)
			return rc;
		if (c->retry_after_s > RETRY_AFTER_MAX_S || attempt == ATTEMPTS_MAX ||
		    (c->retry_after_s > SHORT_WAIT_MAX_S && r->refuse_long_waits))
			return c->retry_after_s > 0 ? report_retry_after(r, c->retry_after_s, err)
						    : rc;
		img_sleep(c->retry_after_s > 0 ? (uint64_t)c->retry_after_s * 1000
					       : sw_backoff_next(&backoff, &r->rand),
			  r->cancel);
	}
}

int img_registry_login(struct img_registry *r, struct sw_error *err)
{
	struct registry_call c = {.registry = r, .response_body = SW_BUF_INIT(1 << 20)};
	int rc = SW_EUNAVAIL;

	for (size_t i = r->first_origin_index; i < r->n_urls && c.status == 0; i++) {
		sw_autofree char *url = sw_asprintf("%s/v2/", r->urls[i]);

		c.url = url;
		rc = img_registry_request(&c, i, NULL, 0, err);
	}
	img_registry_call_fini(&c);
	return rc;
}

void img_registry_refuse_long_waits(struct img_registry *r)
{
	r->refuse_long_waits = true;
}

int64_t img_registry_seconds_until_retry(const struct img_registry *r)
{
	int64_t ms = (int64_t)(r->retry_at_ms - sw_mono_ms());

	return r->retry_at_ms == 0 ? 0 : ms > 0 ? (ms + 999) / 1000 : 1;
}

int img_registry_get_manifest(struct img_registry *r, const char *tag_or_digest, char **ret,
			      size_t *ret_len, char **ret_media_type, struct sw_error *err)
{
	struct registry_call c = {.registry = r, .response_body = SW_BUF_INIT(IMG_DOC_MAX_BYTES)};
	char hex[SW_SHA256_HEX_SIZE];
	const char *expected_hex = sw_skip_prefix(tag_or_digest, "sha256:");
	int rc = fetch_with_retry(&c, "manifests", tag_or_digest, ACCEPT_MANIFESTS, err);

	if (rc == 0 && expected_hex != NULL &&
	    !sw_streq(sw_sha256_hex(sw_buf_str(&c.response_body), c.response_body.len, hex),
		      expected_hex))
		rc = sw_fail(err, SW_ECORRUPT,
			     "registry %s: manifest %s does not match its digest: got sha256:%s",
			     r->urls[r->url_index], tag_or_digest, hex);
	if (rc == 0) {
		*ret_len = c.response_body.len;
		*ret = c.response_body.data != NULL ? sw_buf_take(&c.response_body) : sw_strdup("");
		*ret_media_type = take_ptr(&c.response_content_type);
	}
	img_registry_call_fini(&c);
	return rc;
}

/*
 * Uses HEAD, which Docker Hub does not count as a pull. If the registry omits the
 * Docker-Content-Digest header, the manifest is downloaded and hashed.
 */
int img_registry_resolve_tag(struct img_registry *r, const char *tag, char **ret,
			     struct sw_error *err)
{
	struct registry_call c = {
		.registry = r, .method = "HEAD", .response_body = SW_BUF_INIT(IMG_DOC_MAX_BYTES)};
	sw_autofree char *doc = NULL, *type = NULL;
	char hex[SW_SHA256_HEX_SIZE];
	size_t doc_len;
	int rc = fetch_with_retry(&c, "manifests", tag, ACCEPT_MANIFESTS, err);

	if (rc == 0 && c.digest != NULL && img_digest_is_sha256(c.digest))
		*ret = take_ptr(&c.digest);
	else if (rc == 0 &&
		 (rc = img_registry_get_manifest(r, tag, &doc, &doc_len, &type, err)) == 0)
		*ret = sw_asprintf("sha256:%s", sw_sha256_hex(doc, doc_len, hex));
	img_registry_call_fini(&c);
	return rc;
}

int img_registry_get_blob(struct img_registry *r, const char *digest, int64_t offset, int64_t size,
			  img_sink sink, void *ctx, struct sw_error *err)
{
	struct registry_call c = {.registry = r,
				  .sink = sink,
				  .sink_ctx = ctx,
				  .received_bytes = offset,
				  .blob_size = size,
				  .response_body = SW_BUF_INIT(1 << 20)};
	int rc = fetch_with_retry(&c, "blobs", digest, NULL, err);

	if (rc == 0 && size >= 0 && c.received_bytes != size)
		rc = sw_fail(err, SW_ECORRUPT,
			     "registry %s: blob %s is %lld bytes long instead of %lld",
			     r->urls[r->url_index], digest, (long long)c.received_bytes,
			     (long long)size);
	img_registry_call_fini(&c);
	return rc;
}
