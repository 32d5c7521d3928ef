#include "agent/project/places.h"

#include "agent/project/actions.h"
#include "agent/project/lock.h"
#include "agent/project/merge.h"
#include "agent/project/recall.h"
#include "agent/project/reset.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>

enum { VERDICTS_MAX = 4096 };

struct places {
	char *dir, *versions_dir;
	struct blobs *blobs;
	uv_mutex_t mutex;          /* for all that is in `dir`, and for `verdicts` */
	struct sw_strmap verdicts; /* a source -> its scan's stamp when it was found unchanged */
};

struct places *places_new(const char *dir, struct blobs *blobs)
{
	struct places *p = sw_new(struct places);

	p->dir = sw_strdup(dir);
	p->versions_dir = entry_path_join(dir, ".versions");
	p->blobs = blobs;
	uv_mutex_init(&p->mutex);
	return p;
}

void places_free(struct places *p)
{
	sw_strmap_fini(&p->verdicts, free);
	uv_mutex_destroy(&p->mutex);
	free(p->dir);
	free(p->versions_dir);
	free(p);
}

static int open_tree(const struct places *p, const struct place_request *r, struct tree *ret,
		     struct sw_error *err)
{
	if (r->key != NULL)
		return tree_open(ret, p->blobs, r->mount->project->tree, r->key, err);
	sw_fail(err, SW_EUNAVAIL, "it is no longer on this node");
	return SW_EUNAVAIL;
}

/* ---- the node's own path ---- */

static int stop_at_file(const char *path, const struct stat *st, int type, struct FTW *position)
{
	(void)path, (void)st, (void)position;
	return type != FTW_D;
}

bool path_has_files(const char *path)
{
	sw_autofree char *real = realpath(path, NULL);

	return real != NULL ? nftw(real, stop_at_file, 8, FTW_PHYS) != 0 : !sw_path_is_absent(path);
}

static bool node_has_own_path(const Pb__ProjectMount *m)
{
	struct stat st;

	return stat(m->host_path, &st) == 0 && !(m->is_file && S_ISDIR(st.st_mode)) &&
	       path_has_files(m->host_path);
}

static bool own_path_matches(const struct places *p, const struct place_request *r)
{
	sw_autofree char *root = realpath(r->mount->project->host_path, NULL);
	sw_auto(tree) struct tree tree = {0};
	sw_autoclose int root_fd = open("/", O_PATH | O_CLOEXEC);

	if (root == NULL || open_tree(p, r, &tree, NULL) != 0)
		return false;
	for (size_t i = 0; i < tree.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(root + 1, tree.listing->entries[i]->path);
		sw_automsg Pb__ProjectEntry *found = scan_entry(root_fd, path);

		if (!entry_same_content(found, tree.listing->entries[i]))
			return false;
	}
	return true;
}

/* ---- versions ---- */

static int prepare_version(struct places *p, const struct place_request *r,
			   struct project_place *ret, struct sw_error *err)
{
	sw_autofree char *dir = entry_path_join(p->versions_dir, r->mount->project->tree);
	sw_autofree char *scratch = entry_path_join(dir, "scratch");
	sw_auto(tree) struct tree tree = {0};

	ret->path = entry_path_join(dir, "content");
	if (sw_path_exists(ret->path)) {
		/* Another project may have unpacked it. Only its own key opens the tree. */
		if (open_tree(p, r, &tree, NULL) == SW_ECORRUPT)
			return sw_fail(err, SW_ECORRUPT, "its content can't be decrypted");
		utimensat(AT_FDCWD, dir, NULL, 0);
		return 0;
	}
	return open_tree(p, r, &tree, err) ?: sw_mkdir_p_durable(dir, 0700, err) ?: tree_unpack(&tree, ret->path, scratch, err);
}

