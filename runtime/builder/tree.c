/*
 * A path in a layer is opened only after each of its parents was seen to be a directory in that same
 * layer. So no link of an untrusted image is ever followed by the kernel.
 */
#include "runtime/builder/tree.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/str.h"
#include "runtime/builder/context_internal.h"
#include "runtime/builder/front/links.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/xattr.h>

enum { NODES_MAX = 4 << 20, TEXT_MAX_BYTES = 4 << 20, XATTR_MAX_BYTES = 64 << 10 };

struct node_list {
	struct bld_node *items;
	size_t n, cap;
};

static struct bld_tree *tree_new(void)
{
	struct bld_tree *t = sw_new(struct bld_tree);

	t->root = (struct bld_node){.name = sw_strdup(""), .mode = S_IFDIR | 0755};
	return t;
}

struct bld_tree *bld_tree_of_context(const struct bld_context *c)
{
	struct bld_tree *t = tree_new();

	SW_ASSERT(c != NULL);
	t->context = c;
	return t;
}

static void add_merged_layer(struct bld_node *dir, uint16_t layer)
{
	dir->merged_layers =
		sw_realloc(dir->merged_layers, sizeof layer * (dir->n_merged_layers + 1U));
	dir->merged_layers[dir->n_merged_layers++] = layer;
}

int bld_tree_of_dirs(char *const *dirs, struct bld_tree **ret, struct sw_error *err)
{
	size_t n = sw_strv_len(dirs);
	struct bld_tree *t;

	if (n > IMG_LAYERS_MAX)
		return sw_fail(err, SW_ETOOBIG, "%zu layers are too many for an image", n);
	t = tree_new();
	t->layer_fds = sw_new_n(int, n + 1);
	for (size_t i = 0; i < n; i++) {
		int fd = open(dirs[i], O_PATH | O_DIRECTORY | O_CLOEXEC);

		if (fd < 0) {
			int rc = sw_fail_sys(err, errno, "can't open %s", dirs[i]);

			bld_tree_free(t);
			return rc;
		}
		t->layer_fds[t->n_layers++] = fd;
		add_merged_layer(&t->root, (uint16_t)i);
	}
	*ret = t;
	return 0;
}

int bld_tree_of_layers(struct img_store *store, char *const *layers, struct bld_tree **ret,
		       struct sw_error *err)
{
	size_t n = sw_strv_len(layers);
	sw_autostrv char **dirs = sw_new_n(char *, n + 1);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = img_store_get_layer_info(store, layers[i], &dirs[i], NULL, err);
	return rc ?: bld_tree_of_dirs(dirs, ret, err);
}

static void node_fini(struct bld_node *node)
{
	for (size_t i = 0; i < node->n_children; i++)
		node_fini(&node->children[i]);
	if (S_ISLNK(node->mode))
		free(node->target);
	else if (S_ISDIR(node->mode))
		free(node->merged_layers);
	free(node->children);
	free(node->name);
}

void bld_tree_free(struct bld_tree *t)
{
	if (t == NULL)
		return;
	node_fini(&t->root);
	for (size_t i = 0; i < t->n_layers; i++)
		close(t->layer_fds[i]);
	free(t->layer_fds);
	free(t);
}

char *bld_node_path(const struct bld_node *node, const struct bld_node *top)
{
	size_t end = 0;
	char *path;

	for (const struct bld_node *n = node; n != top && n->parent != NULL; n = n->parent)
		end += strlen(n->name) + 1;
	path = sw_alloc(end + 1);
	for (const struct bld_node *n = node; n != top && n->parent != NULL; n = n->parent) {
		size_t len = strlen(n->name);

		end -= len + 1;
		memcpy(path + end, n->name, len + 1);
		if (n != node)
			path[end + len] = '/';
	}
	return path;
}

/* ---- a directory of a context ---- */

