#include "agent/http/certificates.h"

#include "agent/http/admin.h"
#include "base/buf.h"
#include "base/fs.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/pki/pki.h"
#include "proto/route/http_route.h"

#include <arpa/inet.h>
#include <inttypes.h>

/* What a client gets that names no host, or one without a certificate. */
#define DEFAULT_NAME "default.pem"
#define NAME_PREFIX  "host-"

enum { PEM_MAX = 14 * 1024, LIST_MAX = 64 << 20 }; /* a command has at most 16 KiB */

static void pem_fini(struct sw_buf *pem)
{
	if (pem->data != NULL)
		explicit_bzero(pem->data, pem->len);
	sw_buf_fini(pem);
}

/* An empty line would end the command, and make what follows a command of its own. */
static void pem_add(struct sw_buf *pem, const void *text, size_t n)
{
	for (size_t i = 0; i <= n; i++) {
		unsigned char c = i < n ? ((const unsigned char *)text)[i] : '\n';

		if (c >= ' ' || (c == '\n' && pem->len > 0 && pem->data[pem->len - 1] != '\n'))
			sw_buf_add_char(pem, (char)c);
	}
}

static struct sw_buf pem_of(const Pb__Certificate *c)
{
	struct sw_buf pem = SW_BUF_INIT(PEM_MAX);

	pem_add(&pem, c->chain.data, c->chain.len);
	pem_add(&pem, c->key.data, c->key.len);
	return pem;
}

/* A client that connects to an address names no host, so that certificate must be the default. */
static int make_default(const Pb__HttpView *view, struct sw_buf *ret, struct sw_error *err)
{
	const Pb__Certificate *chosen = NULL;
	sw_autofree char *cert = NULL, *key = NULL;
	struct in_addr address;

	for (size_t i = 0; view != NULL && i < view->n_certificates; i++)
		if (inet_pton(AF_INET, view->certificates[i]->name, &address) == 1 &&
		    (chosen == NULL || strcmp(view->certificates[i]->name, chosen->name) < 0))
			chosen = view->certificates[i];
	if (chosen == NULL && pki_new_root("no certificate", &cert, &key, err) != 0)
		return SW_EINTERNAL;
	*ret = pem_of(chosen
			      ?: &(Pb__Certificate){.chain = {strlen(cert), (uint8_t *)cert},
						    .key = {strlen(key), (uint8_t *)key}});
	return 0;
}

static void names_fini(struct sw_strmap *names)
{
	sw_strmap_fini(names, NULL);
}

/* Maps each certificate's name in the proxy to the certificate. */
static struct sw_strmap names_of(const Pb__HttpView *view)
{
	struct sw_strmap names = {0};

	for (size_t i = 0; view != NULL && i < view->n_certificates; i++) {
		Pb__Certificate *c = view->certificates[i];
		sw_autofree char *name =
			sw_asprintf(NAME_PREFIX "%016" PRIx64 "-%016" PRIx64 ".pem", c->id,
				    sw_hash(c->chain.data, c->chain.len));

		if (http_check_host(c->name, NULL) == 0)
			sw_strmap_set(&names, name, c);
	}
	return names;
}

static int write_text(const char *dir, const char *name, const struct sw_buf *text,
		      struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);

	return sw_write_file_nosync(path, sw_buf_str(text), text->len, 0600, err);
}

int certificates_write(const char *dir, const Pb__HttpView *view, bool with_view,
		       struct sw_error *err)
{
	sw_auto(names) struct sw_strmap names = names_of(with_view ? view : NULL);
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(LIST_MAX);
	sw_auto(pem) struct sw_buf fallback = {0};
	int rc = make_default(with_view ? view : NULL, &fallback, err)
			 ?: write_text(dir, DEFAULT_NAME, &fallback, err);

