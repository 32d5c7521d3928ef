/*
 * Reads and writes context files. A context holds the addresses of a remote cluster and the
 * credentials of an operator (a remote user).
 */
#include "cli/client/context.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/record.h"
#include "base/str.h"
#include "cli/tunnel/destination.h"
#include "cli/tunnel/saved.h"
#include "proto/operator/operator.h"
#include "proto/pki/pki.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>

#define KEEP_ADDRESSES "keep-addresses"

enum { MAX_CONTEXT_BYTES = 256 * 1024, MAX_NAME_LEN = 64 };

void context_fini(struct context *c)
{
	sw_strv_free(c->addresses);
	free(c->ca);
	free(c->cert);
	pki_free_secret(c->key);
	*c = (struct context){0};
}

/* Copies the PEM block at *p, and advances *p past it. */
static char *read_pem_block(const char **p)
{
	const char *end = strstr(*p, "-----END ");
	const char *block_end = end != NULL ? strchr(end, '\n') : NULL;
	char *block;

	if (end == NULL)
		return NULL;
	block_end = block_end != NULL ? block_end + 1 : end + strlen(end);
	block = sw_strndup(*p, (size_t)(block_end - *p));
	*p = block_end;
	return block;
}

bool context_uses_ssh(const struct context *c)
{
	return c->ca == NULL && c->key == NULL && c->addresses != NULL &&
	       ssh_is_url(c->addresses[0]);
}

static int check_ssh_addresses(char *const *addresses, struct sw_error *err)
{
	struct ssh_destination unused;
	int rc = 0;

	for (; rc == 0 && *addresses != NULL; addresses++)
		rc = ssh_is_url(*addresses) ? ssh_destination_parse(*addresses, &unused, err)
					    : sw_fail(err, SW_EINVAL,
						      "ssh:// can't be mixed with other addresses");
	return rc;
}

char *context_expiry_warning(const struct context *c, int64_t now_ms)
{
	const int64_t notice_max_ms = (int64_t)30 * 24 * 3600 * 1000;
	struct pki_cert_info info;
	char end[32];

	if (c->cert == NULL || pki_cert_info_from_pem(c->cert, &info, NULL) != 0)
		return NULL;
	int64_t left_ms = info.not_after_ms - now_ms;

	if (left_ms > notice_max_ms || left_ms > (info.not_after_ms - info.issued_ms) / 4)
		return NULL;
	return sw_asprintf("this context expires at %.19sZ: " OPERATOR_RENEWAL_ADVICE,
			   sw_time_rfc3339(info.not_after_ms, end), info.cn);
}

static int check_context(const struct context *c, struct sw_error *err)
{
	struct pki_cert_info info;
	char end[32], now[32];

	if (context_uses_ssh(c))
		return check_ssh_addresses(c->addresses, err);
	if (c->ca == NULL || c->cert == NULL || c->key == NULL || sw_strv_len(c->addresses) == 0)
		return sw_fail(err, SW_EINVAL,
			       "not a context file: expected \"address HOST:PORT\" lines, "
			       "the CA certificate, the operator's certificate and a key");
	int rc = pki_check_cert(c->cert, c->key, c->ca, err);

	if (rc == 0 || pki_cert_info_from_pem(c->cert, &info, NULL) != 0 ||
	    info.not_after_ms > sw_wall_ms())
		return rc;
	return sw_fail(
		err, SW_EAUTH,
		"it expired at %.19sZ, and the time here is %.19sZ: " OPERATOR_RENEWAL_ADVICE,
		sw_time_rfc3339(info.not_after_ms, end), sw_time_rfc3339(sw_wall_ms(), now),
		info.cn);
}

