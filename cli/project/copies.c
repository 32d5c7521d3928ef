/* Asks the nodes about their copies of the sources that containers write to, and acts on those. */
#include "cli/project/internal.h"

#include "base/buf.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

#include <stdio.h>
#include <sys/stat.h>

#define LOOK  PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK
#define PRUNE PB__PROJECT_SOURCE_ACTION__SOURCE_PRUNE
#define RESET PB__PROJECT_SOURCE_ACTION__SOURCE_RESET
#define OWN   PB__PROJECT_SOURCE_ACTION__SOURCE_OWN

enum { NAMES_MAX_BYTES = 64 << 10 };

/** One request, to each node that has a copy of the source. */
struct visit {
	struct sending *sending;
	Pb__ProjectSourceRequest request;
	const char *tree;
	const char *name;     /* of the source, as it is shown */
	bool must_succeed;    /* on each node that has data */
	bool has_new_content; /* compared with what is deployed */
	void (*report)(struct visit *v, const char *node, const Pb__ProjectSourceReply *reply);
	uint64_t *visited;
	size_t n_visited, cap_visited;
	bool has_counted_removals;
	const struct source *compared; /* set if the request has a comparison */
};

static int ask_node(const struct visit *v, uint64_t node_id, Pb__ProjectSourceReply **ret,
		    struct sw_error *err)
{
	Pb__ProjectPutRequest request = PB__PROJECT_PUT_REQUEST__INIT;
	sw_automsg Pb__ProjectPutReply *reply = NULL;
	int rc;

	request.node_id = node_id;
	request.source = (Pb__ProjectSourceRequest *)&v->request;
	request.copy = v->tree != NULL;
	request.tree = (char *)(v->tree ?: "");
	rc = client_call(v->sending->client, METHOD_ProjectPut, &request.base, &reply, err);
	if (rc != 0)
		return rc;
	*ret = take_ptr(&reply->source);
	if (*ret != NULL)
		return 0;
	sw_fail(err, SW_ECORRUPT, "its answer is empty");
	return SW_ECORRUPT;
}

static char *name_node(const struct sending *s, uint64_t node_id)
{
	const Pb__Node *n = cli_find_by_id(&s->facts->nodes, node_id);

	if (n != NULL && n->description != NULL)
		return sw_strdup(n->description->hostname);
	return sw_strdup(sw_id_format(node_id).text);
}

/** What a node's copy means to the deploy. */
struct role {
	bool has_data;   /* it is in use, and containers have written to it */
	bool is_mounted; /* the tasks are likely to get this copy, and not another node's */
};

static int visit_node(struct visit *v, uint64_t node_id, struct role role, struct sw_error *err)
{
	sw_automsg Pb__ProjectSourceReply *reply = NULL;
	sw_autofree char *node = NULL;
	int rc;

	for (size_t i = 0; i < v->n_visited; i++)
		if (v->visited[i] == node_id)
			return 0;
	sw_grow(v->visited, v->cap_visited, v->n_visited + 1);
	v->visited[v->n_visited++] = node_id;
	rc = ask_node(v, node_id, &reply, err);
	node = name_node(v->sending, node_id);
	if (rc == 0 && v->compared != NULL && role.is_mounted && reply->conflict != NULL &&
	    comparison_judge_conflict(v->sending, v->compared, node, reply->conflict, err) != 0)
		return err->code;
	if (rc == 0 && !role.is_mounted)
		reply->n_dropped_files = 0;
	if (rc == 0)
		v->report(v, node, reply);
	else if (role.has_data && v->must_succeed)
		return sw_wrap(err, "can't change %s: node %s", v->name, node);
	else if (role.has_data && v->has_new_content)
		reporter_warn(v->sending->out, "node %s can't say which files of %s stay: %s", node,
			      v->name, err->msg);
	return 0;
}

static bool is_global_user(const Pb__Service *service, const char *place)
{
	const Pb__ContainerSpec *c = service->spec->task->container;

	if (service->spec->mode != PB__SERVICE_MODE__GLOBAL &&
	    service->spec->mode != PB__SERVICE_MODE__GLOBAL_JOB)
		return false;
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_streq(c->mounts[i]->source, place))
			return true;
	return false;
}

static bool copy_overlaps(const Pb__VolumeCopy *copy, const char *place)
{
	return member_contains(copy->name, place) || member_contains(place, copy->name);
}

static bool has_used_copy(const struct sending *s, const char *place)
{
	for (size_t i = 0; i < s->facts->copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)s->facts->copies.items[i];

		if (copy->n_users > 0 && copy_overlaps(copy, place))
			return true;
	}
	return false;
}

