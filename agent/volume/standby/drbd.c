#include "agent/volume/standby/drbd.h"

#include "agent/volume/standby/half_strays.h"
#include "agent/volume/standby/loop_device.h"
#include "agent/volume/standby/next_kernel.h"
#include "base/blocking.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/rand.h"
#include "base/str.h"
#include "overlay/kernel/wireguard.h"
#include "proto/data/volume_group.h"
#include "runtime/container/driver.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/mount.h>

#define HELPER_PARAMETER "/sys/module/drbd/parameters/usermode_helper"
/* DRBD takes its exit status as "go on" for a resync, but as "broken" when it wants to fence. */
#define HELPER "/bin/true"
/* Two nodes connect only if both have this option, or neither. A CRC would miss blocks that contain theirs. */
#define COMPARE_OPTION " --verify-alg=sha256"

enum { PROGRAM_TIMEOUT_MS = 120000, OUTPUT_MAX_BYTES = 1024, STATUS_MAX_BYTES = 1 << 20 };

/* ---- programs ---- */

/*
 * A program outlives an agent that is killed, and might then release writes on a grant that is long
 * void. So it inherits the lock of its half, unless `h` is NULL, and no later one overtakes it.
 */
static int run_argv(const struct drbd_half *h, char *const *argv, char *output,
		    struct sw_error *err)
{
	sw_autofree char *lock =
		h != NULL ? sw_asprintf("%s/drbd%u-lock", h->run_dir, h->record->minor) : NULL;
	sw_autoclose int lock_fd = -1;
	int status = 0, rc = lock != NULL ? sw_lock_file(lock, &lock_fd, err) : 0;

	if (rc == 0)
		rc = rt_run_program_on(lock_fd, argv, PROGRAM_TIMEOUT_MS, output, OUTPUT_MAX_BYTES,
				       &status, err);
	if (lock_fd >= 0) /* another thread's child may have the descriptor for a moment */
		(void)flock(lock_fd, LOCK_UN);
	if (rc != 0 || status == 0)
		return rc;
	for (char *p = output; (p = strchr(p, '\n')) != NULL;)
		*p = p[1] != 0 ? ' ' : 0;
	return sw_fail(err, SW_EIO, "%s %s failed: %.250s", argv[0], argv[1],
		       status < 0 ? "it did not end in time" : output);
}

/* Splits the command at spaces, so it is not for paths or for anything that a user has written. */
__attribute__((format(printf, 3, 4))) static int run(const struct drbd_half *h,
						     struct sw_error *err, const char *format, ...)
{
	char text[OUTPUT_MAX_BYTES];
	sw_autostrv char **argv = NULL;
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	argv = sw_strv_split(text, ' ');
	return run_argv(h, argv, text, err);
}

static char *file_path(const struct drbd_half *h, const char *name)
{
	return sw_asprintf("%s/%s", h->dir, name);
}

static int run_drbdmeta(const struct drbd_half *h, char *command, char *argument, char *output,
			struct sw_error *err)
{
	sw_autofree char *minor = sw_asprintf("%u", h->record->minor), *path = file_path(h, "meta");

	return run_argv(h,
			(char *[]){"drbdmeta", "--force", minor, "v08", path, "flex-external",
				   command, argument, NULL},
			output, err);
}

/* ---- the host ---- */

static int check_module(const char *status, struct sw_error *err)
{
	sw_autofree char *helper = NULL;

	if (sw_skip_prefix(status, "version: 8.4.") == NULL)
		return sw_fail(err, SW_EUNSUPP,
			       "the module drbd is not version 8.4: remove drbd-dkms if that is "
			       "installed, or else boot a kernel whose own module is 8.4");
	if (strstr(status, " cs:") != NULL &&
	    sw_read_file(HELPER_PARAMETER, OUTPUT_MAX_BYTES, &helper, NULL, NULL) == 0 &&
	    !sw_streq(helper, HELPER "\n"))
		return sw_fail(err, SW_EUNSUPP,
			       "another program uses DRBD, which can't be shared: use other nodes");
	return 0;
}

