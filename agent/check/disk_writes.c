#include "agent/check/disk_writes.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

enum {
	BLOCK_BYTES = 4096, /* a whole block need not be read first */
	EXCUSES_MAX = 300,  /* seconds; a disk that is slower than this is of no use either */
	BUSY_PAGES_PER_SECOND = 256,
	WRITE_TIME_FIELD = 8, /* of a block device's `stat`; it grows when a write ends */
};

/* An operator may have given any of these a disk of its own. */
static const char *const subdirs[] = {"", "/volumes", "/volume-disks", "/images", "/containers"};

struct disk_writes {
	uv_loop_t *loop;
	const char *state_dir;
	struct sw_check *check;
	struct sw_job job;
	_Atomic dev_t device; /* the one that the job is writing to */
	struct sw_error err;  /* the job's result */
	uint64_t progress;    /* the last reading of a counter of finished writes */
	unsigned n_readings;  /* during this job */
};

/* A lack of space, memory or descriptors says nothing against the disk, and must move no data. */
static bool is_fault_of_disk(int error)
{
	static const int errors[] = {EIO,    EROFS,   EUCLEAN, EBADMSG,   ENXIO,
				     ENODEV, ENODATA, ENOLINK, EREMOTEIO, ETIMEDOUT};

	for (size_t i = 0; i < SW_COUNT(errors); i++)
		if (errors[i] == error)
			return true;
	return false;
}

/*
 * The file keeps its size, so the sync need not wait for the journal, which holds other programs'
 * writes too. It is opened anew each time, because that is what a read-only file system refuses.
 */
static void write_block(const char *dir, struct sw_error *err)
{
	static const char block[BLOCK_BYTES] = "The agent rewrites this file to check the disk.\n";
	sw_autofree char *path = sw_asprintf("%s/.disk-check", dir);
	sw_autoclose int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

	if (fd >= 0 && pwrite(fd, block, sizeof block, 0) >= 0 && fdatasync(fd) == 0)
		return;
	if (is_fault_of_disk(errno))
		(void)sw_fail_sys(err, errno, "its disk refuses writes to %s", dir);
}

static void write_in_thread(struct sw_job *j)
{
	struct disk_writes *d = container_of(j, struct disk_writes, job);
	dev_t main_device = 0;

	d->err = (struct sw_error){0};
	for (size_t i = 0; i < SW_COUNT(subdirs) && d->err.code == 0; i++) {
		sw_autofree char *dir = sw_asprintf("%s%s", d->state_dir, subdirs[i]);
		struct stat st = {0};

		/* After any other error, the write says whether the disk is to blame. */
		if (stat(dir, &st) != 0 && errno == ENOENT)
			continue;
		if (i == 0)
			main_device = st.st_dev;
		else if (st.st_dev == main_device)
			continue;
		d->device = st.st_dev;
		write_block(dir, &d->err);
	}
}

static void disk_on_written(struct sw_job *j)
{
	struct disk_writes *d = container_of(j, struct disk_writes, job);
	sw_autofree char *error = NULL;

	if (d->err.code != 0)
		error = sw_asprintf("%s. See \"dmesg\" on that host", d->err.msg);
	sw_check_finish(d->check, error);
}

void disk_writes_begin(void *part, struct sw_check *c)
{
	struct disk_writes *d = part;

	d->check = c;
	d->n_readings = 0;
	/* The shared pool may be taken up by slow work, which would look like a stalled disk. */
	sw_job_start_on_own_thread(&d->job, d->loop, NULL, write_in_thread, disk_on_written);
}

/* Reads the `n`th number after `key` in one of the kernel's files, which are on no disk. */
static bool read_counter(const char *path, const char *key, int n, uint64_t *ret)
{
	sw_autofree char *text = NULL;
	char *p = sw_read_file(path, 64 << 10, &text, NULL, NULL) == 0 ? strstr(text, key) : NULL;

	if (p == NULL)
		return false;
	for (p += strlen(key); n > 0; n--)
		*ret = strtoull(p, &p, 10);
	return true;
}

bool disk_writes_are_advancing(void *part)
{
	struct disk_writes *d = part;
	dev_t device = d->device;
	sw_autofree char *path =
		sw_asprintf("/sys/dev/block/%u:%u/stat", major(device), minor(device));
	uint64_t before = d->progress, least_gain = 1;

	/* btrfs and ZFS name no device. For them, it counts that the host is writing much. */
	if (!read_counter(path, "", WRITE_TIME_FIELD, &d->progress) &&
	    read_counter("/proc/vmstat", "\nnr_written ", 1, &d->progress))
		least_gain = BUSY_PAGES_PER_SECOND;
	d->n_readings++;
	return d->n_readings > 1 && d->n_readings < EXCUSES_MAX &&
	       d->progress - before >= least_gain;
}

struct disk_writes *disk_writes_new(uv_loop_t *loop, const char *state_dir)
{
	struct disk_writes *d = sw_new(struct disk_writes);

	d->loop = loop;
	d->state_dir = state_dir;
	return d;
}
