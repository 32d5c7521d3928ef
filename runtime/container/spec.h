/**
 * Creates the OCI config.json from a task's spec, the image's configuration and the prepared files.
 * Does no I/O, except to look up any host devices listed in the spec.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"
#include "runtime/container/filter.h"
#include "runtime/container/user.h"
#include "runtime/image/manifest.h"

struct rt_mount { /* a bind mount of an existing path */
	char *source, *target;
	bool read_only;
	const char *propagation; /* NULL means rprivate */
};

/** Everything that config.json is generated from. */
struct rt_plan {
	const char *id, *hostname;
	const struct Pb__TaskSpec *task;
	const struct img_config *image;
	const struct rt_user *user;
	const char *rootfs, *netns, *cgroup; /* for `netns`, see struct rt_spec */
	/*
	 * The folder that contains the file "hostname", as well as "hosts" and "resolv.conf" if the
	 * flags below are set.
	 */
	const char *etc_dir;
	bool has_hosts, has_resolv_conf;
	const char *shim; /* path of swarm-shim, which also serves as the init process */
	char *const *env; /* extra NAME=value pairs, which override all others; may be NULL */
	const struct rt_mount *mounts; /* the bind mounts; tmpfs mounts come from `task` */
	size_t n_mounts;
	bool cgroup_v2, has_swap; /* properties of the host */
	const char *apparmor;     /* AppArmor profile, or NULL */
	uint64_t host_caps;       /* from rt_host_caps */
	uint64_t host_file_limit; /* from rt_host_file_limit */
	struct rt_filter_cache
		*seccomp_filters; /* if NULL, the runtime compiles the seccomp profile */
};

/** Generates config.json and stores its text in *ret, which the caller frees. */
int rt_build_config_json(const struct rt_plan *p, char **ret, struct sw_error *err) SW_MUST_CHECK;
