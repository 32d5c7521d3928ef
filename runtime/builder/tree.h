/**
 * A read-only view of the files of a build context, or of a stack of layers, without a mount. A
 * directory is read when it is first needed. A tree belongs to one thread.
 */
#pragma once

#include "runtime/builder/context.h"

#include <sys/stat.h>

struct bld_node {
	char *name;
	struct bld_node *parent;   /* NULL for the root */
	struct bld_node *children; /* sorted by name; NULL until bld_tree_read_dir is called */
	union {
		char *target;              /* of a symbolic link */
		uint16_t *merged_layers;   /* private: of a directory in layers */
		const struct entry *entry; /* private: of a file in a context */
		uint64_t inode;            /* of a file in layers that has several names; else 0 */
		dev_t device;
	};
	uint64_t size; /* of a regular file */
	int64_t mtime;
	mode_t mode;
	uid_t uid;
	gid_t gid;
	uint32_t n_children;
	uint16_t layer; /* the topmost layer that has the node */
	uint16_t n_merged_layers;
};

struct bld_tree {
	struct bld_node root;
	const struct bld_context *context; /* NULL for layers */
	int *layer_fds;
	size_t n_layers, n_nodes;
};

struct bld_tree *bld_tree_of_context(const struct bld_context *c);
/** `dirs` are layers in the form of overlayfs, lowest first. Nothing may change them meanwhile. */
int bld_tree_of_dirs(char *const *dirs, struct bld_tree **ret, struct sw_error *err) SW_MUST_CHECK;
/** The same for diff IDs. */
int bld_tree_of_layers(struct img_store *store, char *const *layers, struct bld_tree **ret,
		       struct sw_error *err) SW_MUST_CHECK;
void bld_tree_free(struct bld_tree *t);

/** Fills in the node's children, if it is a directory. */
int bld_tree_read_dir(struct bld_tree *t, struct bld_node *dir, struct sw_error *err) SW_MUST_CHECK;
/** Finds a path without following any link. *ret is NULL if there is no such path. */
int bld_tree_find(struct bld_tree *t, const char *path, struct bld_node **ret,
		  struct sw_error *err) SW_MUST_CHECK;
/** The same, but follows links inside the tree. */
int bld_tree_follow(struct bld_tree *t, const char *path, struct bld_node **ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** The path from `top`, or from the root if that is NULL. The caller frees it. */
char *bld_node_path(const struct bld_node *node, const struct bld_node *top);
/** Opens a regular file, or a directory in layers. Returns a descriptor or an error code. */
int bld_tree_open(const struct bld_tree *t, const struct bld_node *node, struct sw_error *err);
/** Sets *ret to a file's text, or to NULL if there is no such file. The caller frees it. */
int bld_tree_read_text(struct bld_tree *t, const char *path, char **ret,
		       struct sw_error *err) SW_MUST_CHECK;

typedef void bld_xattr_fn(const char *name, const void *value, size_t len, void *arg);
/** Visits the extended attributes that a copy preserves: user.* and the file capabilities. */
void bld_visit_xattrs(int fd, bld_xattr_fn *visit, void *arg);
