/*
 * The registry client's HTTP requests and downloads. A download is tried on the mirrors first,
 * and then on the registry itself (the "origin").
 */
#include "runtime/image/registry_internal.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/system_ca.h"
#include "proto/image/registry_login.h"
#include "runtime/image/manifest.h"
#include "runtime/image/registry_helper.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

enum {
	RETRY_AFTER_MAX_MS = 120000, /* how long we wait if the registry asks us to */
	LARGE_BODY_BYTES = 1 << 20,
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
	r->retry.patience_ms = registries->patience_ms;
	r->retry.asked_patience_ms = RETRY_AFTER_MAX_MS;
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
	r->logins = registry_logins_split(auth);
	if (auth != NULL)
		sw_sha256_hex(auth, strlen(auth), r->auth_hash);
	if (*ref->path != 0) /* img_registry_login checks only the login that it is given */
		r->helper = img_helper_find(registries->credential_helpers, ref->domain);
	add_url(r, sw_asprintf("https://%s", host));
	if (r->insecure)
		add_url(r, sw_asprintf("http://%s", host));
	r->idle_tokens = sw_new_n(char *, r->n_urls);
	return r;
}

void img_registry_free(struct img_registry *r)
{
	if (r == NULL)
		return;
	for (size_t i = 0; i < r->n_urls; i++) {
		free(r->urls[i]);
		free(r->idle_tokens[i]);
	}
	free(r->idle_tokens);
	free(r->urls);
	if (r->curl != NULL)
		r->lib->easy_cleanup(r->curl);
	img_certs_fini(&r->certs);
	free(r->certs_host);
	free(r->domain);
	free(r->repository);
	sw_strv_free(r->logins);
	free(r->basic_server);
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
	if (len > 0) /* a large blob takes long, and nobody should believe that we still wait */
		img_registry_end_outage(c->registry);
	return size * n;
}

static size_t registry_on_read(char *p, size_t size, size_t n, void *ctx)
{
	struct registry_file_body *body = ctx;
	uint64_t left = body->size - body->position;
	ssize_t n_read;

	if (left == 0)
		return 0;
	do
		n_read = pread(body->fd, p, left < size * n ? (size_t)left : size * n,
			       (off_t)(body->start + body->position));
	while (n_read < 0 && errno == EINTR);
	if (n_read <= 0) {
		body->read_errno = n_read < 0 ? errno : EIO;
		return CURL_READFUNC_ABORT;
	}
	body->position += (uint64_t)n_read;
	return (size_t)n_read;
}

/* curl rewinds the body after a redirect, or if a reused connection turns out to be closed. */
static int registry_on_seek(void *ctx, curl_off_t offset, int whence)
{
	struct registry_file_body *body = ctx;

	if (whence != SEEK_SET || (uint64_t)offset > body->size)
		return CURL_SEEKFUNC_FAIL;
	body->position = (uint64_t)offset;
	return CURL_SEEKFUNC_OK;
}

static void configure_file_body(const struct img_registry *r, struct registry_file_body *body)
{
	body->position = 0;
	r->lib->easy_setopt(r->curl, CURLOPT_UPLOAD, 1L);
	r->lib->easy_setopt(r->curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)body->size);
	r->lib->easy_setopt(r->curl, CURLOPT_READFUNCTION, registry_on_read);
	r->lib->easy_setopt(r->curl, CURLOPT_READDATA, body);
	r->lib->easy_setopt(r->curl, CURLOPT_SEEKFUNCTION, registry_on_seek);
	r->lib->easy_setopt(r->curl, CURLOPT_SEEKDATA, body);
}

int img_registry_load_curl(struct img_registry *r, struct sw_error *err)
{
	return r->curl != NULL ? 0 : sw_curl_open(&r->lib, &r->curl, err);
}

