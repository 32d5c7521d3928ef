#include "proto/container/protected_paths.h"

#include "base/str.h"

const char *const masked_paths[] = {
	"/proc/asound",     "/proc/acpi",        "/proc/interrupts",
	"/proc/kcore",      "/proc/keys",        "/proc/latency_stats",
	"/proc/timer_list", "/proc/timer_stats", "/proc/sched_debug",
	"/proc/scsi",       "/sys/firmware",     "/sys/devices/virtual/powercap",
};

const char *const read_only_paths[] = {
	"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger",
};

bool container_has_protected_paths(const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_security_opt; i++)
		if (sw_streq(c->security_opt[i], "systempaths=unconfined") ||
		    sw_streq(c->security_opt[i], "systempaths:unconfined"))
			return false;
	return !c->privileged;
}
