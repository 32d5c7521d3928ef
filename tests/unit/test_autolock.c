// links: agent_cluster
/*
 * Tests what a manager stores on disk when autolock is enabled, and which key unlocks the manager
 * after a reboot. The node's private key is encrypted with the disk key (identity/disk-key), which
 * is in turn encrypted with the unlock key. While the node is unlocked, run/disk-key holds the
 * decrypted disk key.
 */
#include "agent/cluster/autolock.h"
#include "agent/cluster/identity.h"
#include "base/fs.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/keyfile.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>

#include <cmocka.h>

#define PRIVATE_KEY_FILE "identity/key.pem"
#define PRIVATE_KEY      "the private key"

static char dir[] = "/tmp/test-autolock-XXXXXX";
static uv_loop_t loop;
static struct autolock *autolock;
static unsigned n_times_enabled;
static struct sw_error err;

static gid_t manager_gid(void)
{
	return geteuid() == 0 ? 60002 : getgid();
}

static void autolock_on_enabled(void *arg)
{
	(void)arg;
	n_times_enabled++;
}

/*
 * Applies the cluster's autolock setting to the node. Only managers receive an unlock key; on a
 * worker, `unlock_key` is empty.
 */
static void apply_setting(bool enabled, const char *unlock_key)
{
	Pb__Autolock setting = PB__AUTOLOCK__INIT;

	setting.enabled = enabled;
	setting.key = (char *)unlock_key;
	autolock_apply_setting(autolock, &setting);
}

static bool private_key_is_readable(void)
{
	sw_autofree char *key = NULL;

	return keyfile_read(PRIVATE_KEY_FILE, &key, NULL, &err) == 0 && sw_streq(key, PRIVATE_KEY);
}

static bool private_key_is_plaintext(void)
{
	sw_autofree char *file = NULL;
	size_t n;

	assert_int_equal(sw_read_file(PRIVATE_KEY_FILE, 1000, &file, &n, &err), 0);
	return memmem(file, n, PRIVATE_KEY, strlen(PRIVATE_KEY)) != NULL;
}

/*
 * Simulates a reboot by discarding the autolock setting and the decrypted disk key. Returns whether
 * `unlock_key` then unlocks the node.
 */
static bool unlocks_after_reboot(const char *unlock_key)
{
	autolock_discard_secrets(autolock);
	return autolock_unlock(autolock, unlock_key, &err) == 0 && private_key_is_readable();
}

static int reset_node(void **state)
{
	(void)state;
	autolock_discard_secrets(autolock);
	n_times_enabled = 0;
	unlink("identity/disk-key");
	return keyfile_write(PRIVATE_KEY_FILE, PRIVATE_KEY, strlen(PRIVATE_KEY), 0640, &err);
}

static void only_the_latest_unlock_key_works(void **state)
{
	(void)state;
	apply_setting(false, "");
	assert_true(private_key_is_plaintext());
	apply_setting(true, "first");
	assert_false(private_key_is_plaintext());
	assert_int_equal(n_times_enabled, 1);
	/* No unlock key is needed after the agent restarts, but one is needed after a reboot. */
	assert_int_equal(autolock_unlock(autolock, NULL, &err), 0);
	assert_false(unlocks_after_reboot(NULL));
	assert_false(private_key_is_readable());
	assert_true(unlocks_after_reboot("first"));
	apply_setting(true, "second");
	assert_false(unlocks_after_reboot("first"));
	assert_true(unlocks_after_reboot("second"));
	/* Write the private key again, as a certificate renewal does. */
	assert_int_equal(
		keyfile_write(PRIVATE_KEY_FILE, PRIVATE_KEY, strlen(PRIVATE_KEY), 0640, &err), 0);
	assert_false(private_key_is_plaintext());
}

static void a_renewal_encrypts_the_private_key_but_not_the_certificate(void **state)
{
	sw_autofree char *cert = NULL;

	(void)state;
	apply_setting(true, "first");
	assert_int_equal(identity_write("identity", manager_gid(), "cert", PRIVATE_KEY, "ca", &err),
			 0);
	assert_true(private_key_is_readable());
	assert_false(private_key_is_plaintext());
	assert_int_equal(sw_read_file("identity/cert.pem", 1000, &cert, NULL, &err), 0);
	assert_string_equal(cert, "cert");
}