static int visit_nodes(struct visit *v, struct sw_error *err)
{
	struct sending *s = v->sending;
	const char *place = v->request.source;
	bool is_idle = !has_used_copy(s, place); /* as after `down` */
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < s->facts->copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)s->facts->copies.items[i];
		bool is_in_use = copy->n_users > 0 || copy->group_id != 0;
		const struct role role = {.has_data = is_in_use && !copy->unchanged,
					  .is_mounted = is_in_use || is_idle};

		if (copy_overlaps(copy, place))
			rc = visit_node(v, copy->node_id, role, err);
	}
	/* The copies of a global service are not on record. */
	for (size_t i = 0; rc == 0 && i < s->facts->tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)s->facts->tasks.items[i];
		const Pb__Service *service = cli_find_by_id(&s->facts->services, t->service_id);
		const struct role role = {.has_data = t->state == PB__TASK_STATE__TASK_RUNNING,
					  .is_mounted = true};

		if (t->node_id != 0 && service != NULL && is_global_user(service, place))
			rc = visit_node(v, t->node_id, role, err);
	}
	free(v->visited);
	return rc;
}

static struct visit visit_new(struct sending *s, const char *place, const char *name)
{
	struct visit v = {s, PB__PROJECT_SOURCE_REQUEST__INIT, .name = name};

	v.request.source = (char *)place;
	return v;
}

/* ---- files that the project no longer has ---- */

void copies_make_printable(char *name)
{
	for (char *p = name; *p != 0; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			*p = '?';
}

/* Returns a phrase such as "12 files (a, b and 10 more)". */
static char *list_files(uint32_t n_files, char *const *names, size_t n_names)
{
	struct sw_buf b = SW_BUF_INIT(NAMES_MAX_BYTES);

	sw_buf_addf(&b, "%u file%s (", n_files, n_files == 1 ? "" : "s");
	for (size_t i = 0; i < n_names; i++)
		sw_buf_addf(&b, "%s%s", i > 0 ? ", " : "", names[i]);
	if (n_files > n_names)
		sw_buf_addf(&b, " and %zu more", n_files - n_names);
	sw_buf_add_str(&b, ")");
	char *phrase = sw_buf_take(&b);

	copies_make_printable(phrase);
	return phrase;
}

static void report_leftovers(struct visit *v, const char *node, const Pb__ProjectSourceReply *reply)
{
	const struct sending *s = v->sending;
	sw_autofree char *files =
		list_files(reply->n_leftover_files, reply->leftovers, reply->n_leftovers);

	if (reply->n_leftover_files == 0)
		return;
	if (reply->is_written && !v->must_succeed) {
		reporter_warn(
			v->sending->out,
			"containers have written to %s, so %s keeps %s that the project no longer "
			"has. To remove such files, deploy with --prune-files",
			v->name, node, files);
	} else if (reply->is_written && !s->out->is_quiet) {
		fprintf(reporter_progress(v->sending->out), "%s %s from %s on %s\n",
			s->terms.is_dry_run ? "Would remove" : "Removing", files, v->name, node);
	} else if (s->terms.is_dry_run && !v->has_counted_removals) {
		fprintf(reporter_progress(v->sending->out), "Would remove %s from %s\n", files,
			v->name);
		v->has_counted_removals =
			true; /* the copies that nobody has written to are alike */
	}
	if (reply->n_changed_leftovers > 0)
		reporter_warn(
			v->sending->out,
			"%u of the files in %s stay on %s, because a container has changed them",
			reply->n_changed_leftovers, v->name, node);
}

static int visit_with_paths(struct visit *v, const struct source *source, struct sw_error *err)
{
	ProtobufCBinaryData paths = listing_hash_paths(source->pack.scan.listing);
	sw_autofree uint8_t *hashes = paths.data;

	v->request.paths = (ProtobufCBinaryData){paths.len, hashes};
	return visit_nodes(v, err);
}

static int visit_for_pruning(struct sending *s, const struct source *source, struct sw_error *err)
{
	struct visit v = visit_new(s, source->place, source->shown_name);

	v.must_succeed = true;
	v.request.action = s->terms.is_dry_run ? LOOK : PRUNE;
	v.report = report_leftovers;
	return visit_with_paths(&v, source, err);
}

static void report_comparison(struct visit *v, const char *node,
			      const Pb__ProjectSourceReply *reply)
{
	struct sending *s = v->sending;

	if (s->is_deployed || s->terms.prunes_files)
		return;
	if (reply->n_dropped_files > 0) {
		sw_autofree char *files =
			list_files(reply->n_dropped_files, reply->dropped, reply->n_dropped);

		comparison_add_risk(s, v->compared, files);
	}
	if (reply->n_dropped_files < reply->n_leftover_files)
		report_leftovers(v, node, reply);
}

static bool has_new_content(const struct source *source)
{
	return source->deployed == NULL ||
	       !sw_streq(source->deployed->project->tree, source->pack.tree);
}

static int visit_for_comparison(struct sending *s, const struct source *source,
				struct sw_error *err)
{
	struct visit v = visit_new(s, source->place, source->shown_name);
	sw_automsg Pb__ProjectComparison *comparison = comparison_new(s, source);
	bool is_early = !s->is_deployed;

	v.compared = source;
	v.request.comparison = comparison;
	v.has_new_content = has_new_content(source) && is_early && !s->terms.prunes_files;
	/* Only the keepers have a new tree so far, and after a dry run not even they. */
	if (has_new_content(source) && is_early && !s->terms.is_dry_run)
		v.tree = source->pack.tree;
	v.report = report_comparison;
	return visit_with_paths(&v, source, err);
}

static bool is_merged(const struct sending *s, const struct source *source)
{
	return source_has_content(source) && source_is_shared(s, source) && source->reset_id == 0;
}

int copies_compare(struct sending *s, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < s->n_sources; i++) {
		const struct source *source = &s->sources[i];

		if (is_merged(s, source) && (!s->is_deployed || has_new_content(source)))
			rc = visit_for_comparison(s, source, err);
	}
	return rc;
}

