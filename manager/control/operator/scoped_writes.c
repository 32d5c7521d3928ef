#include "manager/control/operator/scoped_writes.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/container/secret_variables.h"
#include "manager/control/data/stack_risks.h"
#include "manager/control/deploy/overtaking.h"
#include "manager/control/preview/preview_writes.h"
#include "manager/control/preview/stored_policy.h"
#include "manager/control/subject.h"
#include "manager/data/writers.h"
#include "manager/leader/upgrade.h"
#include "manager/scope/carried.h"
#include "manager/scope/check.h"
#include "manager/scope/claimed_volumes.h"
#include "manager/scope/gifts.h"
#include "manager/scope/owner.h"
#include "manager/scope/preview_gifts.h"
#include "manager/scope/preview_rules.h"
#include "manager/store/previews.h"
#include "manager/volumes/preview/preview_phase.h"
#include "manager/volumes/undo/one_change.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/pki/project_key.h"

enum { PROJECTS_MAX = 64 };

/* ---- a limited operator ---- */

/*
 * A write that fails, or changes nothing, leaves no transaction to check. But its reply could tell of
 * another project, as whether a secret has the content that was guessed. So the object comes first.
 */
static int check_subject(const struct rights *r, const char *method, const ProtobufCMessage *m,
			 struct sw_error *err)
{
	const Pb__Kind kind = subject_kind_of(method);
	sw_autostrv char **refs = subject_refs_in(m);

	if (m->descriptor == &pb__stack_apply_request__descriptor) {
		const Pb__StackSpec *spec = ((const Pb__StackApplyRequest *)m)->spec;
		sw_autofree char *what = sw_asprintf("stack %s", spec != NULL ? spec->name : "");

		return rights_require(r, spec != NULL ? spec->name : NULL, what, err);
	}
	for (char **ref = refs; kind != 0 && ref != NULL && *ref != NULL; ref++) {
		const Pb__Node *node;
		sw_autofree char *data_name =
			ctl_parse_copy_ref(r->store, *ref, &node); /* as in "shop:./uploads" */
		const struct store_object *object;

		if (kind == PB__KIND__KIND_VOLUME &&
		    (node == NULL || sw_streq(method, "VolumeRemove")) &&
		    rights_cover_data(r, data_name))
			continue;
		if (store_find_by_id_or_name(r->store, kind, *ref, &object, err) != 0 ||
		    !rights_cover_object(r, kind, object))
			return sw_fail(err, SW_ENOTFOUND,
				       "no such %s in the context's project: %.100s",
				       store_kinds[kind].name, *ref);
	}
	return 0;
}

static int check_scope(const struct rights *r, const struct store_tx *tx, struct sw_error *err)
{
	sw_autostrv char **projects = rights_list_projects(r);
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_PROJECT, &it, &c);) {
		const Pb__Project *opened = c.old == NULL ? (const Pb__Project *)c.new : NULL;

		if (opened != NULL && opened->preview != NULL &&
		    rights_cover_preview(r, opened->preview))
			projects = sw_strv_add(projects, opened->name);
	}
	return scope_check_tx(tx, projects, sw_strv_len(projects), err);
}

/* ---- a full operator ---- */

/* Returns the preview that the request deploys or runs a task in, or NULL. */
static const char *find_target_preview(const struct store *store, const ProtobufCMessage *request)
{
	const Pb__StackSpec *stack = request->descriptor == &pb__stack_apply_request__descriptor
					     ? ((const Pb__StackApplyRequest *)request)->spec
					     : NULL;
	const Pb__ServiceSpec *one_off = request->descriptor == &pb__service_run_request__descriptor
						 ? ((const Pb__ServiceRunRequest *)request)->spec
						 : NULL;
	const char *name = stack != NULL ? stack->name : NULL;

	if (one_off != NULL)
		name = msg_kv_get(one_off->labels, one_off->n_labels, STACK_LABEL);
	return preview_of(store, name) != NULL ? name : NULL;
}

static void renew_gifts_of(struct store_tx *tx, const char *project, bool keeps_earlier,
			   ProtobufCMessage *reply)
{
	const char *phrase = gifts_renew(tx, project, keeps_earlier);
	const char *holder =
		phrase != NULL ? gifts_find_writer(store_tx_get_store(tx), project) : NULL;
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(reply->descriptor, "warnings");

	if (holder != NULL && f != NULL)
		msg_add((char *)reply + f->offset, (size_t *)((char *)reply + f->quantifier_offset),
			sw_asprintf("operator %s now has root, because %s is given %s; to revoke "
				    "it, run: swarmctl operator rm %s",
				    holder, project, phrase, holder));
}

