/* Unpacks the archives that ADD names. Only the confined swarm-tar reads more than their first bytes. */
#include "runtime/builder/copy.h"

#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/unpack.h"

#include <errno.h>

enum { HEADER_BYTES = 512, CHECKSUM_OFFSET = 148, CHECKSUM_BYTES = 8 };

/* The oldest tar format has no magic number, but every header holds the sum of its bytes. */
static bool is_tar_header(const unsigned char *header)
{
	sw_autofree char *stated =
		sw_strndup((const char *)header + CHECKSUM_OFFSET, CHECKSUM_BYTES);
	unsigned long sum = 0;

	for (size_t i = 0; i < HEADER_BYTES; i++)
		sum += i >= CHECKSUM_OFFSET && i < CHECKSUM_OFFSET + CHECKSUM_BYTES ? ' '
										    : header[i];
	return strtoul(stated, NULL, 8) == sum;
}

/* Recognizes gzip, bzip2, xz and zstd. */
static bool is_compressed(const unsigned char *header)
{
	static const char *const magic_numbers[] = {"\x1f\x8b", "BZh", "\xfd\x37zXZ",
						    "\x28\xb5\x2f\xfd"};

	for (size_t i = 0; i < SW_COUNT(magic_numbers); i++)
		if (memcmp(header, magic_numbers[i], strlen(magic_numbers[i])) == 0)
			return true;
	return false;
}

static int unpack(int fd, const char *dir, const struct tar_limits *limits, struct sw_error *err)
{
	struct img_unpack_result result;

	if (lseek(fd, 0, SEEK_SET) < 0)
		return sw_fail_sys(err, errno, "can't read the archive");
	return img_unpack_fd(fd, dir, TAR_MODE_NO_WHITEOUTS, limits, &result, err);
}

/* A compressed file may hold anything. Returns 1 if it begins with an entry of a tar archive. */
static int try_first_entry(struct img_store *store, int fd, struct sw_error *err)
{
	sw_autofree char *dir = NULL;
	struct sw_error problem;
	int rc = img_store_create_tmp_dir(store, &dir, err);

	if (rc != 0)
		return rc;
	rc = unpack(fd, dir, &(struct tar_limits){.max_entries = 1}, &problem);
	img_store_remove_tmp_dir(dir);
	return rc != SW_ECORRUPT || strstr(problem.msg, "not a readable tar") == NULL;
}

/* As in Docker, an entry for "." does not change the destination. */
static int unpack_in_place(const struct bld_copy_options *o, int fd, struct sw_error *err)
{
	sw_autofree char *dir = NULL;
	sw_autoclose int dir_fd = -1;
	struct stat st;
	int rc = bld_root_mkdir_p(o->to, o->dest, 0755, &o->owner, &dir_fd, err);

	if (rc != 0)
		return rc;
	if (fstat(dir_fd, &st) < 0)
		return sw_fail_sys(err, errno, "can't read %s", o->dest);
	rc = bld_host_path_of(dir_fd, &dir, err) ?: unpack(fd, dir, NULL, err);
	if (rc == 0 && (fchownat(dir_fd, ".", st.st_uid, st.st_gid, 0) < 0 ||
			fchmodat(dir_fd, ".", st.st_mode & 07777, 0) < 0))
		return sw_fail_sys(err, errno, "can't restore the mode of %s", o->dest);
	return rc;
}

/* The archive is unpacked elsewhere first, so that only its own files get the owner. */
static int unpack_with_owner(const struct bld_copy_options *o, int fd, struct sw_error *err)
{
	const struct bld_copy_options plain = {
		.to = o->to, .dest = o->dest, .owner = o->owner, .cancel = o->cancel};
	sw_autofree char *dir = NULL;
	int rc = img_store_create_tmp_dir(o->unpack_with, &dir, err);

	if (rc != 0)
		return rc;
	rc = unpack(fd, dir, NULL, err)
		     ?: bld_copy_dir(&plain, dir, &(struct bld_query){.pattern = ""}, err);
	img_store_remove_tmp_dir(dir);
	return rc;
}

int bld_copy_unpack(const struct bld_copy_options *o, int fd, struct sw_error *err)
{
	unsigned char header[HEADER_BYTES] = {0};
	int rc;

	if (pread(fd, header, sizeof header, 0) < 0)
		return sw_fail_sys(err, errno, "can't read the file");
	rc = is_compressed(header) ? try_first_entry(o->unpack_with, fd, err)
				   : is_tar_header(header);
	if (rc != 1)
		return rc;
	rc = o->owner.is_set ? unpack_with_owner(o, fd, err) : unpack_in_place(o, fd, err);
	return rc ?: 1;
}