	sw_buf_add_str(&list, DEFAULT_NAME " default.invalid\n");
	for (size_t i = 0; rc == 0 && i < names.n_entries; i++) {
		const Pb__Certificate *c = names.entries[i].value;
		sw_auto(pem) struct sw_buf pem = pem_of(c);

		sw_buf_addf(&list, "%s %s\n", names.entries[i].key, c->name);
		rc = write_text(dir, names.entries[i].key, &pem, err);
	}
	return rc ?: write_text(dir, "certificates", &list, err);
}

static int set_content(const char *dir, const char *name, const struct sw_buf *pem,
		       struct sw_error *err)
{
	int rc;

	if (pem->overflow)
		return sw_fail(err, SW_EINVAL, "its chain and key exceed %d KiB", PEM_MAX / 1024);
	rc = admin_tell(dir, "Transaction", err, "set ssl cert %s <<\n%s\n", name, sw_buf_str(pem))
		     ?: admin_tell(dir, "Success", err, "commit ssl cert %s\n", name);
	if (rc == SW_EINVAL)
		admin_tell(dir, "", NULL, "abort ssl cert %s\n", name);
	return rc;
}

static int add(const char *dir, const char *name, const Pb__Certificate *c, struct sw_error *err)
{
	sw_auto(pem) struct sw_buf pem = pem_of(c);
	int rc = admin_tell(dir, "", err, "new ssl cert %s\n", name) /* it may exist already */
			 ?: set_content(dir, name, &pem, err)
				    ?: admin_tell(dir, "Success", err,
						  "add ssl crt-list certificates <<\n%s %s\n\n",
						  name, c->name);

	return rc != 0 ? sw_wrap(err, "the certificate of %s", c->name) : 0;
}

/* Returns the first word of each line of the command's answer. */
static int list_names(const char *dir, const char *command, struct sw_strmap *ret,
		      struct sw_error *err)
{
	sw_autofree char *answer = NULL;
	int rc = admin_ask(dir, command, &answer, err);

	for (const char *p = answer ?: ""; *(p += strspn(p, "\n")) != 0; p += strcspn(p, "\n")) {
		sw_autofree char *name = sw_strndup(p, strcspn(p, " :\n"));

		sw_strmap_set(ret, name, ret);
	}
	return rc;
}

int certificates_sync(const char *dir, const Pb__HttpView *view, struct sw_error *err)
{
	sw_auto(names) struct sw_strmap wanted = names_of(view), stored = {0}, served = {0};
	sw_auto(pem) struct sw_buf fallback = {0};
	struct sw_error rejection = {0};
	int rc = list_names(dir, "show ssl cert\n", &stored, err)
			 ?: list_names(dir, "show ssl crt-list certificates\n", &served, err);

	/* A star marks a change that an earlier agent began. It would block all others. */
	for (size_t i = 0; rc == 0 && i < stored.n_entries; i++)
		if (stored.entries[i].key[0] == '*')
			rc = admin_tell(dir, "", err, "abort ssl cert %s\n",
					stored.entries[i].key + 1);
	for (size_t i = 0; rc == 0 && i < wanted.n_entries; i++) {
		if (!sw_strmap_has(&served, wanted.entries[i].key))
			rc = add(dir, wanted.entries[i].key, wanted.entries[i].value, err);
		if (rc == SW_EINVAL) {
			rejection = *err;
			rc = 0;
		}
	}
	for (size_t i = 0; rc == 0 && i < stored.n_entries; i++) {
		const char *name = stored.entries[i].key;

		if (sw_skip_prefix(name, NAME_PREFIX) != NULL && !sw_strmap_has(&wanted, name))
			rc = admin_tell(dir, "", err, "del ssl crt-list certificates %s\n", name)
				     ?: admin_tell(dir, "deleted!", err, "del ssl cert %s\n", name);
	}
	if (rc == 0)
		rc = make_default(view, &fallback, err)
			     ?: set_content(dir, DEFAULT_NAME, &fallback, err);
	if (rc == 0 && rejection.code != 0)
		*err = rejection;
	return rc ?: rejection.code;
}
