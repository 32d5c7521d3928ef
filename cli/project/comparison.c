/*
 * Decides what a node is to compare its copy of a source with, and what its answer means for the deploy:
 * a conflict ends it, and a dropped file that would stay is a risk.
 */
#include "cli/project/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* ---- the question ---- */

/* A CI job has a new host each time, but the same directory. */
static const Pb__ProjectCheckout *find_own_checkout(const struct sending *s)
{
	const Pb__ProjectIdentity *known = s->cluster->project->identity;
	const Pb__ProjectCheckout *found = NULL;

	for (size_t i = 0; known != NULL && s->here != NULL && i < known->n_checkouts; i++) {
		const Pb__ProjectCheckout *c = known->checkouts[i], *here = s->here->checkouts[0];

		if (!sw_streq(c->directory, here->directory))
			continue;
		if (sw_streq(c->host, here->host))
			return c;
		found = c;
	}
	return found;
}

/* Returns NULL if this checkout is not known to have sent the source. */
static const char *find_own_last_tree(const struct sending *s, const struct source *source)
{
	const Pb__ProjectCheckout *own = find_own_checkout(s);
	const Pb__ProjectMount *deployed =
		source->deployed != NULL ? source->deployed->project : NULL;
	const char *tree =
		own != NULL ? msg_kv_get(own->sent_trees, own->n_sent_trees, source->name) : NULL;

	/* Neither release 0.6 nor a deploy under a stack's rules keeps that record. */
	if (tree == NULL && deployed != NULL && sw_streq(deployed->host_path, source->path))
		return deployed->tree;
	return tree;
}

/*
 * A file that another checkout has sent, such as a laptop's untracked one, was not dropped by this one.
 * And one that the deployed tree lacks was dropped by an earlier deploy.
 */
static void add_earlier_trees(const struct sending *s, const struct source *source,
			      Pb__ProjectComparison *c)
{
	const char *own = find_own_last_tree(s, source);
	const char *deployed = source->deployed != NULL ? source->deployed->project->tree : own;

	if (own == NULL || sw_streq(own, source->pack.tree) ||
	    sw_streq(deployed, source->pack.tree))
		return;
	msg_add_str(&c->earlier_trees, &c->n_earlier_trees, own);
	if (!sw_streq(deployed, own))
		msg_add_str(&c->earlier_trees, &c->n_earlier_trees, deployed);
}

Pb__ProjectComparison *comparison_new(const struct sending *s, const struct source *source)
{
	const ProtobufCBinaryData *secret = &s->cluster->project->key;
	Pb__ProjectComparison *c = msg_new(&pb__project_comparison__descriptor);

	c->key = (ProtobufCBinaryData){PROJECT_KEY_SIZE, sw_new_n(uint8_t, PROJECT_KEY_SIZE)};
	project_key_derive(secret->data, secret->len, source->place, c->key.data);
	msg_set_str(&c->tree, source->pack.tree);
	if (source->deployed != NULL)
		c->reset_id = source->deployed->project->reset_id;
	if (!s->terms.prunes_files)
		add_earlier_trees(s, source, c);
	return c;
}

void comparison_record_trees(const struct sending *s, Pb__ProjectIdentity *identity)
{
	const Pb__ProjectCheckout *before = find_own_checkout(s), *here = s->here->checkouts[0];

	for (size_t i = 0; i < identity->n_checkouts; i++) {
		Pb__ProjectCheckout *c = identity->checkouts[i];

		if (!sw_streq(c->host, here->host) || !sw_streq(c->directory, here->directory))
			continue;
		/* A deploy of some services leaves the sources of the others as they are. */
		for (size_t k = 0; before != NULL && k < before->n_sent_trees; k++)
			if (source_find_record(s, before->sent_trees[k]->key) != NULL)
				msg_kv_set(&c->sent_trees, &c->n_sent_trees,
					   before->sent_trees[k]->key,
					   before->sent_trees[k]->value);
		for (const struct source *source = s->sources; source < s->sources + s->n_sources;
		     source++)
			if (source->type == SOURCE_DIRECTORY && source_has_content(source) &&
			    source_is_shared(s, source))
				msg_kv_set(&c->sent_trees, &c->n_sent_trees, source->name,
					   source->pack.tree);
	}
}

/* ---- the answer ---- */

/* Only a source that containers write to can be reset. A directory comes before what is in it. */
static const struct source *find_written_source(const struct sending *s,
						const struct source *source, const char *place)
{
	for (size_t i = s->n_sources; i-- > 0;)
		if (s->sources[i].is_written && member_contains(s->sources[i].place, place))
			return &s->sources[i];
	return source;
}

int comparison_judge_conflict(const struct sending *s, const struct source *source,
			      const char *node, const Pb__ProjectConflict *conflict,
			      struct sw_error *err)
{
	sw_autofree char *place = entry_path_join(source->place, conflict->path);
	sw_autofree char *name = entry_path_join(source->shown_name, conflict->path);
	const struct source *written = find_written_source(s, source, place);
	bool may_be_pruned = conflict->is_directory && s->terms.prunes_files && !s->is_deployed;
	const char *outcome = s->is_deployed ? "the edits of this source have not arrived"
					     : "nothing was changed";

	if (may_be_pruned || (written->reset_id != 0 && !s->is_deployed))
		return 0;
	copies_make_printable(name);
	if (conflict->is_directory)
		return sw_fail(err, SW_EPRECOND,
			       "%s, because the directory %.150s still has files on %s. To start "
			       "over, deploy with \"--reset %s\"",
			       outcome, name, node, written->shown_name);
	return sw_fail(err, SW_EPRECOND,
		       "%s, because both the project and a container on %s have changed %.150s. "
		       "Take the container's version (swarmctl cp), or start over with "
		       "\"--reset %s\"",
		       outcome, node, name, written->shown_name);
}

void comparison_add_risk(struct sending *s, const struct source *source, const char *files)
{
	uint64_t key = sw_hash_str(source->place);

	if (s->risks == NULL)
		s->risks = msg_new(&pb__risk_report__descriptor);
	for (size_t i = 0; i < s->risks->n_risks; i++)
		if (s->risks->risks[i]->key == key) /* another node has a copy too */
			return;
	Pb__Risk *risk = msg_new(&pb__risk__descriptor);

	risk->kind = PB__RISK_KIND__RISK_STALE_FILES;
	risk->key = key;
	risk->text = sw_asprintf("%s would keep %s that the project no longer has, because "
				 "containers have written to that folder",
				 source->shown_name, files);
	msg_set_str(&risk->advice, "to remove such files, deploy with --prune-files");
	msg_add(&s->risks->risks, &s->risks->n_risks, risk);
}
