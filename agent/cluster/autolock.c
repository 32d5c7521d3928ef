/*
 * Autolock keeps a manager's private key encrypted on disk. Three keys are involved. The private
 * key is encrypted with this node's disk key, which is in turn encrypted with the cluster's unlock
 * key.
 */
#include "agent/cluster/autolock.h"

#include "base/blocking.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/msg.h"
#include "proto/pki/keyfile.h"
#include "proto/pki/pki.h"

#include <errno.h>
#include <linux/magic.h>
#include <sys/vfs.h>

enum { RETRY_MS = 1000, KEY_MODE = 0640 };

#define NOT_PROTECTED "is not protected by autolock"

struct autolock {
	struct autolock_env env;
	char *stored_disk_key_path;    /* persistent, and encrypted while autolock is on */
	char *decrypted_disk_key_path; /* on a tmpfs */
	char *private_key_path;
	Pb__Autolock *setting; /* NULL until a manager has sent it */
	struct sw_timer retry_timer;
};

static int chgrp_to_manager(const struct autolock *a, const char *path, struct sw_error *err)
{
	if (chown(path, (uid_t)-1, a->env.manager_gid) != 0)
		return sw_fail_sys(err, errno, "failed to change the group of %s to %u", path,
				   a->env.manager_gid);
	return 0;
}

/*
 * Writes the decrypted disk key to `run_dir`. The file's group is set before the file is renamed
 * into place, so the manager can always read it.
 */
static int write_decrypted_disk_key(const struct autolock *a, const char *disk_key,
				    struct sw_error *err)
{
	sw_autofree char *temporary_path = sw_asprintf("%s.new", a->decrypted_disk_key_path);
	int rc = sw_write_file_nosync(temporary_path, disk_key, strlen(disk_key), KEY_MODE, err);
	struct statfs fs;

	if (statfs(a->env.run_dir, &fs) == 0 && fs.f_type != TMPFS_MAGIC)
		sw_trouble_set(NOT_PROTECTED, "its run-dir must be on a tmpfs");
	if (rc == 0)
		rc = chgrp_to_manager(a, temporary_path, err);
	return rc != 0 ? rc : sw_rename(temporary_path, a->decrypted_disk_key_path, err);
}

int autolock_unlock(struct autolock *a, const char *unlock_key, struct sw_error *err)
{
	char *disk_key = NULL;
	int rc = 0;

	if (sw_path_is_absent(a->stored_disk_key_path)) {
		/*
		 * If the agent was killed while the node was leaving its cluster, a decrypted disk
		 * key may still exist.
		 */
		autolock_discard_secrets(a);
		return 0;
	}
	if (!sw_path_exists(a->decrypted_disk_key_path))
		rc = keyfile_read_with_secret(unlock_key, a->stored_disk_key_path, &disk_key, NULL,
					      err);
	if (disk_key != NULL)
		rc = write_decrypted_disk_key(a, disk_key, err);
	pki_free_secret(disk_key);
	/*
	 * If the agent was killed just after rewriting the private key, the file still belongs to
	 * the wrong group.
	 */
	if (rc == 0 && sw_path_exists(a->private_key_path))
		rc = chgrp_to_manager(a, a->private_key_path, err);
	return rc;
}

/*
 * Whether the stored disk key can be read with `unlock_key`. If the disk key is stored unencrypted,
 * any `unlock_key` works, even NULL.
 */
static bool can_unlock_with(const struct autolock *a, const char *unlock_key)
{
	char *disk_key = NULL;
	int rc = keyfile_read_with_secret(unlock_key, a->stored_disk_key_path, &disk_key, NULL,
					  NULL);

	pki_free_secret(disk_key);
	return rc == 0;
}

/*
 * Encrypts the disk key with `unlock_key` and stores it, creating a disk key first if there is
 * none. If `unlock_key` is NULL, the disk key is stored unencrypted. Call this before encrypting
 * anything with the disk key.
 */