static size_t first_entry_from(const struct bld_context *c, const char *path)
{
	size_t lo = 0, hi = c->n_entries;

	while (lo < hi) {
		size_t mid = (lo + hi) / 2;

		if (strcmp(c->entries[mid].path, path) < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo;
}

static void append_node(struct node_list *list, struct bld_node node)
{
	sw_grow(list->items, list->cap, list->n + 1);
	list->items[list->n++] = node;
}

static void append_entry(struct node_list *list, const char *name, const struct entry *e)
{
	struct bld_node node = {.name = sw_strdup(name), .mode = e->mode, .mtime = e->mtime};

	if (e->mtime == 0) /* the oldest clients send none */
		node.mtime = sw_wall_ms() / 1000;
	if (S_ISLNK(e->mode)) {
		node.target = sw_strdup(e->target);
	} else if (S_ISREG(e->mode)) {
		node.entry = e;
		node.size = e->size;
	}
	append_node(list, node);
}

static void list_context_dir(const struct bld_context *c, const char *dir, struct node_list *list)
{
	sw_autofree char *prefix = sw_asprintf("%s%s", dir, *dir != 0 ? "/" : "");
	size_t i = first_entry_from(c, prefix);
	const char *name;

	while (i < c->n_entries && (name = sw_skip_prefix(c->entries[i].path, prefix)) != NULL) {
		if (strchr(name, '/') == NULL) {
			append_entry(list, name, &c->entries[i++]);
			continue;
		}
		sw_autofree char *subdir =
			sw_asprintf("%s%.*s", prefix, (int)strcspn(name, "/"), name);
		sw_autofree char *after_subdir = sw_asprintf("%s%c", subdir, '/' + 1);

		if (context_find_entry(c, subdir) == NULL) /* older clients leave some out */
			append_entry(list, subdir + strlen(prefix),
				     &(struct entry){.mode = S_IFDIR | 0755});
		i = first_entry_from(c, after_subdir);
	}
}

/* ---- a directory of layers ---- */

static int open_in_layer(const struct bld_tree *t, uint16_t layer, const char *path,
			 struct sw_error *err)
{
	int fd = openat(t->layer_fds[layer], *path != 0 ? path : ".",
			O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	return fd >= 0 ? fd : sw_fail_sys(err, errno, "can't open /%.200s", path);
}

static int append_file(struct node_list *list, uint16_t layer, int dir_fd, const char *name,
		       struct sw_error *err)
{
	struct stat st;

	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return sw_fail_sys(err, errno, "can't stat %s", name);
	struct bld_node node = {.mode = st.st_mode,
				.uid = st.st_uid,
				.gid = st.st_gid,
				.mtime = st.st_mtime,
				.layer = layer};

	if (S_ISLNK(st.st_mode)) {
		char target[PATH_MAX];
		ssize_t n = readlinkat(dir_fd, name, target, sizeof target);

		if (n < 0)
			return sw_fail_sys(err, errno, "can't read link %s", name);
		node.target = sw_strndup(target, (size_t)n);
	} else if (S_ISREG(st.st_mode)) {
		node.size = (uint64_t)st.st_size;
		node.inode = st.st_nlink > 1 ? st.st_ino : 0;
	} else if (!S_ISDIR(st.st_mode)) {
		node.device = st.st_rdev;
	}
	node.name = sw_strdup(name);
	append_node(list, node);
	return 0;
}

static bool is_opaque(int dir_fd)
{
	char value = 0;

	return fgetxattr(dir_fd, "trusted.overlay.opaque", &value, 1) == 1 && value == 'y';
}

static int list_layer_dirs(const struct bld_tree *t, const struct bld_node *dir, const char *path,
			   struct node_list *list, struct sw_error *err)
{
	for (size_t i = 0; i < dir->n_merged_layers; i++) {
		sw_autoclose int fd = open_in_layer(t, dir->merged_layers[i], path, err);
		sw_autostrv char **names = NULL;
		int rc;

		if (fd < 0)
			return fd;
		rc = sw_list_dir(fd, ".", NODES_MAX - t->n_nodes - list->n, &names);
		if (rc == -E2BIG)
			return sw_fail(err, SW_ETOOBIG, "a step can't read more than %d entries",
				       NODES_MAX);
		if (rc != 0)
			return sw_fail_sys(err, -rc, "can't read /%.200s", path);
		for (char **name = names; rc == 0 && *name != NULL; name++)
			rc = append_file(list, dir->merged_layers[i], fd, *name, err);
		/* overlayfs ignores that mark on a layer's root. */
		if (rc != 0 ||
		    (i + 1 < dir->n_merged_layers && dir->parent != NULL && is_opaque(fd)))
			return rc;
	}
	return 0;
}

static int compare_by_name_then_topmost(const void *a, const void *b)
{
	const struct bld_node *x = a, *y = b;

	return strcmp(x->name, y->name) ?: y->layer - x->layer;
}

static bool is_whiteout(const struct bld_node *node)
{
	return S_ISCHR(node->mode) && node->device == 0;
}

/* Keeps the topmost node of each name. A directory merges with those directly below it. */
static void merge_layers(struct node_list *list)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < list->n;) {
		struct bld_node top = list->items[i++];
		bool is_merging = S_ISDIR(top.mode);

		if (is_merging)
			add_merged_layer(&top, top.layer);
		for (; i < list->n && sw_streq(list->items[i].name, top.name); i++) {
			is_merging &= S_ISDIR(list->items[i].mode);
			if (is_merging)
				add_merged_layer(&top, list->items[i].layer);
			node_fini(&list->items[i]);
		}
		if (is_whiteout(&top) || S_ISSOCK(top.mode))
			node_fini(&top);
		else
			list->items[n_kept++] = top;
	}
	list->n = n_kept;
}

/* ---- either kind ---- */

int bld_tree_read_dir(struct bld_tree *t, struct bld_node *dir, struct sw_error *err)
{
	sw_autofree char *path = NULL;
	struct node_list list = {0};
	int rc = 0;

	if (!S_ISDIR(dir->mode) || dir->children != NULL)
		return 0;
	path = bld_node_path(dir, NULL);
	if (t->context != NULL)
		list_context_dir(t->context, path, &list);
	else
		rc = list_layer_dirs(t, dir, path, &list, err);
	if (rc != 0) {
		for (size_t i = 0; i < list.n; i++)
			node_fini(&list.items[i]);
		free(list.items);
		return rc;
	}
	if (list.n > 1)
		qsort(list.items, list.n, sizeof *list.items, compare_by_name_then_topmost);
	if (t->context == NULL)
		merge_layers(&list);
	dir->children = sw_realloc(list.items, sizeof *list.items * (list.n ?: 1));
	dir->n_children = (uint32_t)list.n;
	for (size_t i = 0; i < list.n; i++)
		dir->children[i].parent = dir;
	t->n_nodes += list.n;
	return 0;
}

static int compare_with_name(const void *name, const void *node)
{
	return strcmp(name, ((const struct bld_node *)node)->name);
}

int bld_tree_find(struct bld_tree *t, const char *path, struct bld_node **ret, struct sw_error *err)
{
	sw_autostrv char **names = sw_strv_split(path, '/');
	struct bld_node *node = &t->root;

	*ret = NULL;
	for (char **name = names; node != NULL && *path != 0 && *name != NULL; name++) {
		int rc = bld_tree_read_dir(t, node, err);

		if (rc != 0 || node->children == NULL)
			return rc;
		node = bsearch(*name, node->children, node->n_children, sizeof *node,
			       compare_with_name);
	}
	*ret = node;
	return 0;
}

static int read_link(void *tree, const char *path, char **ret, struct sw_error *err)
{
	struct bld_node *node;
	int rc = bld_tree_find(tree, path, &node, err);

	if (node != NULL && S_ISLNK(node->mode))
		*ret = sw_strdup(node->target);
	return rc;
}

int bld_tree_follow(struct bld_tree *t, const char *path, struct bld_node **ret,
		    struct sw_error *err)
{
	sw_autofree char *real_path = NULL;

	*ret = NULL;
	return bld_follow_links(path, read_link, t, &real_path, err)
		       ?: bld_tree_find(t, real_path, ret, err);
}

int bld_tree_open(const struct bld_tree *t, const struct bld_node *node, struct sw_error *err)
{
	sw_autofree char *path = NULL;
	int fd;

	SW_ASSERT(S_ISREG(node->mode) || (S_ISDIR(node->mode) && t->n_layers > 0));
	if (t->context == NULL) {
		path = bld_node_path(node, NULL);
		return open_in_layer(t, node->layer, path, err);
	}
	path = context_content_path(t->context, node->entry);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	return fd >= 0 ? fd
		       : sw_fail_sys(err, errno, "can't open the content of %.200s",
				     node->entry->path);
}

int bld_tree_read_text(struct bld_tree *t, const char *path, char **ret, struct sw_error *err)
{
	struct bld_node *node;
	int rc = bld_tree_follow(t, path, &node, err);

	*ret = NULL;
	if (node == NULL || !S_ISREG(node->mode))
		return rc;
	sw_autoclose int fd = bld_tree_open(t, node, err);
	sw_autofree char *fd_path = sw_asprintf("/proc/self/fd/%d", fd);

	if (fd < 0 || sw_read_file(fd_path, TEXT_MAX_BYTES, ret, NULL, err) != 0)
		return sw_wrap(err, "%s", path);
	return 0;
}

void bld_visit_xattrs(int fd, bld_xattr_fn *visit, void *arg)
{
	ssize_t n = flistxattr(fd, NULL, 0);

	if (n <= 0)
		return;
	sw_autofree char *names = sw_alloc((size_t)n), *value = sw_alloc(XATTR_MAX_BYTES);

	n = flistxattr(fd, names, (size_t)n);
	for (char *name = names; n > 0 && name < names + n; name += strlen(name) + 1) {
		ssize_t len;

		if (sw_skip_prefix(name, "user.") == NULL && !sw_streq(name, "security.capability"))
			continue;
		len = fgetxattr(fd, name, value, XATTR_MAX_BYTES);
		if (len >= 0)
			visit(name, value, (size_t)len, arg);
	}
}
