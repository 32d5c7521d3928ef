/** Inspects and sets up a host over ssh, by calling the functions of remote.sh there. */
#pragma once

#include "cli/ssh/release.h"
#include "cli/tunnel/ssh.h"

/** What a host says about itself. */
struct remote_state {
	bool has_agent;
	bool has_relay; /* its release has `swarmctl dial-stdio` */
	bool in_cluster, is_manager;
	uint64_t node_id; /* 0 if it is in no cluster, or is locked */
	char version[64];
};

#define REMOTE_BACKUP_PATH "/var/cache/swarm-upload/cluster.backup" /* also named in remote.sh */
#define REMOTE_WORDS(...)  ((const char *const[]){__VA_ARGS__, NULL})

/** Calls the function words[0] with the other words as arguments. `output` is as for ssh_run. */
int remote_call(const struct ssh *s, const char *const *words, struct sw_buf *output,
		struct sw_error *err) SW_MUST_CHECK;
int remote_describe(const struct ssh *s, struct remote_state *ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** Installs or upgrades Swarm. If no release was found, tries the host's own apt sources. */
int remote_install(const struct ssh *s, const struct release *r,
		   struct sw_error *err) SW_MUST_CHECK;
/**
 * Fails if the release has no files for this host, and changes nothing there. For a hosted release,
 * `hosted_index` is its SHA256SUMS.
 */
int remote_check_release(const struct ssh *s, const struct release *r, const char *hosted_index,
			 struct sw_error *err) SW_MUST_CHECK;
/** Copies a cluster backup, which is encrypted, to REMOTE_BACKUP_PATH. */
int remote_upload_backup(const struct ssh *s, const char *path, struct sw_error *err) SW_MUST_CHECK;
/** Saves how the node was reached, for later commands. */
int remote_remember(const struct cli *cli, const struct ssh *s, uint64_t node_id,
		    struct sw_error *err) SW_MUST_CHECK;
/** The same, and notes that the host may keep the cluster's release. */
int remote_remember_first_server(const struct cli *cli, const struct ssh *s, uint64_t node_id,
				 struct sw_error *err) SW_MUST_CHECK;
/** Returns a name for a context that leads to the host. The caller frees it. */
char *remote_context_name(const struct ssh *s);
/** Adds a new manager to the selected ssh context, or removes a former one, if its host is known. */
void remote_note_role(struct cli *cli, uint64_t node_id, Pb__NodeRole role);
/** Adds the options that are meant for `init` or `join` on the host, except those that name files. */
char **remote_add_forwarded_options(const struct cli *cli, char **words);
/** Applies --docker-stand-in. */
int remote_add_stand_in(const struct cli *cli, const struct ssh *s,
			struct sw_error *err) SW_MUST_CHECK;
/** Fails if an option was given that has a meaning only with a host. */
int remote_refuse_options(const struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
