/*
 * Creates, updates and removes secrets and configs, which are collectively called files. Pb__Secret
 * and Pb__Config have the same layout, so the code treats both as Pb__Secret. A file's content
 * never changes. Storing new content under an existing name creates a new file; running tasks still
 * refer to the old one. The old file is retired: it is renamed to NAME~ID, and is removed once
 * nothing uses it (manager/orch/stacks.c).
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/deploy_backup.h"
#include "manager/control/backup/releases.h"
#include "manager/control/container/limited_socket.h"
#include "manager/control/container/secret_edits.h"
#include "manager/control/container/secret_variables.h"
#include "manager/control/deploy/programs.h"
#include "manager/control/deploy/redeploy.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/data/review.h"
#include "manager/store/object_uses.h"
#include "proto/compose_rules.h"
#include "proto/expand.h"
#include "proto/msg.h"

_Static_assert(sizeof(Pb__Secret) == sizeof(Pb__Config) &&
		       offsetof(Pb__Secret, spec) == offsetof(Pb__Config, spec) &&
		       offsetof(Pb__Secret, stack_id) == offsetof(Pb__Config, stack_id) &&
		       sizeof(Pb__SecretSpec) == sizeof(Pb__ConfigSpec) &&
		       offsetof(Pb__SecretSpec, data) == offsetof(Pb__ConfigSpec, data) &&
		       offsetof(Pb__SecretSpec, template_driver) ==
			       offsetof(Pb__ConfigSpec, template_driver),
	       "secrets and configs must have the same layout");

/* As in Docker, a secret must be smaller than 500 KiB, and a config smaller than 1,000 KiB. */
static size_t size_limit(Pb__Kind kind)
{
	return kind == PB__KIND__KIND_SECRET ? 512000 : 1024000;
}

int ctl_check_secret_or_config(Pb__Kind kind, const ProtobufCMessage *spec, struct sw_error *err)
{
	const Pb__SecretSpec *s = (const Pb__SecretSpec *)spec;
	const char *kind_name = store_kinds[kind].name;
	int rc = ctl_check_name(kind_name, s->name, err);

	if (rc != 0)
		return rc;
	if (s->data.len == 0 && msg_kv_get(s->labels, s->n_labels, EMPTY_FILE_LABEL) == NULL)
		return sw_fail(err, SW_EINVAL, "%s %s is empty", kind_name, s->name);
	if (s->data.len >= size_limit(kind))
		return sw_fail(err, SW_EINVAL,
			       "%s %s is too large (%zu bytes): it must be under %zu bytes",
			       kind_name, s->name, s->data.len, size_limit(kind));
	if (s->template_driver[0] != 0 && !sw_streq(s->template_driver, "golang"))
		return sw_fail(err, SW_EINVAL,
			       "%s %s: unknown template driver \"%s\": expected golang", kind_name,
			       s->name, s->template_driver);
	if (s->template_driver[0] != 0 && (rc = check_content_templates(&s->data, err)) != 0)
		return sw_wrap(err, "%s %s", kind_name, s->name);
	return 0;
}

static uint64_t create_file_object(struct control *c, struct store_tx *tx, Pb__Kind kind,
				   const ProtobufCMessage *spec, uint64_t stack_id)
{
	Pb__Secret *s = sw_new(Pb__Secret);

	if (kind == PB__KIND__KIND_SECRET)
		pb__secret__init(s);
	else
		pb__config__init((Pb__Config *)s);
	s->id = ctl_new_id(c);
	s->spec = msg_clone(spec);
	s->stack_id = stack_id;
	store_tx_create(tx, kind, s);
	return s->id;
}

static bool same_content(const Pb__SecretSpec *a, const Pb__SecretSpec *b)
{
	return a->data.len == b->data.len && memcmp(a->data.data, b->data.data, a->data.len) == 0 &&
	       sw_streq(a->template_driver, b->template_driver);
}

/* Labels do not affect tasks, so a file whose content is unchanged can be updated in place. */
static void update_labels(struct store_tx *tx, Pb__Kind kind, uint64_t id,
			  const ProtobufCMessage *spec)
{
	Pb__Secret *s = store_tx_edit(tx, kind, id);

	msg_free(&s->spec->base);
	s->spec = msg_clone(spec);
}

/* Creates the file named in the spec. If the file already exists, relabels or replaces it. */
enum ctl_put_result ctl_put_secret_or_config(struct control *c, struct store_tx *tx, Pb__Kind kind,
					     const ProtobufCMessage *spec, uint64_t stack_id,
					     uint64_t *ret_id)
{
	const Pb__SecretSpec *s = (const Pb__SecretSpec *)spec;
	const Pb__Secret *old;
	uint64_t id;

	if (ctl_find_by_name(tx, kind, s->name, &id) != 0) {
		*ret_id = create_file_object(c, tx, kind, spec, stack_id);
		return CTL_PUT_CREATED;
	}
	*ret_id = id;
	old = store_tx_get(tx, kind, id);
	if (msg_equal(&old->spec->base, spec))
		return CTL_PUT_UNCHANGED;
	if (same_content(old->spec, s)) {
		update_labels(tx, kind, id, spec);
		return CTL_PUT_RELABELED;
	}
	stack_id = old->stack_id;
	object_retire(tx, kind, id);
	*ret_id = create_file_object(c, tx, kind, spec, stack_id);
	return CTL_PUT_REPLACED;
}

