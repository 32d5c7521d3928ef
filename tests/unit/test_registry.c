// links: image
/*
 * Tests two aspects of registry security: which hosts may be used without verified TLS, and which
 * hosts receive a token.
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/registry_internal.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static void only_localhost_is_insecure_by_default(void **state)
{
	static const struct {
		const char *domain;
		bool insecure;
	} cases[] = {
		{"localhost", true},
		{"localhost:5000", true},
		{"127.0.0.1:5000", true},
		{"127.1.2.3", true},
		{"[::1]:5000", true},
		{"localhost.example.com", false},
		{"localhosts:5000", false},
		{"127.example.com", false},
		{"127.0.0.1.example.com:5000", false},
		{"registry.example.com:5000", false},
	};
	const struct img_registry_config settings = {0};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		const struct img_ref ref = {.domain = (char *)cases[i].domain,
					    .path = (char *)"app"};
		struct img_registry *r = img_registry_new(&ref, &settings, NULL, NULL);

		if (r->insecure != cases[i].insecure)
			fail_msg("%s: %s", cases[i].domain, r->insecure ? "insecure" : "secure");
		img_registry_free(r);
	}
}

/* ---- one server that acts as registry, mirror and token service ---- */

static struct {
	int listen_fd;
	unsigned port;
	atomic_int conn_fd;
	atomic_uint n_mirror_requests, n_registry_requests; /* requests for manifests */
	atomic_bool token_leaked; /* a token was sent to the wrong server */
} server;

/*
 * The server acts as the mirror when addressed as 127.0.0.1, and as the registry itself when
 * addressed as localhost.
 */
static void respond(int fd, const char *request)
{
	bool is_mirror = strstr(request, "Host: 127.0.0.1") != NULL;
	bool has_mirror_token = strstr(request, "Bearer mirror-secret") != NULL;
	sw_autofree char *response = NULL;

	if (sw_skip_prefix(request, "GET /token") != NULL) {
		response = sw_strdup(
			"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 25\r\n\r\n"
			"{\"token\":\"mirror-secret\"}");
	} else if (is_mirror && !has_mirror_token) {
		response = sw_asprintf(
			"HTTP/1.1 401 Unauthorized\r\nConnection: close\r\nContent-Length: 0\r\n"
			"WWW-Authenticate: Bearer realm=\"http://127.0.0.1:%u/token\"\r\n\r\n",
			server.port);
	} else {
		response = sw_strdup(
			"HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
		atomic_fetch_add(
			is_mirror ? &server.n_mirror_requests : &server.n_registry_requests, 1);
		if (!is_mirror && has_mirror_token)
			atomic_store(&server.token_leaked, true);
	}
	(void)!send(fd, response, strlen(response), MSG_NOSIGNAL);
}

static void *server_thread(void *arg)
{
	int fd;

	(void)arg;
	while ((fd = accept(server.listen_fd, NULL, NULL)) >= 0) {
		char request[4096];
		ssize_t n;

		atomic_store(&server.conn_fd, fd);
		/* Only unencrypted GET requests are answered; a TLS handshake is cut off. */
		if ((n = recv(fd, request, sizeof request - 1, 0)) > 0 && request[0] == 'G') {
			request[n] = 0;
			respond(fd, request);
		}
		atomic_store(&server.conn_fd, -1);
		close(fd);
	}
	return NULL;
}

enum { N_MIRRORS = 20 }; /* all mirrors are tried before the registry itself */

static void a_token_for_a_mirror_is_sent_only_to_that_mirror(void **state)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t addr_len = sizeof addr;
	char domain[32], mirror_url[40], *mirrors[N_MIRRORS + 1] = {NULL};
	char *manifest, *media_type;
	size_t manifest_len;
	struct sw_error err;
	pthread_t thread;

	(void)state;
	server.listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(server.listen_fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(listen(server.listen_fd, 8), 0);
	assert_int_equal(getsockname(server.listen_fd, (struct sockaddr *)&addr, &addr_len), 0);
	server.port = ntohs(addr.sin_port);
	snprintf(domain, sizeof domain, "localhost:%u", server.port);
	snprintf(mirror_url, sizeof mirror_url, "http://127.0.0.1:%u", server.port);
	for (size_t i = 0; i < N_MIRRORS; i++)
		mirrors[i] = mirror_url;
	assert_int_equal(pthread_create(&thread, NULL, server_thread, NULL), 0);

	const struct img_registry_host host = {.host = domain, .mirrors = mirrors};
	const struct img_registry_config settings = {.hosts = &host, .n_hosts = 1};
	const struct img_ref ref = {.domain = domain, .path = (char *)"app"};
	struct img_registry *r = img_registry_new(&ref, &settings, NULL, NULL);

	assert_int_equal(
		img_registry_get_manifest(r, "1", &manifest, &manifest_len, &media_type, &err),
		SW_ENOTFOUND);
	img_registry_free(r);
	shutdown(server.listen_fd, SHUT_RDWR);
	shutdown(atomic_load(&server.conn_fd), SHUT_RDWR);
	pthread_join(thread, NULL);
	close(server.listen_fd);
	assert_int_equal(server.n_mirror_requests, N_MIRRORS);
	assert_int_equal(server.n_registry_requests, 1);
	assert_false(server.token_leaked);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_localhost_is_insecure_by_default),
		cmocka_unit_test(a_token_for_a_mirror_is_sent_only_to_that_mirror),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
