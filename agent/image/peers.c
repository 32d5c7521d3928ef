/* Sets up image sharing between nodes. The other peers_*.c files do the work. */
#include "agent/image/peers_internal.h"

struct peers *peers_new(const struct peers_env *env)
{
	struct peers *p = sw_new(struct peers);

	p->env = *env;
	sw_list_init(&p->uploads);
	peers_fetch_init(p);
	peers_report_init(p);
	return p;
}

void peers_schedule_full_report(struct peers *p)
{
	p->full_report_sent = false;
	peers_schedule_report(p);
}

const struct img_peer_ops *peers_get_puller_ops(const struct peers *p)
{
	return &p->puller_ops;
}