static void autolock_can_be_turned_off_and_on_again(void **state)
{
	(void)state;
	apply_setting(true, "first");
	apply_setting(false, "");
	assert_true(unlocks_after_reboot(NULL));
	apply_setting(true, "second");
	assert_false(unlocks_after_reboot(NULL));
	assert_true(unlocks_after_reboot("second"));
}

static void turning_autolock_off_keeps_the_disk_key(void **state)
{
	(void)state;
	apply_setting(true, "first");
	apply_setting(false, "");
	assert_true(sw_path_exists("identity/disk-key"));
	assert_false(private_key_is_plaintext());
}

static void an_unchanged_setting_is_not_applied_again(void **state)
{
	(void)state;
	apply_setting(true, "first");
	apply_setting(true, "first");
	assert_int_equal(n_times_enabled, 1);
}

static void a_node_whose_private_key_is_missing_can_be_unlocked(void **state)
{
	(void)state;
	apply_setting(true, "first");
	assert_int_equal(unlink(PRIVATE_KEY_FILE), 0);
	assert_int_equal(autolock_unlock(autolock, "first", &err), 0);
}

static void a_new_setting_is_not_applied_while_the_private_key_is_unreadable(void **state)
{
	(void)state;
	apply_setting(true, "first");
	assert_int_equal(truncate(PRIVATE_KEY_FILE, 20), 0);
	apply_setting(true, "");
	assert_true(sw_path_exists("identity/disk-key"));
	assert_int_equal(unlink(PRIVATE_KEY_FILE) | mkdir(PRIVATE_KEY_FILE, 0700), 0);
	apply_setting(true, "second");
	assert_int_equal(rmdir(PRIVATE_KEY_FILE), 0);
	assert_int_equal(n_times_enabled, 1);
	assert_true(uv_loop_alive(&loop)); /* the retry is pending */
	autolock_discard_secrets(autolock);
	assert_false(uv_loop_alive(&loop));
}

static void the_unlock_key_cannot_change_while_the_node_is_locked(void **state)
{
	(void)state;
	apply_setting(true, "first");
	autolock_discard_secrets(autolock);
	apply_setting(true, "second");
	assert_int_equal(n_times_enabled, 1);
	assert_true(unlocks_after_reboot("first"));
}

static void enabling_autolock_can_be_resumed_after_an_interruption(void **state)
{
	(void)state;
	/* Make the write of the decrypted disk key fail, by putting a directory in its way. */
	assert_int_equal(mkdir("run/disk-key.new", 0700), 0);
	apply_setting(true, "first");
	assert_true(private_key_is_plaintext());
	assert_int_equal(rmdir("run/disk-key.new"), 0);
	assert_true(unlocks_after_reboot("first"));
	apply_setting(true, "first");
	assert_false(private_key_is_plaintext());
	assert_true(unlocks_after_reboot("first"));
}