int drbd_check_support(struct sw_error *err)
{
	static const char *const programs[][2] = {{"drbdsetup", "drbd-utils"},
						  {"drbdmeta", "drbd-utils"},
						  {"mkfs.ext4", "e2fsprogs"},
						  {"modprobe", "kmod"}};
	static atomic_bool has_module;
	sw_autofree char *status = NULL;

	for (size_t i = 0; i < SW_COUNT(programs); i++) {
		sw_autofree char *path = sw_find_program(programs[i][0]);

		if (path == NULL)
			return sw_fail(err, SW_EUNSUPP,
				       "the program %s is missing: install the package %s, which "
				       "the node notices within a minute",
				       programs[i][0], programs[i][1]);
	}
	if (sw_read_file("/proc/drbd", STATUS_MAX_BYTES, &status, NULL, NULL) == 0)
		return check_module(status, err);
	has_module = has_module || run(NULL, NULL, "modprobe --dry-run drbd") == 0;
	if (!has_module)
		return sw_fail(err, SW_EUNSUPP,
			       "the kernel lacks the module drbd: " DRBD_MODULE_ADVICE);
	return 0;
}

static int load_module(struct sw_error *err)
{
	sw_autoclose int fd = -1;
	int rc = sw_path_exists("/proc/drbd") ? 0 : run(NULL, err, "modprobe drbd");

	if (rc != 0 || (rc = drbd_check_support(err)) != 0)
		return rc;
	fd = open(HELPER_PARAMETER, O_WRONLY | O_CLOEXEC);
	if (fd < 0 || write(fd, HELPER, strlen(HELPER)) < 0)
		return sw_fail_sys(err, errno, "can't write " HELPER_PARAMETER);
	return 0;
}

/* ---- the state ---- */

/* The kernel shows a disk that has failed like one that we have detached, or not yet attached. */
static char *attached_marker(const struct drbd_half *h)
{
	return sw_asprintf("%s/drbd%u-attached", h->run_dir, h->record->minor);
}

bool drbd_read_state(const struct drbd_half *h, struct drbd_state *ret)
{
	SW_ALLOW_BLOCKING(); /* safe: these files are in memory */
	sw_autofree char *size_path = sw_asprintf("/sys/block/drbd%u/size", h->record->minor);
	sw_autofree char *marker = attached_marker(h), *status = NULL, *sectors = NULL;

	if (sw_read_file("/proc/drbd", STATUS_MAX_BYTES, &status, NULL, NULL) != 0 &&
	    sw_path_exists("/proc/drbd"))
		return false;
	*ret = drbd_state_parse(status ?: "", h->record->minor);
	ret->has_failed = ret->exists && ret->content == PB__SYNC_CONTENT__CONTENT_NONE &&
			  sw_path_exists(marker);
	if (sw_read_file(size_path, STATUS_MAX_BYTES, &sectors, NULL, NULL) == 0)
		ret->size = strtoull(sectors, NULL, 10) * 512;
	return true;
}

static int read_state(const struct drbd_half *h, struct drbd_state *ret, struct sw_error *err)
{
	*ret = (struct drbd_state){0};
	return drbd_read_state(h, ret) ? 0 : sw_fail(err, SW_EIO, "can't read /proc/drbd");
}

/* ---- the files ---- */

static unsigned data_loop(const struct drbd_half *h)
{
	return 2 * h->record->minor;
}

static unsigned meta_loop(const struct drbd_half *h)
{
	return data_loop(h) + 1;
}

/* A bit for each block, after a head of less than 1 MiB. */
static uint64_t meta_bytes(uint64_t size)
{
	return size / DRBD_BLOCK_BYTES / 8 + (1 << 20);
}

static int allocate_files(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *data = file_path(h, "data"), *meta = file_path(h, "meta");

	return loop_file_allocate(meta, meta_bytes(h->record->size), err)
		       ?: loop_file_allocate(data, h->record->size, err);
}

/* The file is all zeros, so nothing needs to be cleared. The flags say "consistent and up to date". */
static int format(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *data = file_path(h, "data");
	sw_autofree char *generation =
		sw_asprintf("%016" PRIX64 ":0:0:0:1:1", (sw_rand_new_seed() | 8) << 1);
	char output[OUTPUT_MAX_BYTES];
	int rc = run_argv(h,
			  (char *[]){"mkfs.ext4", "-qF", "-b4096", "-m0", "-Tdefault",
				     "-Enodiscard,lazy_itable_init=1,lazy_journal_init=1", data,
				     NULL},
			  output, err);

	return rc ?: run_drbdmeta(h, "set-gi", generation, output, err);
}