void places_remove_versions(struct places *p, char *const *trees, int64_t wall_ms)
{
	HOLD_LOCK(&p->mutex);
	sw_autostrv char **names = NULL;

	sw_list_dir(AT_FDCWD, p->versions_dir, SIZE_MAX, &names);
	for (char **name = names; *name != NULL; name++) {
		sw_autofree char *path = entry_path_join(p->versions_dir, *name);
		sw_autofree char *content = entry_path_join(path, "content"),
				 *scratch = entry_path_join(path, "scratch");
		struct stat st;

		/* The rename keeps a crash from leaving half a version. */
		if (**name != '.' && !sw_strv_has(trees, *name) && stat(path, &st) == 0 &&
		    st.st_mtime * 1000 < wall_ms && sw_remove_tree(scratch, NULL) == 0 &&
		    (sw_path_is_absent(content) || sw_rename(content, scratch, NULL) == 0))
			(void)!sw_remove_tree(path, NULL);
	}
}

/* ---- the stack's directory ---- */

static int open_workdir(const struct places *p, const Pb__Mount *m, struct workdir *ret,
			struct sw_error *err)
{
	sw_autofree char *stack = project_mount_stack(m), *path = entry_path_join(p->dir, stack);

	return workdir_open(ret, path, err);
}

static bool is_unchanged(struct places *p, struct workdir *w, const Pb__Mount *m)
{
	const uint8_t *stamp = sw_strmap_get(&p->verdicts, m->source);
	sw_auto(scan) struct scan s = {0};

	if (workdir_scan(w, project_mount_place(m), &s) != 0)
		return false;
	if (stamp != NULL && memcmp(stamp, s.stamp, sizeof s.stamp) == 0)
		return true;
	/* Deleting a file that a deploy has added would bring the old stamp back. */
	free(sw_strmap_remove(&p->verdicts, m->source));
	if (workdir_load(w, NULL) != 0 || workdir_is_written(w, project_mount_place(m), s.listing))
		return false;
	if (p->verdicts.n_entries >= VERDICTS_MAX) {
		sw_strmap_fini(&p->verdicts, free);
		p->verdicts = (struct sw_strmap){0};
	}
	if (!s.is_fresh)
		free(sw_strmap_set(&p->verdicts, m->source, sw_memdup(s.stamp, sizeof s.stamp)));
	return true;
}

bool places_is_unchanged(struct places *p, const Pb__Mount *m)
{
	HOLD_LOCK(&p->mutex);
	sw_auto(workdir) struct workdir w = {0};

	return open_workdir(p, m, &w, NULL) == 0 && is_unchanged(p, &w, m);
}

static int merge_tree(struct places *p, const struct place_request *r, struct workdir *w,
		      struct project_place *ret, struct sw_error *err)
{
	sw_autofree char *name = project_mount_name(r->mount), *late_write = NULL;
	sw_auto(tree) struct tree tree = {0};
	sw_auto(merge) struct merge m = {w, project_mount_place(r->mount), &tree,
					 r->mount->project->tree};
	int rc = open_tree(p, r, &tree, err) ?: merge_plan(&m, err);

	if (rc == 0 && (m.is_first || r->step == PROJECT_APPLY))
		rc = merge_apply(&m, err);
	else if (rc == 0)
		ret->awaits_apply = m.conflict == NULL && m.changes->n_entries > 0;
	late_write = merge_find_late_write(w, m.place, /* prune */ !r->is_in_use);
	if (m.conflict != NULL && m.would_remove)
		ret->notice = sw_asprintf("%s was left as it is, because the directory %s still "
					  "has files. To start over, deploy with \"--reset %s\"",
					  name, *m.conflict != 0 ? m.conflict : name, name);
	else if (m.conflict != NULL)
		ret->notice = sw_asprintf("%s was left as it is, because a container has changed "
					  "%s too. To start over, deploy with \"--reset %s\"",
					  name, *m.conflict != 0 ? m.conflict : "it", name);
	else if (late_write != NULL)
		ret->notice = sw_asprintf("a container wrote to an earlier %s, which is kept as %s",
					  name, late_write);
	return rc;
}

