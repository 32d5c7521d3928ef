#include "proto/cluster.h"

#include "base/str.h"
#include "proto/msg.h"

enum { MIN_HEARTBEAT_MS = 500, MAX_HEARTBEAT_MS = 5 * 60 * 1000 };
static const uint64_t HOUR_MS = 3600ULL * 1000, MAX_CERT_EXPIRY_HOURS = 10 * 365 * 24;

void cluster_set_defaults(Pb__Cluster *c)
{
	c->task_history_limit = CLUSTER_DEFAULT_TASK_HISTORY;
	c->heartbeat_ms = CLUSTER_DEFAULT_HEARTBEAT_MS;
	c->node_cert_lifetime_ms = CLUSTER_DEFAULT_CERT_EXPIRY_HOURS * HOUR_MS;
	c->placement = PB__PLACEMENT_STRATEGY__PLACEMENT_SPREAD;
}

uint64_t cluster_heartbeat_ms(const Pb__Cluster *c)
{
	return c != NULL && c->heartbeat_ms != 0 ? c->heartbeat_ms : CLUSTER_DEFAULT_HEARTBEAT_MS;
}

int cluster_check(const Pb__Cluster *c, struct sw_error *err)
{
	if (c->task_history_limit < -1)
		return sw_fail(
			err, SW_EINVAL,
			"invalid task history limit %d: expected a number of tasks, or -1 for all",
			c->task_history_limit);
	if (c->heartbeat_ms < MIN_HEARTBEAT_MS || c->heartbeat_ms > MAX_HEARTBEAT_MS)
		return sw_fail(err, SW_EINVAL,
			       "invalid dispatcher heartbeat %llums: must be from 500ms to 5m",
			       (unsigned long long)c->heartbeat_ms);
	if (c->node_cert_lifetime_ms < HOUR_MS ||
	    c->node_cert_lifetime_ms > MAX_CERT_EXPIRY_HOURS * HOUR_MS)
		return sw_fail(err, SW_EINVAL,
			       "invalid certificate expiry %llums: must be from 1h to %lluh",
			       (unsigned long long)c->node_cert_lifetime_ms,
			       (unsigned long long)MAX_CERT_EXPIRY_HOURS);
	if (c->placement > PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK)
		return sw_fail(err, SW_EINVAL, "unknown placement strategy %d", c->placement);
	return 0;
}

size_t cluster_find_webhook(const Pb__Cluster *c, const char *url)
{
	size_t i = 0;

	while (i < c->n_webhooks && !sw_streq(c->webhooks[i]->url, url))
		i++;
	return i;
}

bool cluster_equal_ignoring_webhooks(const Pb__Cluster *a, const Pb__Cluster *b)
{
	Pb__Cluster copy_of_a;

	if (a == NULL || b == NULL)
		return false;
	copy_of_a = *a;
	copy_of_a.version = b->version;
	copy_of_a.updated_ms = b->updated_ms;
	copy_of_a.webhooks = b->webhooks;
	copy_of_a.n_webhooks = b->n_webhooks;
	return msg_equal(&copy_of_a.base, &b->base);
}