/* ---- RPC methods: each builds a transaction from a request ---- */

static int build_create_tx(struct control *c, struct store_tx *tx, Pb__Kind kind,
			   const ProtobufCMessage *spec, ProtobufCMessage *reply,
			   struct sw_error *err)
{
	const Pb__SecretSpec *s = (const Pb__SecretSpec *)spec;
	uint64_t stack_id;
	int rc;

	if (spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	if ((rc = ctl_check_secret_or_config(kind, spec, err)) != 0 ||
	    (rc = ctl_check_name_available(tx, kind, s->name, err)) != 0 ||
	    (rc = ctl_find_or_create_stack(c, tx, s->labels, s->n_labels, &stack_id, err)) != 0)
		return rc;
	((Pb__IdReply *)reply)->id = create_file_object(c, tx, kind, spec, stack_id);
	return 0;
}

/* If the spec has no data, only the labels change. */
int ctl_update_file(struct control *c, struct store_tx *tx, Pb__Kind kind, const Pb__Secret *old,
		    const ProtobufCMessage *spec, Pb__IdReply *id_reply, struct sw_error *err)
{
	Pb__SecretSpec *new_spec;
	uint64_t id;
	int rc;

	if (strchr(old->spec->name, '~') != NULL)
		return sw_fail(err, SW_EPRECOND, "%s %s is an old version: specify the current one",
			       store_kinds[kind].name, old->spec->name);
	new_spec = msg_clone(spec);
	msg_set_str(&new_spec->name, old->spec->name);
	if (new_spec->data.len == 0 && old->spec->data.len > 0) {
		new_spec->data.data = sw_memdup(old->spec->data.data, old->spec->data.len);
		new_spec->data.len = old->spec->data.len;
	}
	rc = ctl_check_secret_or_config(kind, &new_spec->base, err);
	if (rc == 0) {
		if (ctl_put_secret_or_config(c, tx, kind, &new_spec->base, old->stack_id, &id) ==
		    CTL_PUT_REPLACED) {
			if (kind == PB__KIND__KIND_SECRET)
				((Pb__Secret *)store_tx_edit(tx, kind, id))->earlier_id = old->id;
			ctl_update_dependent_services(c, tx);
			redeploy_order_file_updates(tx);
			programs_join_file_updates(c, tx);
			release_rename(tx, old->stack_id);
			/* Another project's file is refused without a word about its services. */
			if ((rc = review_file_update(tx, err)) != 0)
				rc = ctl_check_tx(c, tx, err) ?: rc;
		}
		id_reply->id = id;
		secret_variables_add_warnings(c, tx, &id_reply->warnings, &id_reply->n_warnings);
		limited_socket_add_warnings(tx, &id_reply->warnings, &id_reply->n_warnings);
		deploy_backup_warn(tx, &id_reply->warnings, &id_reply->n_warnings);
	}
	explicit_bzero(new_spec->data.data, new_spec->data.len);
	msg_free(&new_spec->base);
	return rc;
}

static int build_update_tx(struct control *c, struct store_tx *tx, Pb__Kind kind, const char *ref,
			   const ProtobufCMessage *spec, ProtobufCMessage *reply,
			   struct sw_error *err)
{
	const struct store_object *old;

	if (spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	return store_find_by_id_or_name(c->env.store, kind, ref, &old, err)
		       ?: ctl_update_file(c, tx, kind, (const Pb__Secret *)old, spec,
					  (Pb__IdReply *)reply, err);
}

int ctl_tx_for_secret_create(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__SecretCreateRequest *r = (const Pb__SecretCreateRequest *)m;

	return build_create_tx(c, tx, PB__KIND__KIND_SECRET,
			       r->spec != NULL ? &r->spec->base : NULL, reply, err);
}

int ctl_tx_for_config_create(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__ConfigCreateRequest *r = (const Pb__ConfigCreateRequest *)m;

	return build_create_tx(c, tx, PB__KIND__KIND_CONFIG,
			       r->spec != NULL ? &r->spec->base : NULL, reply, err);
}

int ctl_tx_for_secret_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__SecretUpdateRequest *r = (const Pb__SecretUpdateRequest *)m;

	return build_update_tx(c, tx, PB__KIND__KIND_SECRET, r->ref,
			       r->spec != NULL ? &r->spec->base : NULL, reply, err)
		       ?: secret_edits_settle_risk(c, tx, r->risk_terms, (Pb__IdReply *)reply, err);
}

int ctl_tx_for_config_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__ConfigUpdateRequest *r = (const Pb__ConfigUpdateRequest *)m;

	return build_update_tx(c, tx, PB__KIND__KIND_CONFIG, r->ref,
			       r->spec != NULL ? &r->spec->base : NULL, reply, err);
}

int ctl_tx_for_secret_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	return ctl_remove_object_if_unused(c, tx, PB__KIND__KIND_SECRET, ((const Pb__Ref *)m)->ref,
					   reply, err);
}

int ctl_tx_for_config_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	return ctl_remove_object_if_unused(c, tx, PB__KIND__KIND_CONFIG, ((const Pb__Ref *)m)->ref,
					   reply, err);
}
