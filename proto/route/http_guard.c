#include "proto/route/http_guard.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <openssl/evp.h>

#define HASH_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789$./+={}"

enum { PASSWORD_MAX = 256, PATTERN_MAX = 512, REPEATS_MAX = 4, GROUPS_MAX = 9 };

/* ---- addresses ---- */

bool http_is_range(const char *text)
{
	size_t len = strcspn(text, "/");
	sw_autofree char *address = sw_strndup(text, len);
	bool is_ipv6 = strchr(address, ':') != NULL;
	struct in6_addr parsed;
	uint64_t bits;

	return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, address, &parsed) == 1 &&
	       (text[len] == 0 || sw_parse_u64(text + len + 1, is_ipv6 ? 128 : 32, &bits));
}

int http_check_ranges(char *const *ranges, size_t n, size_t max, struct sw_error *err)
{
	if (n > max)
		return sw_fail(err, SW_EINVAL, "%zu address ranges: the limit is %zu", n, max);
	for (size_t i = 0; i < n; i++)
		if (!http_is_range(ranges[i]))
			return sw_fail(
				err, SW_EINVAL,
				"\"%.60s\": expected an address or a range, such as 192.0.2.0/24",
				ranges[i]);
	return 0;
}

/* ---- users ---- */

static bool has_controls(const char *text)
{
	while (*text != 0 && !iscntrl((unsigned char)*text))
		text++;
	return *text != 0;
}

bool http_is_user(const char *text)
{
	static const char *const schemes[] = {"$apr1$", "$1$", "$2a$", "$2b$", "$2y$", "{SHA}"};
	const char *colon = strchr(text, ':');

	if (colon == NULL || colon == text || has_controls(text) ||
	    colon[1 + strspn(colon + 1, HASH_CHARS)] != 0)
		return false;
	if (sw_skip_prefix(colon, ":$2") != NULL &&
	    (strlen(colon) < strlen(":$2y$00") ||
	     strncmp(colon + strlen(":$2y$"), HTTP_BCRYPT_COST_MAX, 2) > 0))
		return false;
	for (size_t i = 0; i < SW_COUNT(schemes); i++)
		if (!sw_is_empty(sw_skip_prefix(colon + 1, schemes[i])))
			return true;
	return false;
}

/* A hash that we can't check must not pass for a password, which anybody who saw it could type. */
static bool looks_like_hash(const char *text)
{
	return (text[0] == '$' && strchr(text + 1, '$') != NULL) ||
	       (text[0] == '{' && strchr(text, '}') != NULL);
}

/* Returns NAME:HASH for a line, or NULL. The hash only spares the nodes a second format. */
static char *read_user(const char *line)
{
	const char *password = strchr(line, ':');
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned size;

	if (http_is_user(line))
		return sw_strdup(line);
	if (password == NULL || password++ == line || *password == 0 || has_controls(line) ||
	    strlen(password) > PASSWORD_MAX || looks_like_hash(password) ||
	    EVP_Digest(password, strlen(password), digest, &size, EVP_sha1(), NULL) != 1)
		return NULL;
	sw_autofree char *hash = sw_base64(digest, size);

	return sw_asprintf("%.*s{SHA}%s", (int)(password - line), line, hash);
}

int http_parse_users(const uint8_t *data, size_t n, char ***ret, struct sw_error *err)
{
	sw_autostrv char **users = NULL;
	sw_autofree char *text = NULL;
	size_t n_bytes = 0;

	if (n > HTTP_USERS_MAX_BYTES ||
	    sw_text_decode(n > 0 ? (const char *)data : "", n, &text, &n, err) != 0 ||
	    strlen(text) != n)
		return sw_fail(err, SW_EINVAL, "expected text of at most %d bytes",
			       HTTP_USERS_MAX_BYTES);
	const char *p = text;

	for (unsigned number = 1; *p != 0; number++) {
		size_t len = strcspn(p, "\n");
		sw_autofree char *line = sw_strndup(p, len - (len > 0 && p[len - 1] == '\r'));
		sw_autofree char *user = NULL;

		p += len + (p[len] != 0);
		if (*line == 0 || *line == '#')
			continue;
		if ((user = read_user(line)) == NULL)
			return sw_fail(
				err, SW_EINVAL,
				"line %u: expected NAME:PASSWORD, or NAME:HASH from htpasswd "
				"(MD5, SHA-1, or bcrypt up to cost " HTTP_BCRYPT_COST_MAX ")",
				number);
		if ((n_bytes += strlen(user)) > HTTP_USERS_MAX_BYTES)
			return sw_fail(err, SW_EINVAL, "line %u: too many users", number);
		users = sw_strv_add(users, user);
	}
	if (users == NULL)
		return sw_fail(err, SW_EINVAL, "it names no user: expected NAME:PASSWORD");
	*ret = take_ptr(&users);
	return 0;
}

/* ---- rates ---- */

static const struct {
	const char *name;
	uint32_t seconds;
} periods[] = {{"s", 1},       {"second", 1}, {"m", 60},     {"min", 60},
	       {"minute", 60}, {"h", 3600},   {"hour", 3600}};