int drbd_create(const struct drbd_half *h, bool is_first, struct sw_error *err)
{
	sw_autofree char *meta = file_path(h, "meta");
	char output[OUTPUT_MAX_BYTES];
	int rc = load_module(err) ?: half_clear_dir(h->dir, err);

	if (rc != 0)
		return rc;
	rc = sw_mkdir_p_durable(h->dir, 0700, err) ?: allocate_files(h, err);
	/* DRBD records the length of its metadata, so that is the largest from the start. */
	if (rc == 0 && truncate(meta, (off_t)meta_bytes(SYNC_SIZE_MAX)) != 0)
		rc = sw_fail_sys(err, errno, "can't enlarge %s", meta);
	if (rc == 0)
		rc = run_drbdmeta(h, "create-md", NULL, output, err);
	if (rc == 0 && is_first)
		rc = format(h, err);
	if (rc == 0)
		rc = allocate_files(
			h, err); /* syncs them, and fills any hole that the programs made */
	if (rc != 0)
		(void)!sw_remove_tree(h->dir, NULL);
	return rc;
}

int drbd_grow(const struct drbd_half *h, struct sw_error *err)
{
	return allocate_files(h, err) ?: loop_device_refresh(data_loop(h), err);
}

/* The new part is all zeros on both nodes. */
int drbd_resize(const struct drbd_half *h, struct sw_error *err)
{
	return run(h, err, "drbdsetup resize %u --assume-clean", h->record->minor);
}

bool drbd_is_partial(const struct drbd_half *h)
{
	char output[OUTPUT_MAX_BYTES], is_consistent = '1', *rest = NULL;

	if (run_drbdmeta(h, "get-gi", NULL, output, NULL) != 0)
		return false;
	for (char *line = strtok_r(output, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest))
		(void)sscanf(line, "%*[0-9A-F]:%*[0-9A-F]:%*[0-9A-F]:%*[0-9A-F]:%c",
			     &is_consistent);
	return is_consistent == '0';
}

int drbd_mount(const struct drbd_half *h, const char *target, struct sw_error *err)
{
	sw_autofree char *data = file_path(h, "data"), *device = NULL;
	sw_autoclose int loop_fd = -1;
	struct drbd_state state;
	int rc = read_state(h, &state, err);

	if (rc == 0 && h->record->is_retired && !state.exists)
		rc = loop_device_attach(data_loop(h), data, &loop_fd, err);
	device = loop_fd >= 0 ? loop_device_path(data_loop(h))
			      : sw_asprintf("/dev/drbd%u", h->record->minor);
	if (rc == 0 &&
	    mount(device, target, "ext4", MS_NODEV, "noinit_itable,errors=remount-ro") != 0)
		rc = sw_fail_sys(err, errno, "can't mount %s", data);
	return rc;
}

/* ---- what a power cut leaves ---- */

static int parse_uuids(const char *output, uint64_t *ret, struct sw_error *err)
{
	*ret = drbd_hash_uuids(output);
	return *ret != 0 ? 0
			 : sw_fail(err, SW_EIO, "expected DRBD's UUIDs, found \"%.100s\"", output);
}

/* The UUIDs are read first, so that they never stand for a resync that began after the flush. */
int drbd_flush(const struct drbd_half *h, uint64_t *ret_uuids, struct sw_error *err)
{
	enum { MATCHES_NO_UUIDS = 1 };
	sw_autofree char *minor = sw_asprintf("%u", h->record->minor), *data = file_path(h, "data");
	char output[OUTPUT_MAX_BYTES];
	struct drbd_state state = {0};
	int rc = run_argv(h, (char *[]){"drbdsetup", "get-gi", minor, NULL}, output, err);

	if (rc == 0)
		rc = parse_uuids(output, ret_uuids, err) ?: read_state(h, &state, err);
	if (state.link == LINK_CONNECTED && !state.is_in_sync) /* more blocks are on their way */
		*ret_uuids = MATCHES_NO_UUIDS;
	return rc ?: loop_file_flush(data, err);
}