static int store_disk_key(const struct autolock *a, const char *unlock_key, struct sw_error *err)
{
	char *disk_key = NULL;
	int rc = 0;

	/* There is nothing to do if the disk key is already stored in the requested form. */
	if (can_unlock_with(a, unlock_key) && (unlock_key == NULL || !can_unlock_with(a, NULL)))
		return 0;
	if (!sw_path_is_absent(a->stored_disk_key_path))
		rc = keyfile_read_with_secret(NULL, a->decrypted_disk_key_path, &disk_key, NULL,
					      err);
	else
		disk_key = keyfile_new_secret();
	if (rc == 0)
		rc = keyfile_write_with_secret(unlock_key, a->stored_disk_key_path, disk_key,
					       strlen(disk_key), 0600, err);
	if (rc == 0)
		sw_info(unlock_key != NULL ? "unlock key changed" : "autolock turned off");
	pki_free_secret(disk_key);
	return rc;
}

/*
 * Encrypts the disk key and the private key. Every step is idempotent, so an agent that is killed
 * midway can repeat all the steps after restarting.
 */
static int enable_autolock(struct autolock *a, const char *unlock_key, struct sw_error *err)
{
	int rc;

	if ((rc = store_disk_key(a, unlock_key, err)) != 0 ||
	    (rc = autolock_unlock(a, unlock_key, err)) != 0 ||
	    (rc = keyfile_encrypt(a->private_key_path, KEY_MODE, err)) != 0 ||
	    (rc = chgrp_to_manager(a, a->private_key_path, err)) != 0)
		return rc;
	a->env.on_enabled(a->env.arg);
	return 0;
}

/*
 * A demoted manager discards its disk key, so that nobody can decrypt what is left of its deleted
 * Raft log. If the manager's state has not been deleted yet, this function tries again later.
 */
static int discard_disk_key(struct autolock *a, struct sw_error *err)
{
	int rc;

	if (!sw_path_is_absent(a->env.manager_dir)) {
		sw_timer_set(&a->retry_timer, RETRY_MS);
		return 0;
	}
	if ((rc = keyfile_disable_encryption(a->private_key_path, KEY_MODE, err)) != 0 ||
	    (rc = chgrp_to_manager(a, a->private_key_path, err)) != 0)
		return rc;
	return sw_remove_tree(a->stored_disk_key_path, err);
}

static void apply_setting(struct autolock *a)
{
	SW_ALLOW_BLOCKING(); /* safe: this is rare, and the files are small */
	struct sw_error err;
	int rc = 0;

	/*
	 * Only managers receive the unlock key, and only while autolock is on. If this node has a
	 * disk key but received no unlock key, then either the node was demoted or autolock was
	 * turned off.
	 */
	if (!sw_is_empty(a->setting->key))
		rc = enable_autolock(a, a->setting->key, &err);
	else if (sw_path_exists(a->stored_disk_key_path))
		rc = a->setting->enabled ? discard_disk_key(a, &err)
					 : store_disk_key(a, NULL, &err);
	if (sw_is_empty(a->setting->key))
		sw_trouble_set(NOT_PROTECTED, NULL);
	sw_trouble_set_result("cannot apply the autolock setting", rc, &err);
	if (rc != 0)
		sw_timer_set(&a->retry_timer, RETRY_MS);
}

static void autolock_on_retry(struct sw_timer *t)
{
	apply_setting(container_of(t, struct autolock, retry_timer));
}

static void drop_setting(struct autolock *a)
{
	sw_timer_stop(&a->retry_timer);
	if (a->setting == NULL)
		return;
	explicit_bzero(a->setting->key, strlen(a->setting->key));
	msg_free(&take_ptr(&a->setting)->base);
}

void autolock_apply_setting(struct autolock *a, const Pb__Autolock *setting)
{
	if (a->setting != NULL && msg_equal(&a->setting->base, &setting->base))
		return;
	drop_setting(a);
	a->setting = msg_clone_of(Pb__Autolock, setting);
	apply_setting(a);
}

void autolock_discard_secrets(struct autolock *a)
{
	drop_setting(a);
	unlink(a->decrypted_disk_key_path);
}

struct autolock *autolock_new(const struct autolock_env *env)
{
	struct autolock *a = sw_new(struct autolock);

	a->env = *env;
	a->stored_disk_key_path = sw_asprintf("%s/disk-key", env->identity_dir);
	a->decrypted_disk_key_path = sw_asprintf("%s/disk-key", env->run_dir);
	a->private_key_path = sw_asprintf("%s/key.pem", env->identity_dir);
	sw_timer_init(&a->retry_timer, env->loop, NULL, autolock_on_retry);
	keyfile_init(a->decrypted_disk_key_path);
	return a;
}