int context_parse(const char *text, struct context *ret, struct sw_error *err)
{
	struct context c = {0};
	int rc;

	for (const char *p = text; *p != 0;) {
		const char *address = sw_skip_prefix(p, "address ");
		size_t line_len = strcspn(p, "\r\n"); /* a CI secret may have Windows line ends */

		if (sw_skip_prefix(p, "-----BEGIN CERTIFICATE") != NULL) {
			char **field = c.ca == NULL ? &c.ca : c.cert == NULL ? &c.cert : NULL;
			char *pem = read_pem_block(&p);

			if (pem == NULL || field == NULL) {
				free(pem);
				break;
			}
			*field = pem;
			continue;
		}
		if (sw_skip_prefix(p, "-----BEGIN ") != NULL) {
			char *pem = c.key == NULL ? read_pem_block(&p) : NULL;

			if (pem == NULL)
				break;
			c.key = pem;
			continue;
		}
		if (address != NULL && line_len > strlen("address ")) {
			sw_autofree char *address_copy =
				sw_strndup(address, line_len - strlen("address "));

			c.addresses = sw_strv_add(c.addresses, address_copy);
		}
		c.keep_addresses |= sw_skip_prefix(p, KEEP_ADDRESSES) == p + line_len;
		p += line_len + (p[line_len] != 0);
	}
	rc = check_context(&c, err);
	if (rc == 0)
		*ret = c;
	else
		context_fini(&c);
	return rc;
}

char *context_serialize(const struct context *c)
{
	struct sw_buf b = SW_BUF_INIT(MAX_CONTEXT_BYTES);

	for (char **a = c->addresses; a != NULL && *a != NULL; a++)
		sw_buf_addf(&b, "address %s\n", *a);
	if (c->keep_addresses)
		sw_buf_add_str(&b, KEEP_ADDRESSES "\n");
	if (!context_uses_ssh(c))
		sw_buf_addf(&b, "%s%s%s", c->ca, c->cert, c->key);
	return sw_buf_take(&b);
}

bool context_name_is_valid(const char *name)
{
	size_t n = strlen(name);

	if (n == 0 || n > MAX_NAME_LEN || name[0] == '.')
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)name[i]) && strchr("-_.", name[i]) == NULL)
			return false;
	return true;
}

char *context_path(const char *name)
{
	sw_autofree char *dir = saved_config_dir();

	return sw_asprintf("%s/contexts/%s.ctx", dir, name);
}

static int check_name(const char *name, struct sw_error *err)
{
	return context_name_is_valid(name)
		       ? 0
		       : sw_fail(err, SW_EINVAL,
				 "context name \"%s\": expected 1 to %d letters, digits, hyphens, "
				 "underscores or dots, not beginning with a dot",
				 name, MAX_NAME_LEN);
}

int context_check_new_name(const char *name, struct sw_error *err)
{
	if (sw_streq(name, "default"))
		return sw_fail(err, SW_EINVAL,
			       "\"default\" stands for this host: choose another name");
	return check_name(name, err);
}

char **context_list_names(void)
{
	enum { FILES_MAX = 100000 };
	sw_autofree char *dir = saved_config_dir(), *path = sw_asprintf("%s/contexts", dir);
	sw_autostrv char **files = NULL;
	char **names = NULL;

	(void)sw_list_dir(AT_FDCWD, path, FILES_MAX, &files);
	for (char **file = files; file != NULL && *file != NULL; file++) {
		sw_autofree char *name = context_name_of(*file);

		if (sw_ends_with(*file, ".ctx"))
			names = sw_strv_add(names, name);
	}
	return names;
}

static bool is_path(const char *ref)
{
	return !ssh_is_url(ref) && strchr(ref, '/') != NULL;
}

char *context_name_of(const char *ref)
{
	const char *base = is_path(ref) ? strrchr(ref, '/') + 1 : ref;

	return sw_strndup(base, strlen(base) - (sw_ends_with(base, ".ctx") ? strlen(".ctx") : 0));
}

