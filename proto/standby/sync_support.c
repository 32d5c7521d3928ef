#include "proto/standby/sync_support.h"

int sync_support_check(const Pb__NodeDescription *d, uint64_t n_bytes, struct sw_error *err)
{
	const double gib = 1 << 30;

	if (d == NULL || d->sync == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "%s runs a release without synchronous standbys: upgrade it",
			       d != NULL ? d->hostname : "the node");
	if (*d->sync->error != 0 || *d->wireguard_error != 0)
		return sw_fail(err, SW_EPRECOND, "on %s, %.300s", d->hostname,
			       *d->sync->error != 0 ? d->sync->error : d->wireguard_error);
	if (d->sync->free_bytes < n_bytes)
		return sw_fail(
			err, SW_EPRECOND,
			"%s has room for %.2f of %.2f GiB: free some space, or lower the size",
			d->hostname, (double)d->sync->free_bytes / gib, (double)n_bytes / gib);
	return 0;
}