int copies_name_leftovers(struct sending *s, const Pb__Mount *m, struct sw_error *err)
{
	sw_autofree char *name = project_mount_name(m);
	const ProtobufCBinaryData *secret = &s->cluster->project->key;
	struct visit v = visit_new(s, m->source, name);
	uint8_t key[PROJECT_KEY_SIZE];

	project_key_derive(secret->data, secret->len, m->source, key);
	v.request.key = (ProtobufCBinaryData){sizeof key, key};
	v.tree = m->project->tree;
	v.report = report_leftovers;
	return visit_nodes(&v, err);
}

/* ---- resets and owners ---- */

static void report_reset(struct visit *v, const char *node, const Pb__ProjectSourceReply *reply)
{
	sw_autofree char *kept = NULL;

	if (!member_name_is_valid(reply->kept))
		return;
	kept = member_display_name(reply->kept);
	fprintf(reporter_progress(v->sending->out),
		"%s %s: what it holds on %s is kept as %s when a task next mounts it there\n",
		v->sending->terms.is_dry_run ? "Would reset" : "Resetting", v->name, node, kept);
}

static int visit_for_reset(struct sending *s, const struct source *source, struct sw_error *err)
{
	struct visit v = visit_new(s, source->place, source->shown_name);

	v.request.action = s->terms.is_dry_run ? LOOK : RESET;
	v.request.reset_id = source->reset_id;
	v.must_succeed = true;
	v.report = report_reset;
	return visit_nodes(&v, err);
}

static void report_owner(struct visit *v, const char *node, const Pb__ProjectSourceReply *reply)
{
	const Pb__ProjectEntry *folder = v->request.folder;

	if (reply->has_new_owner && !v->sending->out->is_quiet)
		fprintf(reporter_progress(v->sending->out),
			"Giving the empty %s on %s the owner %u:%u and the mode %o\n", v->name,
			node, folder->uid, folder->gid, folder->mode & ALLPERMS);
}

static int visit_for_owner(struct sending *s, const struct source *source, struct sw_error *err)
{
	struct visit v = visit_new(s, source->place, source->shown_name);
	Pb__ProjectEntry folder = PB__PROJECT_ENTRY__INIT;
	struct stat st;

	/* Root's plain mkdir says nothing, and would take the directory from the service's user. */
	if (stat(source->real_path, &st) != 0 ||
	    (st.st_uid == 0 && st.st_gid == 0 && st.st_mode == (S_IFDIR | 0755)))
		return 0;
	folder.mode = st.st_mode;
	folder.uid = st.st_uid;
	folder.gid = st.st_gid;
	v.request.action = OWN;
	v.request.folder = &folder;
	v.report = report_owner;
	return visit_nodes(&v, err);
}

int copies_visit(struct sending *s, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < s->n_sources; i++) {
		const struct source *source = &s->sources[i];

		if (source->is_reset && source->is_written)
			rc = visit_for_reset(s, source, err);
		else if (source->type != SOURCE_DIRECTORY || source->reset_id != 0)
			continue;
		else if (is_merged(s, source) && s->terms.prunes_files)
			rc = visit_for_pruning(s, source, err);
		else if (source->kind == PB__PROJECT_SOURCE_KIND__SOURCE_DATA &&
			 !s->terms.is_dry_run)
			rc = visit_for_owner(s, source, err);
	}
	return rc;
}

int copies_look(struct sending *s, const struct source *source, uint64_t node_id,
		Pb__ProjectSourceReply **ret, struct sw_error *err)
{
	struct visit v = visit_new(s, source->place, source->shown_name);

	return ask_node(&v, node_id, ret, err);
}