static void renew_gifts(struct store_tx *tx, const ProtobufCMessage *request,
			ProtobufCMessage *reply)
{
	const Pb__StackApplyRequest *deploy = (const Pb__StackApplyRequest *)request;
	sw_autostrv char **projects = NULL;
	struct store_iter it = {0};

	/* Even a deploy that changes nothing gives what has become a use since, such as a login. */
	if (request->descriptor == &pb__stack_apply_request__descriptor) {
		/* After `down`, starting one service withdraws nothing from the others. */
		bool is_partial_start =
			deploy->n_unselected > 0 &&
			store_find_by_name(store_tx_get_store(tx), PB__KIND__KIND_STACK,
					   deploy->spec->name) == NULL;

		if (!deploy->dry_run)
			renew_gifts_of(tx, deploy->spec->name, is_partial_start, reply);
		return;
	}
	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const Pb__Service *old = (const Pb__Service *)c.old,
				  *new = (const Pb__Service *)c.new;
		sw_autofree char *owner = owner_of_object(tx, c.kind, new);

		if (owner != NULL && gifts_of(store_tx_get_store(tx), owner) != NULL &&
		    !new->one_off && !sw_strv_has(projects, owner) &&
		    (old == NULL || !msg_equal(&old->spec->base, &new->spec->base)))
			projects = sw_strv_add(projects, owner);
	}
	/* A rollback may change nothing but the backups. */
	it = (struct store_iter){0};
	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_STACK, &it, &c);) {
		const Pb__Stack *old = (const Pb__Stack *)c.old, *new = (const Pb__Stack *)c.new;

		if (old != NULL && new != NULL && !new->removing &&
		    !ctl_same_volume_policies(old, new) && !sw_strv_has(projects, new->name))
			projects = sw_strv_add(projects, new->name);
	}
	for (char **project = projects; project != NULL && *project != NULL; project++)
		renew_gifts_of(tx, *project, /* keeps_earlier */ false, reply);
}

/* ---- every write ---- */

int ctl_check_tx(const struct control *c, const struct store_tx *tx, struct sw_error *err)
{
	const struct rights *r = c->writer;

	if (upgrade_check_write(tx, err) != 0)
		return err->code;
	if (preview_check_tx(tx, err) != 0 ||
	    (r != NULL && r->is_scoped && check_scope(r, tx, err) != 0))
		return err->code;
	if (one_change_check_tx(tx, err) != 0 || secret_variables_check_tx(c, tx, err) != 0 ||
	    writers_check_tx(tx, err) != 0)
		return err->code;
	return http_check_tx(tx, err) ?: store_tx_check_format_version(tx, err);
}

/* A full operator's other changes renew the list instead. */
static void complete_gifts(struct store_tx *tx, const struct rights *rights)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_STACK, PB__KIND__KIND_SERVICE};
	sw_autostrv char **projects = NULL;

	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		struct store_iter it = {0};

		for (struct store_change c; store_tx_next_change(tx, kinds[i], &it, &c);) {
			bool removes_stack =
				c.kind == PB__KIND__KIND_STACK &&
				(c.new == NULL || ((const Pb__Stack *)c.new)->removing);
			sw_autofree char *owner = NULL;

			if (rights->is_scoped || removes_stack)
				owner = owner_of_object(tx, c.kind, c.old);
			if (owner != NULL && !sw_strv_has(projects, owner))
				projects = sw_strv_add(projects, owner);
		}
	}
	for (char **project = projects; project != NULL && *project != NULL; project++)
		gifts_store_complete(tx, *project);
}

static int check_declared_volumes(const struct store_tx *tx, const ProtobufCMessage *request,
				  struct sw_error *err)
{
	const Pb__StackApplyRequest *deploy = (const Pb__StackApplyRequest *)request;

	if (request->descriptor != &pb__stack_apply_request__descriptor || deploy->spec == NULL)
		return 0;
	return scope_check_declared_volumes(tx, deploy->spec, err);
}

