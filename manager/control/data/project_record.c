#include "manager/control/data/project_record.h"

#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "proto/pki/project_key.h"

enum { SOURCES_MAX = 4096, IDENTITY_MAX_BYTES = 256 << 10 };

static void put_source(Pb__Project *project, const Pb__ProjectSource *source)
{
	size_t i = 0;

	while (i < project->n_sources && !sw_streq(project->sources[i]->name, source->name))
		i++;
	if (i == project->n_sources)
		msg_add(&project->sources, &project->n_sources, NULL);
	msg_free((ProtobufCMessage *)project->sources[i]);
	project->sources[i] = msg_clone_of(Pb__ProjectSource, source);
}

/* swarmctl has found the directory on a node, so new services that write to it start there. */
static void record_found_data(struct store_tx *tx, const Pb__ProjectSource *source)
{
	struct store_iter it = {0};
	struct store_change change;
	sw_autofree uint64_t *ids = sw_new_n(uint64_t, store_tx_change_count(tx) + 1);
	size_t n = 0;

	if (store_tx_get(tx, PB__KIND__KIND_NODE, source->node_id) == NULL)
		return;
	while (store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &change))
		if (tie_hold_on_slot((const Pb__Service *)change.new, 1, source->host_path) !=
		    HOLD_NONE)
			ids[n++] = change.id;
	for (size_t i = 0; i < n; i++)
		copies_record_found(tx, store_tx_get(tx, PB__KIND__KIND_SERVICE, ids[i]),
				    source->host_path, source->node_id);
}

int ctl_put_project(struct control *c, struct store_tx *tx, const Pb__StackSpec *spec,
		    const Pb__Project *sent, struct sw_error *err)
{
	const Pb__Project *old = (const Pb__Project *)store_find_by_name(
		c->env.store, PB__KIND__KIND_PROJECT, spec->name);
	bool has_new_identity =
		sent->identity != NULL && (old == NULL || old->identity == NULL ||
					   !msg_equal(&old->identity->base, &sent->identity->base));
	bool has_remarks = sent->remarks != NULL && sent->remarks->n_hashes <= SOURCES_MAX;
	Pb__Project *project;

	if (sent->key.len != PROJECT_KEY_SIZE ||
	    (old != NULL && memcmp(old->key.data, sent->key.data, PROJECT_KEY_SIZE) != 0))
		return sw_fail(err, SW_EPRECOND,
			       "the files of stack %s were sent with another key: deploy it again",
			       spec->name);
	if (sent->n_sources + (old != NULL ? old->n_sources : 0) > SOURCES_MAX)
		return sw_fail(err, SW_ETOOBIG, "stack %s has more than %d writable relative paths",
			       spec->name, SOURCES_MAX);
	if (has_new_identity &&
	    pb__project_identity__get_packed_size(sent->identity) > IDENTITY_MAX_BYTES)
		return sw_fail(err, SW_ETOOBIG, "the description of project %s is too large",
			       spec->name);
	if (old != NULL && sent->n_sources == 0 && !has_new_identity && !has_remarks)
		return 0;
	if (old != NULL) {
		project = store_tx_edit(tx, PB__KIND__KIND_PROJECT, old->id);
	} else {
		project = msg_new(&pb__project__descriptor);
		project->id = ctl_new_id(c);
		project->key = (ProtobufCBinaryData){PROJECT_KEY_SIZE,
						     sw_memdup(sent->key.data, PROJECT_KEY_SIZE)};
		msg_set_str(&project->name, spec->name);
		store_tx_create(tx, PB__KIND__KIND_PROJECT, project);
	}
	if (has_remarks) {
		msg_free((ProtobufCMessage *)project->remarks);
		project->remarks = msg_clone_of(Pb__ProjectRemarks, sent->remarks);
	}
	if (has_new_identity) {
		msg_free((ProtobufCMessage *)project->identity);
		project->identity = msg_clone_of(Pb__ProjectIdentity, sent->identity);
	}
	for (size_t i = 0; i < sent->n_sources; i++) {
		put_source(project, sent->sources[i]);
		record_found_data(tx, sent->sources[i]);
	}
	return 0;
}

static bool has_source(const Pb__StackApplyReply *reply, const char *source)
{
	for (size_t i = 0; i < reply->n_sent_mounts; i++)
		if (sw_streq(reply->sent_mounts[i]->source, source))
			return true;
	return false;
}

void ctl_list_sent_mounts(const Pb__StackSpec *spec, Pb__StackApplyReply *reply)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ContainerSpec *c = spec->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++) {
			const Pb__Mount *m = c->mounts[k];

			if (m->project != NULL && m->project->shared && *m->project->tree != 0 &&
			    !m->project->is_file && project_mount_is_valid(m) &&
			    !has_source(reply, m->source))
				msg_add(&reply->sent_mounts, &reply->n_sent_mounts,
					msg_clone(&m->base));
		}
	}
}

/* Such a client repeats the stored source, or else resolves the stack file's path itself. */
static bool stands_for(const Pb__Mount *m, const Pb__Mount *old)
{
	return m->project == NULL && old->project != NULL && m->type == old->type && !m->cache &&
	       (m->read_only || old->project->shared) &&
	       (sw_streq(m->source, old->source) ||
		(old->project->shared && sw_streq(m->source, old->project->host_path)));
}

void ctl_keep_project_mounts(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec)
{
	const Pb__ContainerSpec *old = old_spec->task->container, *new = new_spec->task->container;

	for (size_t i = 0; i < new->n_mounts; i++)
		for (size_t k = 0; k < old->n_mounts; k++) {
			Pb__Mount *m = new->mounts[i];

			if (!stands_for(m, old->mounts[k]))
				continue;
			msg_set_str(&m->source, old->mounts[k]->source);
			m->project = msg_clone_of(Pb__ProjectMount, old->mounts[k]->project);
			m->create_host_path = old->mounts[k]->create_host_path;
		}
}