char *img_url_host(const struct img_registry *r, const char *url)
{
	CURLU *parsed = r->lib->url();
	char *host = NULL, *port = NULL;

	if (r->lib->url_set(parsed, CURLUPART_URL, url, CURLU_GUESS_SCHEME) == CURLUE_OK) {
		r->lib->url_get(parsed, CURLUPART_HOST, &host, 0);
		r->lib->url_get(parsed, CURLUPART_PORT, &port, 0);
	}
	char *text = sw_asprintf("%s%s%s", host ?: "", port != NULL ? ":" : "", port ?: "");

	r->lib->free(host);
	r->lib->free(port);
	r->lib->url_cleanup(parsed);
	return text;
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
	sw_autofree char *host = img_url_host(r, url),
			 *registry_host = img_url_host(r, r->urls[r->url_index]);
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
		sw_autofree char *pem = sw_system_ca_append_to(r->certs.ca_pem);
		struct curl_blob blob = {pem, strlen(pem), CURL_BLOB_COPY};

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
	bool is_about_certificate = strcasestr(message, "certificate") != NULL;

	if (!is_about_certificate && (c->received_bytes > 0 || c->file_body != NULL))
		return sw_fail(err, SW_EUNAVAIL,
			       "registry %s: the transfer broke off: %s; "
			       "check the network and any proxy, then try again",
			       r->urls[r->url_index], message);
	if (!is_about_certificate || r->cert_dirs == NULL)
		return sw_fail(err, SW_EUNAVAIL, "registry %s: %s", c->url, message);
	return sw_fail(err, SW_EAUTH,
		       "registry %s: %s; put a custom CA in %s/%s/ca.crt, and a client certificate "
		       "next to it as client.cert and client.key",
		       c->url, message, r->cert_dirs[0], r->certs_host);
}

static bool is_transport_outage(const struct img_registry *r, CURLcode result, const char *message)
{
	if (result == CURLE_COULDNT_RESOLVE_HOST)
		return r->has_answered;
	return sw_curl_is_outage(result, message);
}

static bool lacks_route(const struct img_registry *r, CURLcode result)
{
	long cause = 0;

	r->lib->easy_getinfo(r->curl, CURLINFO_OS_ERRNO, &cause);
	return result == CURLE_COULDNT_CONNECT && (cause == ENETUNREACH || cause == EHOSTUNREACH);
}