int http_parse_rate(const char *text, Pb__HttpRate **ret, struct sw_error *err)
{
	const char *slash = text + strcspn(text, "/");
	sw_autofree char *number = sw_strndup(text, (size_t)(slash - text));
	uint64_t requests = 0;

	for (size_t i = 0; *slash != 0 && i < SW_COUNT(periods); i++) {
		if (!sw_streq(slash + 1, periods[i].name) ||
		    !sw_parse_u64(number, HTTP_RATE_MAX, &requests) || requests == 0)
			continue;
		*ret = msg_new(&pb__http_rate__descriptor);
		(*ret)->requests = (uint32_t)requests;
		(*ret)->period_s = periods[i].seconds;
		return 0;
	}
	return sw_fail(err, SW_EINVAL,
		       "\"%.40s\": expected 1 to %d requests per s, m or h, such as 100/m", text,
		       HTTP_RATE_MAX);
}

bool http_rate_is_valid(const Pb__HttpRate *rate)
{
	for (size_t i = 0; i < SW_COUNT(periods); i++)
		if (rate->period_s == periods[i].seconds)
			return rate->requests > 0 && rate->requests <= HTTP_RATE_MAX;
	return false;
}

/* ---- redirects ---- */

int http_check_location(const char *location, struct sw_error *err)
{
	const char *rest =
		sw_skip_prefix(location, "https://") ?: sw_skip_prefix(location, "http://") ?: location;
	size_t host_len = strcspn(rest, ":/"), port_len = strcspn(rest + host_len, "/");
	sw_autofree char *host = sw_strndup(rest, host_len);
	sw_autofree char *port = sw_strndup(rest + host_len, port_len);
	const char *path = rest + host_len + port_len;
	int64_t number;

	if (*host == '*' || http_check_host(host, NULL) != 0 || http_check_path(path, NULL) != 0 ||
	    sw_ends_with(path, "/") ||
	    (*port != 0 && !sw_parse_i64(port + 1, 1, UINT16_MAX, &number)))
		return sw_fail(err, SW_EINVAL,
			       "redirect \"%.200s\": expected a lowercase host or a URL without a "
			       "query, such as shop.example or https://shop.example/new",
			       location);
	return 0;
}

/* Returns the length of the character, escape or class at `p`, or 0 if it is not supported. */
static size_t atom_length(const char *p)
{
	size_t n = 1;

	if (*p == '\\')
		return p[1] != 0 && (ispunct((unsigned char)p[1]) || strchr("dwDW", p[1])) ? 2 : 0;
	if (*p != '[')
		return strchr("{}?*+", *p) == NULL;
	n += p[n] == '^';
	for (size_t first = n; p[n] != ']' || n == first; n += p[n] == '\\' ? 2 : 1)
		if (p[n] == 0 || p[n] == '[' || (p[n] == '\\' && atom_length(p + n) == 0))
			return 0;
	return n + 1;
}

/* Returns what is wrong with the pattern, or NULL. A group may be optional, but not repeated. */
static const char *find_pattern_problem(const char *p)
{
	unsigned depth = 0, n_repeats = 0, n_groups = 0;

	for (p = sw_skip_prefix(p, "(?i)") ?: p; *p != 0;) {
		char first = *p;
		size_t n = sw_skip_prefix(p, "(?:") != NULL ? 3 : atom_length(p);

		if (n == 0 || (first == ')' && depth == 0))
			return "the regex repeats a group, or uses more than characters, classes, "
			       "groups, |, ?, * and +";
		depth += (first == '(') - (first == ')');
		n_groups += first == '(';
		p += n;
		if (strchr("(|^$", first) != NULL)
			continue;
		if (first != ')' && (*p == '*' || *p == '+')) {
			n_repeats++;
			p++;
		}
		p += *p == '?';
	}
	if (n_repeats > REPEATS_MAX || n_groups > GROUPS_MAX)
		return "the regex has more than 4 repeats or 9 groups";
	return depth != 0 ? "the regex lacks a closing parenthesis" : NULL;
}

int http_check_redirect(const Pb__HttpRedirect *redirect, struct sw_error *err)
{
	const char *problem = NULL;

	if (*redirect->pattern == 0 || *redirect->replacement == 0 ||
	    strlen(redirect->pattern) > PATTERN_MAX ||
	    strlen(redirect->replacement) > PATTERN_MAX || has_controls(redirect->pattern) ||
	    has_controls(redirect->replacement))
		problem = "expected a regex and a replacement of 1 to 512 printable characters";
	for (const char *p = redirect->replacement; (p = strchr(p, '$')) != NULL; p++)
		if (!isdigit((unsigned char)p[1 + (p[1] == '{')]))
			problem = "the replacement may use only numbered groups, such as ${1}";
	if (problem == NULL)
		problem = find_pattern_problem(redirect->pattern);
	return problem != NULL ? sw_fail(err, SW_EUNSUPP, "redirectregex: %s", problem) : 0;
}
