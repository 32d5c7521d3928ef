/*
 * Confines swarm-tar with chroot, reduced capabilities and a seccomp filter. An attacker who takes
 * over this process through a malicious archive can only read and write files inside one directory.
 *
 * Two of the capabilities that the process needs could allow an escape. CAP_SYS_ADMIN is needed to
 * mark a directory as opaque for overlayfs; to prevent its abuse, the filter blocks the system
 * calls for mounting, entering namespaces and tracing. CAP_MKNOD could be used to create a device
 * node for the host's disk, so image layers are unpacked on a "nodev" mount.
 */
#include "runtime/tar/tar.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/mount.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CAP(name)  (1ull << CAP_##name)
#define WRITE_CAPS (CAP(CHOWN) | CAP(DAC_OVERRIDE) | CAP(FOWNER) | CAP(FSETID) | CAP(MKNOD))

static const uint64_t job_caps[] = {
	[TAR_JOB_UNPACK] = WRITE_CAPS | CAP(SETFCAP) | CAP(SYS_ADMIN),
	[TAR_JOB_COPY_IN] = WRITE_CAPS,
	[TAR_JOB_COPY_OUT] = CAP(DAC_READ_SEARCH),
	/* Without CAP_SYS_ADMIN, the attributes "trusted.*" are hidden. */
	[TAR_JOB_READ_MIRROR] = CAP(DAC_READ_SEARCH) | CAP(SYS_ADMIN),
	[TAR_JOB_WRITE_MIRROR] = WRITE_CAPS | CAP(SETFCAP) | CAP(SYS_ADMIN),
};

/* libseccomp ignores system calls that the architecture does not have. */
static const int allowed_syscalls[] = {
	/* operations on file descriptors */
	SCMP_SYS(read),
	SCMP_SYS(write),
	SCMP_SYS(readv),
	SCMP_SYS(writev),
	SCMP_SYS(pread64),
	SCMP_SYS(pwrite64),
	SCMP_SYS(lseek),
	SCMP_SYS(close),
	SCMP_SYS(fstat),
	SCMP_SYS(fstatfs),
	SCMP_SYS(ftruncate),
	SCMP_SYS(fadvise64),
	SCMP_SYS(sync_file_range),
	SCMP_SYS(fcntl),
	SCMP_SYS(dup),
	SCMP_SYS(getdents64),
	SCMP_SYS(fchdir),
	SCMP_SYS(fchmod),
	SCMP_SYS(fchown),
	SCMP_SYS(sendto),
	SCMP_SYS(recvfrom),
	SCMP_SYS(poll),
	SCMP_SYS(ppoll),
	/* operations on paths */
	SCMP_SYS(open),
	SCMP_SYS(openat),
	SCMP_SYS(stat),
	SCMP_SYS(lstat),
	SCMP_SYS(newfstatat),
	SCMP_SYS(statx),
	SCMP_SYS(statfs),
	SCMP_SYS(access),
	SCMP_SYS(faccessat),
	SCMP_SYS(chdir),
	SCMP_SYS(getcwd),
	SCMP_SYS(mkdir),
	SCMP_SYS(mkdirat),
	SCMP_SYS(mknod),
	SCMP_SYS(mknodat),
	SCMP_SYS(link),
	SCMP_SYS(linkat),
	SCMP_SYS(symlink),
	SCMP_SYS(symlinkat),
	SCMP_SYS(readlink),
	SCMP_SYS(readlinkat),
	SCMP_SYS(unlink),
	SCMP_SYS(unlinkat),
	SCMP_SYS(rmdir),
	SCMP_SYS(rename),
	SCMP_SYS(renameat),
	SCMP_SYS(renameat2),
	/* file metadata */
	SCMP_SYS(umask),
	SCMP_SYS(chmod),
	SCMP_SYS(fchmodat),
	SCMP_SYS(chown),
	SCMP_SYS(lchown),
	SCMP_SYS(fchownat),
	SCMP_SYS(utimes),
	SCMP_SYS(futimesat),
	SCMP_SYS(utimensat),
	SCMP_SYS(getxattr),
	SCMP_SYS(lgetxattr),
	SCMP_SYS(fgetxattr),
	SCMP_SYS(listxattr),
	SCMP_SYS(llistxattr),
	SCMP_SYS(flistxattr),
	SCMP_SYS(setxattr),
	SCMP_SYS(lsetxattr),
	SCMP_SYS(fsetxattr),
	/* needed by the C library */
	SCMP_SYS(brk),
	SCMP_SYS(munmap),
	SCMP_SYS(mremap),
	SCMP_SYS(madvise),
	SCMP_SYS(futex),
	SCMP_SYS(getpid),
	SCMP_SYS(gettid),
	SCMP_SYS(getuid),
	SCMP_SYS(geteuid),
	SCMP_SYS(getgid),
	SCMP_SYS(getegid),
	SCMP_SYS(clock_gettime),
	SCMP_SYS(gettimeofday),
	SCMP_SYS(time),
	SCMP_SYS(getrandom),
	SCMP_SYS(rt_sigaction),
	SCMP_SYS(rt_sigprocmask),
	SCMP_SYS(rt_sigreturn),
	SCMP_SYS(sigaltstack),
	SCMP_SYS(restart_syscall),
	SCMP_SYS(sched_yield),
	SCMP_SYS(tgkill),
	SCMP_SYS(exit),
	SCMP_SYS(exit_group),
};