static int prepare_shared(struct places *p, const struct place_request *r,
			  struct project_place *ret, struct sw_error *err)
{
	const Pb__Mount *m = r->mount;
	bool has_tree = *m->project->tree != 0;
	const char *place = project_mount_place(m);
	sw_auto(workdir) struct workdir w = {0};
	sw_autofree char *due_for_reset = NULL;
	int rc = open_workdir(p, m, &w, err);

	if (rc != 0)
		return rc;
	ret->path = entry_path_join(w.path, place);
	if (m->project->reset_id != 0 && r->step != PROJECT_LOOK)
		due_for_reset = reset_find_due(&w, place, m->project->reset_id);
	if (due_for_reset != NULL && r->step == PROJECT_PREPARE) {
		ret->awaits_apply = true;
		return 0;
	}
	if (due_for_reset != NULL &&
	    (rc = reset_perform(&w, due_for_reset, m->project->reset_id, err)) != 0)
		return rc;
	if (has_tree && (r->step != PROJECT_LOOK || !sw_path_exists(ret->path)))
		rc = merge_tree(p, r, &w, ret, err);
	else if (has_tree && workdir_load(&w, NULL) == 0) /* it may be moved before any deploy */
		recall_mark_place(&w, place);
	if (rc == 0)
		rc = workdir_make_dirs(&w, place, err);
	ret->is_unchanged = rc == 0 && has_tree && !m->read_only && is_unchanged(p, &w, m);
	return rc;
}

int places_act(struct places *p, const Pb__ProjectSourceRequest *r, const char *tree_id,
	       Pb__ProjectSourceReply *ret, struct sw_error *err)
{
	const Pb__Mount m = {
		.source = r->source,
		.project = &(Pb__ProjectMount){.tree = "", .host_path = "", .shared = true}};
	sw_auto(workdir) struct workdir w = {0};
	sw_auto(tree) struct tree tree = {0};
	sw_autofree char *path = NULL;
	ProtobufCBinaryData paths = r->paths;
	int rc;

	if (!project_mount_is_valid(&m))
		return sw_fail(err, SW_EINVAL, "%s is not a project's path", r->source);
	path = entry_path_join(p->dir, r->source + sizeof PROJECTS_DIR);
	if (!sw_path_exists(path))
		return 0;
	if (r->key.len == PROJECT_KEY_SIZE) {
		if ((rc = tree_open(&tree, p->blobs, tree_id, r->key.data, err)) != 0)
			return rc;
		paths = listing_hash_paths(tree.listing);
	}
	HOLD_LOCK(&p->mutex);

	rc = open_workdir(p, &m, &w, err) ?: actions_run(&w, p->blobs, r, &paths, ret, err);
	if (paths.data != r->paths.data)
		free(paths.data);
	return rc;
}

int places_prepare(struct places *p, const struct place_request *r, struct project_place *ret,
		   struct sw_error *err)
{
	const Pb__ProjectMount *m = r->mount->project;
	sw_autofree char *name = project_mount_name(r->mount);
	sw_autofree char *shared = entry_path_join(p->dir, r->mount->source + sizeof PROJECTS_DIR);

	/* A path that appears later must not hide the data that the stack has by then. */
	if (node_has_own_path(m) && !(m->shared && path_has_files(shared))) {
		ret->path = sw_strdup(m->host_path);
		if (r->key != NULL && !own_path_matches(p, r))
			ret->notice =
				sw_asprintf("the node's own %s is mounted, and it differs from %s",
					    m->host_path, name);
		return 0;
	}
	HOLD_LOCK(&p->mutex);

	return sw_mkdir_p_durable(p->dir, 0700, err)
		       ?: (m->shared ? prepare_shared : prepare_version)(p, r, ret, err);
}