static void a_former_manager_keeps_its_key_encrypted_until_its_state_is_deleted(void **state)
{
	(void)state;
	assert_int_equal(mkdir("manager", 0700), 0);
	apply_setting(true, "first");
	apply_setting(true, ""); /* the node is demoted */
	assert_false(private_key_is_plaintext());
	assert_int_equal(rmdir("manager"), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_false(sw_path_exists("identity/disk-key"));
	assert_true(unlocks_after_reboot(NULL));
}

/* Tries two kinds of damage at each offset after the magic string: truncation and a flipped bit. */
static void a_damaged_key_file_is_detected(void **state)
{
	sw_autofree char *file = NULL;
	char *key;
	size_t n;

	(void)state;
	assert_int_equal(keyfile_write_with_secret("secret", "file", PRIVATE_KEY,
						   strlen(PRIVATE_KEY), 0600, &err),
			 0);
	assert_int_equal(sw_read_file("file", 1000, &file, &n, &err), 0);
	for (size_t i = strlen("SWLOCK1\n"); i < n; i++) {
		assert_int_not_equal(keyfile_decode("secret", file, i, &key, NULL, &err), 0);
		file[i] ^= 1;
		assert_int_equal(keyfile_decode("secret", file, n, &key, NULL, &err), SW_EAUTH);
		file[i] ^= 1;
	}
}

static int setup(void **state)
{
	const struct autolock_env env = {.loop = &loop,
					 .identity_dir = "identity",
					 .manager_dir = "manager",
					 .run_dir = "run",
					 .manager_gid = manager_gid(),
					 .on_enabled = autolock_on_enabled};

	(void)state;
	if (mkdtemp(dir) == NULL || chdir(dir) != 0 || mkdir("identity", 0700) != 0 ||
	    mkdir("run", 0700) != 0)
		return -1;
	uv_loop_init(&loop);
	autolock = autolock_new(&env);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	return sw_remove_tree(dir, &err);
}

static void expire_timer(uv_handle_t *h, void *arg)
{
	(void)arg;
	if (h->type == UV_TIMER && uv_is_active(h))
		sw_timer_set(container_of((uv_timer_t *)h, struct sw_timer, uv), 0);
}

static void enabling_autolock_is_retried_after_a_failure(void **state)
{
	(void)state;
	assert_int_equal(mkdir("run/disk-key.new", 0700), 0);
	apply_setting(true, "first");
	assert_int_equal(n_times_enabled, 0);
	assert_int_equal(rmdir("run/disk-key.new"), 0);
	uv_walk(&loop, expire_timer, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_false(private_key_is_plaintext());
}

static void assert_mode_and_group(const char *path, mode_t mode, gid_t group)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 0777, mode);
	assert_int_equal(st.st_gid, group);
}

static void key_files_have_restrictive_permissions(void **state)
{
	(void)state;
	apply_setting(true, "first");
	assert_mode_and_group(PRIVATE_KEY_FILE, 0640, manager_gid());
	assert_mode_and_group("run/disk-key", 0640, manager_gid());
	assert_mode_and_group("identity/disk-key", 0600, getegid());
	/*
	 * If an agent was killed just after rewriting the private key, the file may belong to the
	 * wrong group. Unlocking must correct that.
	 */
	assert_int_equal(chown(PRIVATE_KEY_FILE, (uid_t)-1, getegid()), 0);
	assert_int_equal(autolock_unlock(autolock, NULL, &err), 0);
	assert_mode_and_group(PRIVATE_KEY_FILE, 0640, manager_gid());
	apply_setting(true, "");
	assert_mode_and_group(PRIVATE_KEY_FILE, 0640, manager_gid());
}

static void a_decrypted_disk_key_left_over_from_a_previous_cluster_is_deleted(void **state)
{
	(void)state;
	apply_setting(true, "first");
	assert_int_equal(unlink("identity/disk-key"), 0);
	assert_int_equal(autolock_unlock(autolock, NULL, &err), 0);
	assert_false(sw_path_exists("run/disk-key"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(only_the_latest_unlock_key_works, reset_node),
		cmocka_unit_test_setup(a_renewal_encrypts_the_private_key_but_not_the_certificate,
				       reset_node),
		cmocka_unit_test_setup(autolock_can_be_turned_off_and_on_again, reset_node),
		cmocka_unit_test_setup(turning_autolock_off_keeps_the_disk_key, reset_node),
		cmocka_unit_test_setup(an_unchanged_setting_is_not_applied_again, reset_node),
		cmocka_unit_test_setup(a_node_whose_private_key_is_missing_can_be_unlocked,
				       reset_node),
		cmocka_unit_test_setup(
			a_new_setting_is_not_applied_while_the_private_key_is_unreadable,
			reset_node),
		cmocka_unit_test_setup(the_unlock_key_cannot_change_while_the_node_is_locked,
				       reset_node),
		cmocka_unit_test_setup(enabling_autolock_can_be_resumed_after_an_interruption,
				       reset_node),
		cmocka_unit_test_setup(
			a_former_manager_keeps_its_key_encrypted_until_its_state_is_deleted,
			reset_node),
		cmocka_unit_test(a_damaged_key_file_is_detected),
		cmocka_unit_test_setup(enabling_autolock_is_retried_after_a_failure, reset_node),
		cmocka_unit_test_setup(key_files_have_restrictive_permissions, reset_node),
		cmocka_unit_test_setup(
			a_decrypted_disk_key_left_over_from_a_previous_cluster_is_deleted,
			reset_node),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