int img_registry_send(struct registry_call *c, const char *auth_header, const char *accept,
		      int64_t offset, struct sw_error *err)
{
	struct curl_slist *headers = NULL;
	char message[CURL_ERROR_SIZE] = "", range[32];
	const struct curl_lib *lib;
	CURLcode rc;
	CURL *handle;
	int setup_rc = img_registry_load_curl(c->registry, err);

	c->status = 0;
	c->retry_after_s = 0;
	free(take_ptr(&c->challenge));
	free(take_ptr(&c->digest));
	free(take_ptr(&c->location));
	free(take_ptr(&c->uploaded_range));
	sw_buf_reset(&c->response_body);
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
		/* Only a large body is worth a round trip, in which the server can refuse it. */
		headers = lib->slist_append(
			headers, c->file_body != NULL && c->file_body->size > LARGE_BODY_BYTES
					 ? "Expect: 100-continue"
					 : "Expect:");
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
	if (c->file_body != NULL) {
		configure_file_body(c->registry, c->file_body);
		lib->easy_setopt(handle, CURLOPT_CUSTOMREQUEST, c->method);
	} else if (c->method != NULL && !sw_streq(c->method, "HEAD")) {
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
	if (c->file_body != NULL && c->file_body->read_errno != 0)
		return sw_fail_sys(err, c->file_body->read_errno, "can't read the blob to upload");
	/* A newer libcurl can fail to connect before it has asked whether to go on. */
	if (rc != CURLE_OK && c->registry->cancel != NULL && atomic_load(c->registry->cancel))
		rc = CURLE_ABORTED_BY_CALLBACK;
	if (rc == CURLE_ABORTED_BY_CALLBACK)
		return sw_fail(err, SW_ECANCELED, "canceled");
	if (rc == CURLE_WRITE_ERROR)
		return sw_fail(err, SW_ETOOBIG, "%s: the response is too large", c->url);
	if (c->status != 0 && c->registry->url_index >= c->registry->first_origin_index)
		c->registry->has_answered = true;
	if (rc == CURLE_OK)
		return 0;
	c->registry->has_no_route = lacks_route(c->registry, rc);
	int code =
		fail_with_transport_error(c, *message != 0 ? message : lib->easy_strerror(rc), err);

	if (code == SW_EUNAVAIL && is_transport_outage(c->registry, rc, message))
		sw_mark_outage(err);
	return code;
}

/* Tries each base URL in order. `path` follows the repository's name. */
static int try_each_url(struct registry_call *c, const char *path, const char *accept,
			struct sw_error *err)
{
	struct img_registry *r = c->registry;
	struct sw_error mirror_outage = {0};
	const char *lacking_mirror = NULL;

	for (size_t i = 0; i < r->n_urls; i++) {
		sw_autofree char *url = sw_asprintf("%s/v2/%s/%s", r->urls[i], r->repository, path);
		struct sw_error url_err = {0};
		int rc;

		c->url = url;
		rc = img_registry_request(c, i, accept, c->received_bytes, &url_err);
		c->url = NULL;
		if (rc == 0)
			return 0;
		*err = url_err;
		/* Fall back to HTTP only if there was no response over HTTPS. */
		bool is_answer_of_origin = i >= r->first_origin_index && c->status != 0;

		if (rc == SW_ECANCELED || c->sink_rc < 0 || is_answer_of_origin)
			return rc;
		if (i < r->first_origin_index && sw_error_is_outage(err))
			mirror_outage = *err;
		if (i < r->first_origin_index && rc == SW_ENOTFOUND)
			lacking_mirror = r->urls[i];
	}
	/* Many nodes can never reach the origin. For them, the mirrors decide. */
	if (mirror_outage.code != 0 && !sw_error_is_outage(err)) {
		*err = mirror_outage;
		return err->code;
	}
	if (lacking_mirror == NULL)
		return err->code;
	if (mirror_outage.code == 0 && !r->has_answered)
		err->sys_errno = 0; /* removes the mark of an outage */
	return sw_wrap(err, "the mirror %s does not have it, and the registry can't be reached",
		       lacking_mirror);
}

bool img_registry_has_no_route(const struct img_registry *r)
{
	return r->has_no_route;
}

static bool waits_without_answer(const struct img_registry *r)
{
	return !r->refuse_long_waits || (r->awaits_restart && !r->has_no_route);
}

/* Tries again for as long as an outage is waited for. `kind` is "manifests" or "blobs". */
static int fetch_with_retry(struct registry_call *c, const char *kind, const char *tag_or_digest,
			    const char *accept, struct sw_error *err)
{
	struct img_registry *r = c->registry;
	sw_autofree char *path = sw_asprintf("%s/%s", kind, tag_or_digest);
	int rc = img_registry_finish_wait(r, err);

	while (rc == 0) {
		int64_t received_before = c->received_bytes;

		rc = try_each_url(c, path, accept, err);
		bool is_away = rc != 0 && sw_error_is_outage(err);
		bool has_progressed = c->received_bytes > received_before;

		if (!is_away)
			img_registry_end_outage(r);
		if (!is_away || (c->status == 0 && !waits_without_answer(r)))
			return rc;
		rc = has_progressed ? 0 : img_registry_wait(c, err);
	}
	return rc;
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
	r->retry.patience_ms = MIN(r->retry.patience_ms, IMG_LOOKUP_PATIENCE_MS);
	r->retry.asked_patience_ms = IMG_LOOKUP_PATIENCE_MS;
}

void img_registry_await_restart(struct img_registry *r)
{
	r->awaits_restart = true;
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
