/* Computes a container's capabilities. */
#include "runtime/container/profile.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/prctl.h>

/* The capabilities, in numerical order (linux/capability.h). */
static const struct {
	const char *name;
	bool is_default; /* whether Docker's default set includes it */
} known_caps[] = {
	{"CHOWN", true},
	{"DAC_OVERRIDE", true},
	{"DAC_READ_SEARCH", false},
	{"FOWNER", true},
	{"FSETID", true},
	{"KILL", true},
	{"SETGID", true},
	{"SETUID", true},
	{"SETPCAP", true},
	{"LINUX_IMMUTABLE", false},
	{"NET_BIND_SERVICE", true},
	{"NET_BROADCAST", false},
	{"NET_ADMIN", false},
	{"NET_RAW", true},
	{"IPC_LOCK", false},
	{"IPC_OWNER", false},
	{"SYS_MODULE", false},
	{"SYS_RAWIO", false},
	{"SYS_CHROOT", true},
	{"SYS_PTRACE", false},
	{"SYS_PACCT", false},
	{"SYS_ADMIN", false},
	{"SYS_BOOT", false},
	{"SYS_NICE", false},
	{"SYS_RESOURCE", false},
	{"SYS_TIME", false},
	{"SYS_TTY_CONFIG", false},
	{"MKNOD", true},
	{"LEASE", false},
	{"AUDIT_WRITE", true},
	{"AUDIT_CONTROL", false},
	{"SETFCAP", true},
	{"MAC_OVERRIDE", false},
	{"MAC_ADMIN", false},
	{"SYSLOG", false},
	{"WAKE_ALARM", false},
	{"BLOCK_SUSPEND", false},
	{"AUDIT_READ", false},
	{"PERFMON", false},
	{"BPF", false},
	{"CHECKPOINT_RESTORE", false},
};

/* Enables or disables the named capabilities in `cap_set`, which is indexed like `known_caps`. */
static int update_cap_set(char *const *names, size_t n, bool enable, bool *cap_set,
			  struct sw_error *err)
{
	for (size_t i = 0; i < n; i++) {
		const char *name = strncasecmp(names[i], "CAP_", 4) == 0 ? names[i] + 4 : names[i];
		bool is_all = strcasecmp(name, "ALL") == 0, is_known = is_all;

		for (size_t c = 0; c < SW_COUNT(known_caps); c++) {
			if (!is_all && strcasecmp(name, known_caps[c].name) != 0)
				continue;
			cap_set[c] = enable;
			is_known = true;
		}
		if (!is_known)
			return sw_fail(err, SW_EINVAL, "unknown capability \"%s\"", names[i]);
	}
	return 0;
}

static bool includes_keyword_all(char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcasecmp(names[i], "ALL") == 0)
			return true;
	return false;
}

/* Fails if `cap_add` names a capability that root on this host does not have. */
static int check_host_has_caps(char *const *cap_add, size_t n_add, uint64_t host_caps,
			       struct sw_error *err)
{
	for (size_t i = 0; i < n_add; i++) {
		bool cap_set[SW_COUNT(known_caps)] = {false};
		int rc = update_cap_set(&cap_add[i], 1, true, cap_set, err);

		if (rc < 0)
			return rc;
		if (includes_keyword_all(&cap_add[i], 1))
			continue;
		for (size_t c = 0; c < SW_COUNT(known_caps); c++)
			if (cap_set[c] && (host_caps >> c & 1) == 0)
				return sw_fail(err, SW_EUNSUPP,
					       "capability %s is not available on this host",
					       cap_add[i]);
	}
	return 0;
}

uint64_t rt_host_caps(void)
{
	uint64_t mask = 0;

	for (size_t c = 0; c < SW_COUNT(known_caps); c++)
		if (prctl(PR_CAPBSET_READ, c, 0, 0, 0) == 1)
			mask |= (uint64_t)1 << c;
	return mask;
}

int rt_resolve_caps(char *const *cap_add, size_t n_add, char *const *cap_drop, size_t n_drop,
		    bool privileged, uint64_t host_caps, json_t **ret, struct sw_error *err)
{
	bool cap_set[SW_COUNT(known_caps)];
	json_t *list;
	int rc = check_host_has_caps(cap_add, n_add, host_caps, err);

	if (rc < 0)
		return rc;
	for (size_t c = 0; c < SW_COUNT(known_caps); c++)
		cap_set[c] = known_caps[c].is_default || privileged;
	/*
	 * As in Docker, a capability that is in both cap_add and cap_drop is granted. However, if
	 * cap_add contains "ALL", cap_drop can still remove individual capabilities.
	 */
	if (includes_keyword_all(cap_add, n_add) && !includes_keyword_all(cap_drop, n_drop)) {
		rc = update_cap_set(cap_add, n_add, true, cap_set, err);
		if (rc == 0)
			rc = update_cap_set(cap_drop, n_drop, false, cap_set, err);
	} else {
		rc = update_cap_set(cap_drop, n_drop, false, cap_set, err);
		if (rc == 0)
			rc = update_cap_set(cap_add, n_add, true, cap_set, err);
	}
	if (rc < 0)
		return rc;
	list = json_array();
	for (size_t c = 0; c < SW_COUNT(known_caps); c++) {
		char name[40];

		if (!cap_set[c] || (host_caps >> c & 1) == 0)
			continue;
		snprintf(name, sizeof name, "CAP_%s", known_caps[c].name);
		json_array_append_new(list, json_string(name));
	}
	*ret = list;
	return 0;
}
