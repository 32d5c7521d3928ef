/*
 * Loads the manager's certificate. The manager shares this certificate with its node's agent, which
 * normally keeps it renewed.
 *
 * If the cluster is switched off for months, all certificates expire. The managers then reject each
 * other's connections, so there is no leader to issue new certificates. However, each manager has
 * the root CA's key in its Raft log, so it can extend its own certificate by signing a copy that
 * expires later. The copy is kept in memory, and is used until the agent has obtained a new
 * certificate.
 */
#include "manager/internal.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/raft_id.h"
#include "proto/msg.h"
#include "proto/pki/keyfile.h"
#include "proto/pki/pki.h"
#include "proto/store.pb-c.h"

#include <string.h>

enum { CHECK_INTERVAL_MS = 60000 };

static int read_identity(struct manager *m, char **ret_cert, char **ret_key, char **ret_ca,
			 struct sw_error *err)
{
	const struct {
		const char *name;
		char **ret;
	} files[] = {{"cert.pem", ret_cert}, {"key.pem", ret_key}, {"ca.pem", ret_ca}};

	for (size_t i = 0; i < SW_COUNT(files); i++) {
		sw_autofree char *path =
			sw_asprintf("%s/%s", m->options.identity_dir, files[i].name);
		int rc = keyfile_read(path, files[i].ret, NULL, err);

		if (rc != 0)
			return rc;
	}
	return 0;
}

/* Sets m->cert and m->node_id from the certificate, which must be a manager's. */
static int load_cert_info(struct manager *m, const char *cert_pem, struct sw_error *err)
{
	struct pki_cert_info info = {0};
	int rc = pki_cert_info_from_pem(cert_pem, &info, err);

	if (rc != 0)
		return rc;
	if (!sw_streq(info.ou, PKI_OU_MANAGER) || !sw_id_parse(info.cn, &m->node_id))
		return sw_fail(
			err, SW_EPRECOND,
			"the certificate in \"%s\" does not belong to a manager: its role is %s",
			m->options.identity_dir, info.ou);
	m->cert = info;
	return 0;
}

/* ---- expired certificates ---- */

/*
 * A search for the private key of the root CA that this node trusts. The key is in the Pb__Cluster
 * object, which is part of the replicated state.
 */
struct ca_key_search {
	const char *ca_pem;   /* the text of ca.pem, which begins with the trusted root */
	Pb__Cluster *cluster; /* the result, or NULL */
};

static bool ca_key_search_matches(const struct ca_key_search *search, const Pb__Cluster *c)
{
	return c->ca_cert.len > 0 &&
	       strncmp(search->ca_pem, (const char *)c->ca_cert.data, c->ca_cert.len) == 0;
}

static void ca_key_search_on_entry(void *arg, uint64_t index, const uint8_t *data, size_t n)
{
	struct ca_key_search *search = arg;
	Pb__Command *command = msg_unpack(&pb__command__descriptor, data, n);

	(void)index;
	for (size_t i = 0; command != NULL && i < command->n_rows && search->cluster == NULL; i++) {
		const Pb__Row *row = command->rows[i];
		Pb__Cluster *c = NULL;

		if (row->kind == PB__KIND__KIND_CLUSTER && row->object.len > 0)
			c = msg_unpack(&pb__cluster__descriptor, row->object.data, row->object.len);
		if (c != NULL && ca_key_search_matches(search, c))
			search->cluster = take_ptr(&c);
		msg_free(c != NULL ? &c->base : NULL);
	}
	msg_free(command != NULL ? &command->base : NULL);
}

/*
 * Returns a copy of the cluster object whose root CA matches `ca_pem`, or NULL. The caller frees
 * the result.
 *
 * The unapplied entries of the Raft log are searched too, because after a restart, nothing is
 * applied until there is a leader. It does not matter whether an entry is committed: we accept it
 * only if it holds the root CA that this node already trusts.
 */
