/**
 * With autolock enabled, the private keys on a manager's disk can't be read without the cluster's
 * unlock key.
 *
 * The private keys are encrypted with a per-node "disk key" (proto/pki/keyfile.h), and the disk key
 * is encrypted with the unlock key. The unlock key can therefore be changed with a single atomic
 * write. The decrypted disk key is kept in `run_dir`, a tmpfs. As a result, the node stays unlocked
 * when the agent or the manager restarts, but is locked again when the host reboots.
 */
#pragma once

#include "base/error.h"
#include "proto/dispatch.pb-c.h"

#include <uv.h>

struct autolock;

/** Everything that these fields point to must outlive the `struct autolock`. */
struct autolock_env {
	uv_loop_t *loop;
	const char *identity_dir, *manager_dir, *run_dir;
	gid_t manager_gid; /* group that may read the private keys */
	/**
	 * Called when autolock has been enabled and the disk key is available. The manager has a
	 * separate key for its Raft log, and must now encrypt that key with the disk key.
	 */
	void (*on_enabled)(void *arg);
	void *arg;
};

/** Creates the agent's single `struct autolock`, which is never freed. */
struct autolock *autolock_new(const struct autolock_env *env);
/**
 * Makes the private keys readable. `unlock_key` may be NULL. Returns SW_EAUTH if the node stays
 * locked. This function blocks.
 */
int autolock_unlock(struct autolock *a, const char *unlock_key, struct sw_error *err) SW_MUST_CHECK;
/** Updates the key files to match the cluster's autolock setting, now or as soon as possible. */
void autolock_apply_setting(struct autolock *a, const Pb__Autolock *setting);
/**
 * Discards the autolock setting and the decrypted disk key. Call this after the node has left its
 * cluster.
 */
void autolock_discard_secrets(struct autolock *a);