/*
 * DRBD does not flush the blocks of a resync before its metadata counts them as copied, or the half as
 * up to date. After a power cut, nobody knows which of them are missing, so all are copied again.
 */
static int forget_unflushed_resync(const struct drbd_half *h, struct sw_error *err)
{
	char output[OUTPUT_MAX_BYTES];
	uint64_t uuids = 0;
	int rc;

	if (h->record->flushed_uuids == 0)
		return 0;
	rc = run_drbdmeta(h, "get-gi", NULL, output, err) ?: parse_uuids(output, &uuids, err);
	if (rc != 0 || uuids == h->record->flushed_uuids)
		return rc;
	return run_drbdmeta(h, "invalidate", NULL, output, err);
}

int drbd_close(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *data = file_path(h, "data");
	int rc = drbd_down(h, err);

	return rc == 0 && h->record->is_closed ? loop_file_flush(data, err) : rc;
}

/* ---- the device ---- */

static const char *fencing_option(bool holds_writes)
{
	return holds_writes ? "--fencing=resource-and-stonith" : "--fencing=dont-care";
}

int drbd_up(const struct drbd_half *h, bool is_primary, struct sw_error *err)
{
	sw_autofree char *data = file_path(h, "data"), *meta = file_path(h, "meta");
	sw_autofree char *marker = attached_marker(h);
	sw_autoclose int data_fd = -1, meta_fd = -1;
	unsigned minor = h->record->minor;
	char output[OUTPUT_MAX_BYTES];
	int rc = load_module(err) ?: run_drbdmeta(h, "apply-al", NULL, output, err);

	(void)unlink(marker);
	if (rc == 0 && !is_primary)
		rc = forget_unflushed_resync(h, err);
	if (rc == 0)
		rc = loop_device_attach(data_loop(h), data, &data_fd, err);
	if (rc == 0)
		rc = loop_device_attach(meta_loop(h), meta, &meta_fd, err);
	if (rc == 0)
		rc = run(h, err, "drbdsetup new-resource swarm%u", minor);
	if (rc == 0)
		rc = run(h, err, "drbdsetup new-minor swarm%u %u 0", minor, minor);
	if (rc == 0)
		rc = run(
			h, err,
			"drbdsetup attach %u /dev/loop%u /dev/loop%u flexible %s "
			"--on-io-error=detach "
			"--resync-rate=100M --c-plan-ahead=10 --c-fill-target=2M --c-max-rate=100M "
			"--c-min-rate=20M",
			minor, data_loop(h), meta_loop(h), fencing_option(!is_primary));
	return rc ?: sw_write_file_nosync(marker, "", 0, 0600, err);
}

static struct sockaddr_in address_of(uint32_t node_number, uint32_t port)
{
	return (struct sockaddr_in){
		AF_INET, htons((uint16_t)port), {htonl(wireguard_address(node_number))}};
}

/* Version 8.4 knows a connection by its two ends. The caller frees the result. */
static char *name_ends(const Pb__SyncLink *link)
{
	const struct sockaddr_in own = address_of(link->own_number, 0),
				 peer = address_of(link->peer_number, 0);
	char texts[2][INET_ADDRSTRLEN];

	return sw_asprintf("ipv4:%s:%u ipv4:%s:%u",
			   inet_ntop(AF_INET, &own.sin_addr, texts[0], sizeof texts[0]), link->port,
			   inet_ntop(AF_INET, &peer.sin_addr, texts[1], sizeof texts[1]),
			   link->port);
}

/* If DRBD can't listen, it gives up without a word, just as when the peer refuses our data. */
static int check_can_listen(const Pb__SyncLink *link, struct sw_error *err)
{
	const struct sockaddr_in own = address_of(link->own_number, link->port);
	sw_autoclose int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0 ||
	    bind(fd, (const struct sockaddr *)&own, sizeof own) != 0)
		return sw_fail_sys(err, errno, "can't listen on port %u of the WireGuard interface",
				   link->port);
	return 0;
}