static int load_file(const char *name, struct context *ret, struct sw_error *err)
{
	sw_autofree char *path = is_path(name) ? sw_strdup(name) : context_path(name);
	char *text = NULL;
	size_t len = 0;
	int rc = is_path(name) ? 0 : check_name(name, err);

	if (rc != 0)
		return rc;
	rc = sw_record_read(path, MAX_CONTEXT_BYTES, &text, &len, err);
	if (rc != 0) {
		sw_wrap(err, "context %s", name);
		return rc;
	}
	rc = context_parse(text, ret, err);
	if (rc != 0)
		sw_wrap(err, "context %s", name);
	sw_wipe(text, len);
	free(text);
	return rc;
}

int context_load(const char *name, struct context *ret, struct sw_error *err)
{
	struct ssh_destination destination;
	int rc;

	if (!ssh_is_url(name))
		return load_file(name, ret, err);
	if ((rc = ssh_destination_parse(name, &destination, err)) == 0)
		*ret = (struct context){.addresses = sw_strv_add(NULL, destination.url)};
	return rc;
}

int context_save(const char *name, const char *text, struct sw_error *err)
{
	sw_autofree char *dir = saved_config_dir();
	sw_autofree char *contexts_dir = sw_asprintf("%s/contexts", dir);
	sw_autofree char *path = context_path(name);
	int rc = check_name(name, err);

	if (rc != 0 || (rc = sw_mkdir_p(contexts_dir, 0700, err)) != 0)
		return rc;
	return sw_write_file(path, text, strlen(text), 0600, err);
}

int context_store(const char *name, const struct context *c, struct sw_error *err)
{
	char *text = context_serialize(c);
	int rc = is_path(name) ? sw_write_file(name, text, strlen(text), 0600, err)
			       : context_save(name, text, err);

	pki_free_secret(text);
	return rc;
}

int context_edit_ssh_address(const char *name, const char *url, enum context_edit edit,
			     struct sw_error *err)
{
	sw_auto(context) struct context old = {0};
	sw_auto(context) struct context edited = {0};
	int rc = context_name_is_valid(name) ? load_file(name, &old, err) : 0;

	if (rc != 0 || !context_uses_ssh(&old))
		return rc;
	if (edit == CONTEXT_PUT_FIRST)
		edited.addresses = sw_strv_add(edited.addresses, url);
	for (char **a = old.addresses; *a != NULL; a++)
		if (!sw_streq(*a, url))
			edited.addresses = sw_strv_add(edited.addresses, *a);
	if (edit == CONTEXT_PUT_LAST)
		edited.addresses = sw_strv_add(edited.addresses, url);
	return edited.addresses != NULL ? context_store(name, &edited, err) : 0;
}

static char *current_name_path(void)
{
	sw_autofree char *dir = saved_config_dir();

	return sw_asprintf("%s/current", dir);
}

int context_check_current_name(struct sw_error *err)
{
	sw_autofree char *path = current_name_path(), *name = NULL;
	struct sw_error why;

	if (sw_record_read_optional(path, MAX_NAME_LEN + 2, &name, &why) == 0)
		return 0;
	/* A home directory that we may not enter is another user's, and so is the choice in it. */
	if (why.sys_errno == EACCES && !sw_path_exists(path))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "can't tell which context is in use: %s; choose one with --context",
		       why.msg);
}

char *context_read_current_name(void)
{
	sw_autofree char *path = current_name_path();
	char *name = NULL;

	if (sw_record_read(path, MAX_NAME_LEN + 2, &name, NULL, NULL) != 0)
		return sw_strdup("");
	name[strcspn(name, "\n")] = 0;
	return name;
}

int context_use(const char *name, struct sw_error *err)
{
	sw_autofree char *dir = saved_config_dir();
	sw_autofree char *path = sw_asprintf("%s/current", dir);
	sw_autofree char *line = sw_asprintf("%s\n", name);
	int rc = sw_mkdir_p(dir, 0700, err);

	return rc != 0 ? rc : sw_write_file(path, line, strlen(line), 0600, err);
}
