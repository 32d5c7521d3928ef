/**
 * The state of a step that executes a Dockerfile's RUN instruction. step_run.c fills in the state;
 * run_mounts.c and run_bundle.c use it to prepare what the OCI runtime needs.
 */
#pragma once

#include "runtime/builder/caches.h"
#include "runtime/builder/root.h"
#include "runtime/builder/source.h"
#include "runtime/builder/step.h"

struct run_mount { /* one --mount flag */
	enum { MOUNT_BIND, MOUNT_CACHE, MOUNT_TMPFS, MOUNT_SECRET, MOUNT_SSH } type;
	char *target, *source, *id, *env_name, *from; /* option values; NULL if not given */
	bool read_only, required;
	enum bld_sharing sharing; /* for a cache */
	uint64_t size;            /* for a tmpfs, in bytes */
	uint32_t uid, gid, mode;
	bool mode_given;
	struct source_files files; /* what a bind mount shows, or a new cache starts with */
	/* While the command runs: */
	struct bld_root layers; /* for a bind mount of a stage or an image */
	char *copy_dir;         /* for a bind mount of a context */
	struct ssh_socket *socket;
};

struct run {
	struct step *step;
	char **argv, **env;
	const char *network; /* "default", "none" or "host" */
	char *script;        /* the text of a heredoc that starts with "#!", or NULL */
	char *id;            /* the container's ID */
	char *cgroup;
	const char *helper;   /* for a program of ours, such as "git": what errors call it */
	bool is_unprivileged; /* the command can gain no capability, even from a setuid program */
	char *bundle_dir;     /* the path of the container's OCI bundle */
	struct run_mount *mounts;
	size_t n_mounts;
	/* Used by run_mounts.c while the command runs: */
	struct rt_mount *binds; /* the bind mounts to pass to the OCI runtime */
	size_t n_binds, cap_binds;
	struct run_temp_mount_point *temp_mount_points; /* for targets missing from the image */
	size_t n_temp_mount_points, cap_temp_mount_points;
	struct run_cache *caches; /* the open directories of the type=cache mounts */
	size_t n_caches;
};

/** Runs the command in `root`, and waits for it. In step_run.c. */
int run_command(struct run *r, const struct bld_root *root) SW_MUST_CHECK;
void run_fini(struct run *r);

/** Adds a mount, given in the syntax of --mount. */
int run_mounts_add(struct run *r, const char *text) SW_MUST_CHECK;
/** Parses the --mount flags into r->mounts. */
int run_mounts_parse(struct run *r) SW_MUST_CHECK;
/**
 * Adds the mounts to the key that identifies the step's result in the build cache. A type=bind
 * mount contributes a digest of its content; a type=cache or type=secret mount contributes its ID,
 * but not its content.
 */
int run_mounts_add_to_cache_key(struct run *r) SW_MUST_CHECK;
/**
 * Fills in r->binds. Waits if another step has locked the directory of a type=cache mount.
 * `has_resolv_conf` says whether /etc/resolv.conf will be mounted too.
 */
int run_mounts_prepare(struct run *r, const struct bld_root *root,
		       bool has_resolv_conf) SW_MUST_CHECK;
/**
 * Adds a bind mount. `owned_source` is the path to mount at `target`; this function takes ownership
 * of the string.
 */
void run_mounts_add_bind(struct run *r, const struct bld_root *root, char *owned_source,
			 const char *target, bool read_only);
/**
 * Undoes run_mounts_prepare: removes the temporary mount points, and releases what was mounted.
 */
void run_mounts_release(struct run *r, const struct bld_root *root);
void run_mounts_fini(struct run *r);

const char *run_hostname(const struct run *r);
/** Prepares the mounts, and fills r->bundle_dir with the files that the OCI runtime needs. */
int run_bundle_write(struct run *r, const struct bld_root *root) SW_MUST_CHECK;
