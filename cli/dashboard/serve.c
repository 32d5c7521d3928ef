/*
 * The dashboard's HTTP server. It serves the page's files, and accepts WebSocket connections at
 * /socket. The WebSocket requires the access key, a random secret in the page's URL. The files
 * contain no secrets, so they can be fetched without the key.
 */
#include "base/digest.h"
#include "base/listen.h"
#include "base/rand.h"
#include "base/str.h"
#include "cli/dashboard/access_control.h"
#include "cli/dashboard/internal.h"
#include "cli/dashboard/page_files.h"
#include "cli/dashboard/websocket.h"

#include <strings.h>

static const char security_headers[] =
	"Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
	"font-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; "
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'\r\n"
	"X-Content-Type-Options: nosniff\r\n"
	"Referrer-Policy: no-referrer\r\n"
	"Cross-Origin-Resource-Policy: same-origin\r\n"
	"Cross-Origin-Opener-Policy: same-origin\r\n"
	"Cache-Control: no-cache\r\n";

static const char *content_type(const char *name)
{
	static const char *const types[][2] = {
		{".html", "text/html; charset=utf-8"},
		{".css", "text/css; charset=utf-8"},
		{".js", "text/javascript; charset=utf-8"},
		{".otf", "font/otf"},
	};

	for (size_t i = 0; i < SW_COUNT(types); i++)
		if (sw_ends_with(name, types[i][0]))
			return types[i][1];
	return "application/octet-stream";
}

static void serve_file(struct http_request *r)
{
	const char *name = sw_streq(http_path(r), "/") ? "index.html" : http_path(r) + 1;
	const struct embedded_file *f = page_files;
	sw_autofree char *etag = NULL;
	char digest[SW_SHA256_HEX_SIZE];
	size_t size;

	while (f->name != NULL && !sw_streq(f->name, name))
		f++;
	if (f->name == NULL) {
		http_reply_text(r, 404, "page not found");
		return;
	}
	size = (uintptr_t)f->end - (uintptr_t)f->data;
	etag = sw_asprintf("\"%s\"", sw_sha256_hex(f->data, size, digest));
	http_add_header(r, "ETag", etag);
	http_reply(r, sw_streq(http_header(r, "If-None-Match") ?: "", etag) ? 304 : 200,
		   content_type(name), f->data, size);
}

static void upgrade_to_websocket(struct dashboard *d, struct http_request *r)
{
	const char *websocket_key = http_header(r, "Sec-WebSocket-Key");
	sw_autofree char *accept_value = NULL;

	if (websocket_key == NULL || !sw_streq(http_method(r), "GET") ||
	    strcasecmp(http_header(r, "Upgrade") ?: "", "websocket") != 0 ||
	    !sw_streq(http_header(r, "Sec-WebSocket-Version") ?: "", "13")) {
		http_reply_text(r, 400, "expected a version 13 WebSocket handshake");
		return;
	}
	accept_value = websocket_compute_accept_header(websocket_key);
	http_add_header(r, "Sec-WebSocket-Accept", accept_value);
	http_hijack(r, "websocket", NULL);
	dashboard_start_session(d, r);
}

static void dashboard_on_request(struct http_request *r, void *arg)
{
	const char *host = http_header(r, "Host"), *origin = http_header(r, "Origin");
	bool is_websocket = sw_streq(http_path(r), "/socket");
	struct dashboard *d = arg;

	if (!is_host_allowed(host, d->config.port)) {
		http_reply_text(r, 421,
				"open the link printed by \"swarmctl dashboard\"; "
				"an SSH tunnel must use the same port at both ends");
	} else if ((is_websocket || origin != NULL) && !is_origin_allowed(origin, host)) {
		http_reply_text(r, 403, "other sites may not use the dashboard");
	} else if (!sw_streq(http_method(r), "GET") && !sw_streq(http_method(r), "HEAD")) {
		http_add_header(r, "Allow", "GET, HEAD");
		http_reply_text(r, 405, "expected GET or HEAD");
	} else if (is_websocket) {
		upgrade_to_websocket(d, r);
	} else {
		serve_file(r);
	}
}

struct dashboard *dashboard_start(const struct dashboard_config *config, struct sw_error *err)
{
	struct http_server_options options = {.on_request = dashboard_on_request,
					      .headers = security_headers};
	sw_autofree char *address = sw_asprintf("127.0.0.1:%u", config->port);
	uint8_t access_key[ACCESS_KEY_BYTES];
	struct dashboard *d;
	int fd;

	if (sw_listen_tcp(address, &fd, err) != 0)
		return NULL;
	options.arg = d = sw_new(struct dashboard);
	d->config = *config;
	d->config.port = (unsigned)sw_socket_port(fd);
	sw_rand_secure_bytes(access_key, sizeof access_key);
	sw_hex(access_key, sizeof access_key, d->access_key);
	http_server_listen(http_server_new(config->loop, &options), fd);
	return d;
}

char *dashboard_url(const struct dashboard *d)
{
	return sw_asprintf("http://127.0.0.1:%u/#k=%s", d->config.port, d->access_key);
}