static Pb__Cluster *find_cluster_with_trusted_root(const struct manager *m, const char *ca_pem)
{
	struct ca_key_search search = {.ca_pem = ca_pem};
	const Pb__Cluster *c = store_cluster(m->store);

	if (c != NULL && ca_key_search_matches(&search, c))
		return msg_clone_of(Pb__Cluster, c);
	consensus_for_each_unapplied(m->consensus, ca_key_search_on_entry, &search);
	return search.cluster;
}

/* Replaces *cert_pem with a certificate that expires later, signed with the root CA's key. */
static int extend_certificate(struct manager *m, const char *ca_pem, char **cert_pem,
			      struct sw_error *err)
{
	Pb__Cluster *c = find_cluster_with_trusted_root(m, ca_pem);
	char *key, *extended = NULL;
	int rc;

	if (c == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "this manager does not have the root CA's key yet");
	key = sw_strndup((char *)c->ca_key.data, c->ca_key.len);
	rc = pki_extend_validity(ca_pem, key, *cert_pem, (int64_t)c->node_cert_lifetime_ms,
				 &extended, err);
	pki_free_secret(key);
	explicit_bzero(c->ca_key.data, c->ca_key.len);
	msg_free(&c->base);
	if (rc != 0)
		return rc;
	free(*cert_pem);
	*cert_pem = extended;
	sw_info("extended the expired certificate for temporary use");
	return load_cert_info(m, *cert_pem, err);
}

int certificate_load(struct manager *m, struct sw_error *err)
{
	sw_autofree char *cert_pem = NULL;
	sw_autofree char *ca_pem = NULL;
	struct sw_error extend_err;
	char *key = NULL;
	int rc = read_identity(m, &cert_pem, &key, &ca_pem, err);

	if (rc == 0)
		rc = load_cert_info(m, cert_pem, err);
	/*
	 * A failure to extend the certificate is not fatal. If the root CA's key is not available
	 * here (on a new manager, for example), the agent gets a certificate from another manager.
	 */
	if (rc == 0 && m->consensus != NULL && !pki_is_valid_at(&m->cert, sw_wall_ms()) &&
	    extend_certificate(m, ca_pem, &cert_pem, &extend_err) != 0)
		sw_warn("certificate has expired", SW_ERR(&extend_err));
	if (rc == 0 && m->tls == NULL) {
		m->tls = rpc_tls_new(cert_pem, key, ca_pem, err);
		rc = m->tls != NULL ? 0 : err->code;
	} else if (rc == 0) {
		rc = rpc_tls_renew(m->tls, cert_pem, key, ca_pem, err);
	}
	if (key != NULL)
		pki_free_secret(key);
	return rc;
}

/* Encrypts the Raft log's key file, if autolock has been turned on. */
void manager_encrypt_raft_key(struct manager *m)
{
	SW_ALLOW_BLOCKING(); /* writes one small file, and only if it is not encrypted yet */
	sw_autofree char *kept_key =
		sw_asprintf("%s/" RAFT_KEPT_LOG_NAME "/key", m->options.state_dir);
	struct sw_error err;

	if (consensus_own_fault(m->consensus) == PB__MANAGER_FAULT__MANAGER_DISK_HANGS)
		return;
	if (consensus_encrypt_key_file(m->consensus, &err) != 0 ||
	    (sw_path_exists(kept_key) && keyfile_encrypt(kept_key, 0600, &err) != 0))
		sw_err("can't encrypt the Raft log's key, will retry", SW_ERR(&err));
}

void certificate_maintain(struct manager *m)
{
	struct sw_error err;

	if (!pki_is_valid_at(&m->cert, sw_wall_ms()) && certificate_load(m, &err) != 0)
		sw_err("can't reload the node's identity", SW_ERR(&err));
	manager_encrypt_raft_key(m);
	sw_timer_set(&m->cert_timer, CHECK_INTERVAL_MS);
}

static void certificate_on_timer(struct sw_timer *t)
{
	certificate_maintain(container_of(t, struct manager, cert_timer));
}

void certificate_init(struct manager *m)
{
	sw_timer_init(&m->cert_timer, m->loop, &m->refcount, certificate_on_timer);
}
