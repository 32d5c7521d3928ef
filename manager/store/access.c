#include "manager/store/access.h"

#include "base/str.h"

#include <string.h>

Pb__NodeRole access_effective_role(const Pb__Node *n)
{
	return n->spec->role == PB__NODE_ROLE__MANAGER || n->raft_id != 0 ? PB__NODE_ROLE__MANAGER
									  : PB__NODE_ROLE__WORKER;
}

bool access_is_revoked(const struct store *s, const char *cert_name)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_REVOCATION, &it)) != NULL;)
		if (sw_streq(((const Pb__Revocation *)object)->subject, cert_name))
			return true;
	return false;
}

static bool same_bytes(const ProtobufCBinaryData *a, const ProtobufCBinaryData *b)
{
	return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

static bool same_ca_certs_and_unlock_key(const Pb__Cluster *a, const Pb__Cluster *b)
{
	return a != NULL && b != NULL && same_bytes(&a->ca_cert, &b->ca_cert) &&
	       same_bytes(&a->former_ca, &b->former_ca) && sw_streq(a->unlock_key, b->unlock_key);
}

bool access_is_affected_by(const struct store_change *c)
{
	const Pb__Node *before = (const Pb__Node *)c->old, *after = (const Pb__Node *)c->new;

	if (c->kind == PB__KIND__KIND_REVOCATION || c->kind == PB__KIND__KIND_OPERATOR)
		return true;
	if (c->kind == PB__KIND__KIND_CLUSTER)
		return !same_ca_certs_and_unlock_key((const Pb__Cluster *)c->old,
						     (const Pb__Cluster *)c->new);
	if (c->kind != PB__KIND__KIND_NODE)
		return false;
	return (before != NULL && access_effective_role(before) == PB__NODE_ROLE__MANAGER) !=
	       (after != NULL && access_effective_role(after) == PB__NODE_ROLE__MANAGER);
}
