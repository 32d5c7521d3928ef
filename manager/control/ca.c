/* Implements the CaRotate method, which gives the cluster a new certificate authority (CA). */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/pki/web.h"
#include "proto/route/http_route.h"

#include <string.h>

/*
 * A cross-certificate is a copy of the new CA's certificate, cross-signed by the former CA. It lets
 * a node that trusts only the former CA accept the new one. A node that was offline for more than
 * MAX_CROSS_CERTS rotations has to join again.
 */
enum { MAX_CROSS_CERTS = 3 };

static char *copy_as_string(const ProtobufCBinaryData *b)
{
	return sw_strndup((const char *)b->data, b->len);
}

/* Wipes the contents of `b` and replaces them with `owned_text`. Takes ownership of that string. */
static void wipe_and_replace(ProtobufCBinaryData *b, char *owned_text)
{
	if (b->data != NULL)
		explicit_bzero(b->data, b->len);
	free(b->data);
	*b = (ProtobufCBinaryData){strlen(owned_text), (uint8_t *)owned_text};
}

/*
 * Returns a new string: `cross_cert` followed by the existing cross-certificates, up to
 * MAX_CROSS_CERTS in all.
 */
static char *prepend_cross_cert(const char *cross_cert, const ProtobufCBinaryData *old_cross_certs)
{
	static const char pem_end[] = "-----END CERTIFICATE-----\n";
	char *cross_certs = sw_asprintf("%s%.*s", cross_cert, (int)old_cross_certs->len,
					(const char *)old_cross_certs->data);
	char *cursor = cross_certs;

	for (int i = 0; i < MAX_CROSS_CERTS && (cursor = strstr(cursor, pem_end)) != NULL; i++)
		cursor += strlen(pem_end);
	if (cursor != NULL)
		*cursor = 0;
	return cross_certs;
}

/*
 * Returns the next ready node whose certificate came from a former CA, or NULL if there is none.
 * The cluster's `ca_version` increases with every rotation.
 */
static const Pb__Node *next_node_with_old_cert(const struct store *s, const Pb__Cluster *c,
					       struct store_iter *it)
{
	for (const struct store_object *node;
	     (node = store_next(s, PB__KIND__KIND_NODE, it)) != NULL;)
		if (((const Pb__Node *)node)->ca_version != c->ca_version &&
		    ((const Pb__Node *)node)->state == PB__NODE_STATE__NODE_READY)
			return (const Pb__Node *)node;
	return NULL;
}

static int check_rotation_complete(const struct store *s, const Pb__Cluster *c,
				   struct sw_error *err)
{
	struct store_iter it = {0};
	const Pb__Node *lagging_node =
		c->former_ca.len > 0 ? next_node_with_old_cert(s, c, &it) : NULL;

	if (lagging_node == NULL)
		return 0;
	return sw_fail(
		err, SW_EPRECOND,
		"the previous rotation is not complete: node %s does not have its new "
		"certificate yet. If the certificate can't be renewed, stop that node's agent",
		store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)lagging_node));
}

/* The nodes answer any challenge for this key, so its thief could get certificates forever. */
static int replace_acme_account(struct store_tx *tx, struct sw_error *err)
{
	char thumbprint[WEB_THUMBPRINT_SIZE], *key;
	Pb__HttpAccount *account;

	if (store_tx_get(tx, PB__KIND__KIND_HTTP_ACCOUNT, HTTP_ACCOUNT_ID) == NULL)
		return 0;
	if (web_new_account_key(&key, thumbprint, err) != 0)
		return SW_EINTERNAL;
	account = store_tx_edit(tx, PB__KIND__KIND_HTTP_ACCOUNT, HTTP_ACCOUNT_ID);
	wipe_and_replace(&account->key, key);
	msg_set_str(&account->thumbprint, thumbprint);
	account->first_version = 0;
	return 0;
}

/* Builds the transaction that replaces the CA. */
int ctl_tx_for_ca_rotate(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			 ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__Cluster *cluster = store_cluster(c->env.store);
	sw_autofree char *former_cert = NULL;
	sw_autofree char *cross_cert = NULL;
	char *former_key, *new_cert = NULL, *new_key = NULL;
	Pb__Cluster *edited;
	int rc;

	(void)m;
	if (cluster == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	if ((rc = check_rotation_complete(c->env.store, cluster, err)) != 0 ||
	    (rc = pki_new_root(sw_id_format(cluster->id).text, &new_cert, &new_key, err)) != 0)
		return rc;
	former_cert = copy_as_string(&cluster->ca_cert);
	former_key = copy_as_string(&cluster->ca_key);
	rc = pki_cross_sign(new_cert, former_cert, former_key, &cross_cert, err);
	pki_free_secret(former_key);
	if (rc != 0) {
		free(new_cert);
		pki_free_secret(new_key);
		return rc;
	}
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, cluster->id);
	wipe_and_replace(&edited->ca_cert, new_cert);
	wipe_and_replace(&edited->ca_key, new_key);
	wipe_and_replace(&edited->former_ca, take_ptr(&former_cert));
	wipe_and_replace(&edited->cross_certs,
			 prepend_cross_cert(cross_cert, &cluster->cross_certs));
	edited->ca_version++;
	((Pb__IdReply *)reply)->id = cluster->id;
	return replace_acme_account(tx, err);
}