int ctl_build_write(struct control *c, const struct rights *rights,
		    const struct ctl_write_method *w, struct store_tx *tx,
		    ProtobufCMessage *request, ProtobufCMessage *reply, struct sw_error *err)
{
	sw_autofree char *preview = sw_strdup(find_target_preview(c->env.store, request));
	int rc = 0;

	if (rights->is_scoped) {
		rc = check_subject(rights, strrchr(w->method->path, '/') + 1, request, err);
		scope_drop_client_paths(c->env.store, request);
	} else if (preview != NULL) {
		/* A node prefers its own files at the client's path, and those may be production's. */
		scope_drop_client_paths(c->env.store, request);
	} else {
		/* A limited operator needs a gift for another project's volume anyway. */
		rc = check_declared_volumes(tx, request, err);
	}
	if (rc == 0)
		rc = preview_check_request(tx, strrchr(w->method->path, '/') + 1, request, err);
	if (rc == 0 && rights->is_read_only)
		ctl_prepare_viewer_plan(c->env.store, request, reply);
	c->writer = rights;
	if (rc == 0)
		rc = w->build(c, tx, request, reply, err) ?: ctl_check_tx(c, tx, err);
	if (rc == 0 && preview != NULL) /* also if it makes no new generation */
		rc = scope_check_tx(tx, &preview, 1, err);
	/* Like a dry run, a deploy that is held claims nothing and gives nothing. */
	bool is_held = rc == 0 && stack_risks_have_held(reply);

	/* A dry run is allowed while a preview's data is being copied, so this is no part of ctl_check_tx. */
	rc = rc ?: preview_check_data_tx(tx, err);
	if (rc == 0 && !is_held)
		overtaking_record(c, tx, w, request, reply);
	c->writer = NULL;
	if (is_held)
		return 0;
	if (rc == 0)
		rc = preview_follow_write(tx, err);
	if (rc == 0 && !rights->is_scoped)
		renew_gifts(tx, request, reply);
	if (rc == 0)
		complete_gifts(tx, rights);
	if (rc == 0 && rights->is_scoped)
		carried_keep_protection(tx);
	if (rc == 0)
		gifts_note_removed_volumes(tx);
	if (rc == 0) {
		sw_strv_free(stored_policy_end_outdated(tx, /* is_plan */ false));
		preview_gifts_store(tx);
	}
	return rc;
}

/* ---- a new operator ---- */

/* The key is the one that ProjectGet gives a project without a record. */
Pb__Project *ctl_edit_or_create_project(struct control *c, struct store_tx *tx, const char *name)
{
	const ProtobufCBinaryData *secret = &store_cluster(c->env.store)->ca_key;
	const Pb__Project *old = owner_find_named(tx, PB__KIND__KIND_PROJECT, name);
	Pb__Project *project;

	if (old != NULL)
		return store_tx_edit(tx, PB__KIND__KIND_PROJECT, old->id);
	project = msg_new(&pb__project__descriptor);
	project->id = ctl_new_id(c);
	project->key = (ProtobufCBinaryData){PROJECT_KEY_SIZE, sw_alloc(PROJECT_KEY_SIZE)};
	project_key_derive(secret->data, secret->len, name, project->key.data);
	msg_set_str(&project->name, name);
	return store_tx_create(tx, PB__KIND__KIND_PROJECT, project);
}

int ctl_open_projects(struct control *c, struct store_tx *tx, const Pb__OperatorIssueRequest *r,
		      struct sw_error *err)
{
	if (r->n_projects > PROJECTS_MAX)
		return sw_fail(err, SW_ETOOBIG, "an operator may have at most %d projects",
			       PROJECTS_MAX);
	for (size_t i = 0; i < r->n_projects; i++) {
		if (ctl_check_name("project", r->projects[i], err) != 0)
			return err->code;
		if (preview_of(c->env.store, r->projects[i]) != NULL)
			return sw_fail(err, SW_EINVAL, "%s is a preview: name its parent, %s",
				       r->projects[i],
				       preview_of(c->env.store, r->projects[i])->parent);
		if (r->previews != NULL) /* it gets nothing that the project was given */
			continue;
		Pb__Project *project = ctl_edit_or_create_project(c, tx, r->projects[i]);

		if (project->given == NULL)
			project->given = gifts_survey(tx, project->name);
		if (project->given->n_root_items > 0 && !r->read_only && !r->force)
			return sw_fail(err, SW_EPRECOND,
				       "this context would have root, because %s is given %s: move "
				       "that to "
				       "another project, or add --force",
				       project->name, project->given->root_items[0]);
	}
	return 0;
}