int drbd_connect(const struct drbd_half *h, struct sw_error *err)
{
	enum { TENTHS_MIN = 20, TENTHS_MAX = 300 };
	const Pb__SyncLink *link = h->record->link;
	sw_autofree char *ends = name_ends(link);
	unsigned tenths = link->timeout_ms / 100 > TENTHS_MIN ? link->timeout_ms / 100 : TENTHS_MIN;
	int rc = check_can_listen(link, err);

	tenths = tenths < TENTHS_MAX ? tenths : TENTHS_MAX;
	if (rc == 0)
		rc = run(h, err, "drbdsetup disk-options %u %s", h->record->minor,
			 fencing_option(true));
	if (rc != 0)
		return rc;
	return run(h, err,
		   "drbdsetup connect swarm%u %s --protocol=C --ping-int=1 --ping-timeout=%u "
		   "--timeout=%u --connect-int=2 --ko-count=5 --max-buffers=8000%s",
		   h->record->minor, ends, tenths, 2 * tenths,
		   h->record->can_compare ? COMPARE_OPTION : "");
}

int drbd_allow_comparing(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *ends = h->record->link != NULL ? name_ends(h->record->link) : NULL;

	return ends != NULL ? run(h, err, "drbdsetup net-options %s" COMPARE_OPTION, ends) : 0;
}

/* Without --start, DRBD would go on from where an earlier comparison broke off. */
int drbd_compare(const struct drbd_half *h, struct sw_error *err)
{
	int rc = drbd_allow_comparing(h, err);

	return rc ?: run(h, err, "drbdsetup verify %u --start=0", h->record->minor);
}

/* Without --force, the two would agree that the primary goes on alone, and ask nobody. */
int drbd_disconnect(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *ends = NULL;
	struct drbd_state state;
	int rc = read_state(h, &state, err);

	if (rc != 0 || state.link == LINK_OFF)
		return rc;
	if (h->record->link == NULL)
		return sw_fail(err, SW_EPRECOND, "another program has connected /dev/drbd%u",
			       h->record->minor);
	ends = name_ends(h->record->link);
	return run(h, err, "drbdsetup disconnect %s --force", ends);
}

/* The leader has answered what the fence helper would be asked. drbd_connect turns fencing on again. */
int drbd_promote(const struct drbd_half *h, struct sw_error *err)
{
	struct drbd_state state;
	int rc = read_state(h, &state, err);

	if (rc == 0)
		rc = run(h, err, "drbdsetup disk-options %u %s", h->record->minor,
			 fencing_option(false));
	if (rc != 0)
		return rc;
	return run(h, err, "drbdsetup primary %u%s", h->record->minor,
		   state.content == PB__SYNC_CONTENT__CONTENT_PAST ? " --force" : "");
}

/* A handshake that is under way would not learn of the writes that this lets through. */
int drbd_resume(const struct drbd_half *h, struct sw_error *err)
{
	return drbd_disconnect(h, err) ?: run(h, err, "drbdsetup resume-io %u", h->record->minor);
}

int drbd_demote(const struct drbd_half *h, struct sw_error *err)
{
	return run(h, err, "drbdsetup secondary %u", h->record->minor);
}

/* This leaves the half as a power cut would, so DRBD can later undo the writes that the peer lacks. */
int drbd_evict(const struct drbd_half *h, struct sw_error *err)
{
	sw_autofree char *marker = attached_marker(h);
	struct drbd_state state = {0};
	int rc = drbd_disconnect(h, err) ?: read_state(h, &state, err);

	(void)unlink(marker);
	if (rc == 0 && state.content != PB__SYNC_CONTENT__CONTENT_NONE)
		rc = run(h, err, "drbdsetup detach %u --force", h->record->minor);
	return rc ?: run(h, err, "drbdsetup resume-io %u", h->record->minor);
}

int drbd_down(const struct drbd_half *h, struct sw_error *err)
{
	struct drbd_state state;
	int rc = read_state(h, &state, err);

	if (rc == 0 && state.is_primary) /* or the disconnect would hold its I/O */
		rc = drbd_demote(h, err);
	if (rc == 0 && state.exists)
		rc = drbd_disconnect(h, err)
			     ?: run(h, err, "drbdsetup down swarm%u", h->record->minor);
	loop_device_remove(data_loop(h));
	loop_device_remove(meta_loop(h));
	return rc;
}
