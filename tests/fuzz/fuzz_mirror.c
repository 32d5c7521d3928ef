// links: mirror
// seeds: samples mirror
// mutations: 2000
/*
 * Fuzzes the readers of deltas and indexes, which come from other nodes. The first byte chooses one,
 * and whether the rest is put into valid frames. A delta is only checked, because applying one makes
 * devices and sets owners.
 */
#include "base/mem.h"
#include "runtime/mirror/delta.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void write_input(int fd, uint8_t choice, const uint8_t *data, size_t n)
{
	struct sw_error err = {0};
	sw_auto(frames) struct frames out = frames_open(fd, "input", UINT64_MAX, &err);

	if ((choice & 6) == 0) {
		(void)!write(fd, data, n);
		return;
	}
	if (choice & 1) {
		frames_put(&out, DELTA_MAGIC, strlen(DELTA_MAGIC));
	} else {
		frames_put(&out, "swindex1", 8);
		frames_put(&out, (uint8_t[MIRROR_KEY_BYTES]){1}, MIRROR_KEY_BYTES);
		frames_put(&out, &(struct index_entry){.type = INDEX_DIRECTORY},
			   offsetof(struct index_entry, name));
		frames_put_sized(&out, "", 0);
	}
	frames_put(&out, data, n);
	frames_flush(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autoclose int fd = memfd_create("input", 0), null_fd = open("/dev/null", O_RDWR);
	sw_autoclose int root_fd =
		open("/proc/self/attr", O_RDONLY | O_DIRECTORY); /* a few empty files */
	const struct mirror_scan scan = {root_fd, fd, null_fd, null_fd, -1, 0, UINT64_MAX};
	struct mirror_summary summary;

	if (n == 0 || mirror_init(NULL) != 0)
		return 0;
	write_input(fd, data[0], data + 1, n - 1);
	(void)lseek(fd, 0, SEEK_SET);
	(void)!(data[0] & 1 ? mirror_apply(-1, fd, NULL) : mirror_scan(&scan, &summary, NULL));
	return 0;
}