static const int mirror_syscalls[] = {
	SCMP_SYS(fsync),   SCMP_SYS(syncfs),          SCMP_SYS(fallocate),
	SCMP_SYS(openat2), SCMP_SYS(fremovexattr),    SCMP_SYS(lremovexattr),
	SCMP_SYS(rseq),    SCMP_SYS(set_robust_list), /* the C library makes these in each new thread */
};

/* A scan reads large files on several threads. They have its confinement, and it starts no process. */
static int allow_threads(scmp_filter_ctx filter)
{
	const unsigned flags_argument = seccomp_arch_native() == SCMP_ARCH_S390X ? 1 : 0;

	return seccomp_rule_add(
		filter, SCMP_ACT_ALLOW, SCMP_SYS(clone), 1,
		SCMP_CMP(flags_argument, SCMP_CMP_MASKED_EQ, CLONE_THREAD, CLONE_THREAD));
}

static int allow_mirror_syscalls(scmp_filter_ctx filter)
{
	int rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(ioctl), 1,
				  SCMP_A1(SCMP_CMP_EQ, FICLONERANGE));

	for (size_t i = 0; rc == 0 && i < SW_COUNT(mirror_syscalls); i++)
		rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, mirror_syscalls[i], 0);
	return rc;
}

/*
 * Allows mmap and mprotect, but not for executable memory. This keeps the process from loading a
 * library from the untrusted directory.
 */
static int allow_non_executable_memory(scmp_filter_ctx filter)
{
	const struct scmp_arg_cmp not_executable = SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0);
	int rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 1, not_executable);

	return rc != 0 ? rc
		       : seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mprotect), 1,
					  not_executable);
}

/*
 * A blocked system call fails with ENOSYS, as it would on an older kernel, so that the C library
 * falls back to an older system call.
 */
static int install_seccomp_filter(enum tar_job job, struct sw_error *err)
{
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
	int rc = filter != NULL ? allow_non_executable_memory(filter) : -ENOMEM;

	for (size_t i = 0; rc == 0 && i < SW_COUNT(allowed_syscalls); i++)
		rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, allowed_syscalls[i], 0);
	if (rc == 0 && (job == TAR_JOB_READ_MIRROR || job == TAR_JOB_WRITE_MIRROR))
		rc = allow_mirror_syscalls(filter);
	if (rc == 0 && job == TAR_JOB_READ_MIRROR)
		rc = allow_threads(filter);
	if (rc == 0)
		rc = seccomp_load(filter);
	seccomp_release(filter);
	return rc != 0 ? sw_fail_sys(err, -rc, "can't install the seccomp filter") : 0;
}

static int restrict_capabilities(uint64_t caps_to_keep, struct sw_error *err)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[2] = {{0}};

	for (int i = 0; i < 2; i++)
		data[i].effective = data[i].permitted = (uint32_t)(caps_to_keep >> 32 * i);
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || syscall(SYS_capset, &header, data) != 0)
		return sw_fail_sys(err, errno, "can't drop capabilities");
	return 0;
}

/*
 * Creates a bind mount of the directory, and returns the mount's descriptor. Devices can't be
 * opened on this mount. The directory must be in our own mount namespace, so it can't be a
 * container's root.
 */
static int clone_mount_nodev(int root_fd, bool read_only, struct sw_error *err)
{
	const struct mount_attr attr = {.attr_set = MOUNT_ATTR_NODEV | MOUNT_ATTR_NOSUID |
						    MOUNT_ATTR_NOEXEC |
						    (read_only ? MOUNT_ATTR_RDONLY : 0)};
	int fd = (int)syscall(SYS_open_tree, root_fd, "",
			      AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);

	if (fd < 0 || syscall(SYS_mount_setattr, fd, "", AT_EMPTY_PATH, &attr, sizeof attr) != 0)
		return sw_fail_sys(err, errno, "can't mount the directory with nodev");
	return fd;
}

void tar_drop_oom_protection(void)
{
	sw_autoclose int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	(void)!write(fd, "500", 3);
}

int tar_confine(enum tar_job job, struct sw_error *err)
{
	/* This descriptor is never closed, because closing it would remove the cloned mount. */
	int root_fd = job == TAR_JOB_COPY_IN || job == TAR_JOB_COPY_OUT
			      ? TAR_ROOT_FD
			      : clone_mount_nodev(TAR_ROOT_FD, job == TAR_JOB_READ_MIRROR, err);
	int rc;

	if (root_fd < 0)
		return root_fd;
	if (fchdir(root_fd) != 0 || chroot(".") != 0 || chdir("/") != 0)
		return sw_fail_sys(err, errno, "can't chroot to the directory");
	rc = restrict_capabilities(job_caps[job], err);
	return rc != 0 ? rc : install_seccomp_filter(job, err);
}
