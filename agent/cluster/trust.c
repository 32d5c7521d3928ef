#include "agent/cluster/trust.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/strmap.h"

/* Holds the latest roster, which is a list of the managers and the revoked certificates. */
struct trust {
	uint64_t roster_index;       /* Raft index of the roster */
	int64_t roster_time_ms;      /* when the roster was made, or 0 if none has arrived */
	struct ordered_map managers; /* the node IDs of the managers */
	struct sw_strmap revoked;    /* the common names of revoked certificates */
};

struct trust *trust_new(void)
{
	return sw_new(struct trust);
}

void trust_free(struct trust *t)
{
	ordered_map_fini(&t->managers);
	sw_strmap_fini(&t->revoked, NULL);
	free(t);
}

bool trust_set_roster(struct trust *t, const Pb__Roster *roster, struct rpc_server *server)
{
	if (roster->index < t->roster_index)
		return false;
	t->roster_index = roster->index;
	t->roster_time_ms = roster->time_ms;
	ordered_map_fini(&t->managers);
	t->managers = (struct ordered_map){0};
	sw_strmap_fini(&t->revoked, NULL);
	t->revoked = (struct sw_strmap){0};
	/* Both maps are used as sets: `t` is just an arbitrary non-NULL value. */
	for (size_t i = 0; i < roster->n_managers; i++)
		ordered_map_set(&t->managers, ordered_map_id_key(roster->managers[i]), t);
	for (size_t i = 0; i < roster->n_revoked; i++)
		sw_strmap_set(&t->revoked, roster->revoked[i], t);
	if (server != NULL)
		rpc_server_recheck_admission(server);
	return true;
}

static int check_not_revoked(const struct trust *t, const struct rpc_peer *peer,
			     struct sw_error *err)
{
	if (!sw_strmap_has(&t->revoked, peer->name))
		return 0;
	return sw_fail(err, SW_EAUTH,
		       "the certificate of %s was revoked: the node was removed from the cluster",
		       peer->name);
}

int trust_check_manager(const struct trust *t, const struct rpc_peer *manager, struct sw_error *err)
{
	if (check_not_revoked(t, manager, err) != 0)
		return err->code;
	/* A manager whose certificate is newer than the roster may not be listed yet. */
	if (t->roster_time_ms == 0 ||
	    ordered_map_has(&t->managers, ordered_map_id_key(manager->node_id)) ||
	    manager->issued_ms > t->roster_time_ms)
		return 0;
	return sw_fail(err, SW_EDENIED, "node %s is no longer a manager", manager->name);
}

int trust_admit_peer(const struct trust *t, struct rpc_peer *peer, struct sw_error *err)
{
	if (check_not_revoked(t, peer, err) != 0)
		return err->code;
	if (rpc_role_is_operator_or_viewer(peer->role))
		return sw_fail(err, SW_EDENIED,
			       "operators must call a manager, which forwards calls to nodes");
	if (peer->role == RPC_ROLE_MANAGER &&
	    !ordered_map_has(&t->managers, ordered_map_id_key(peer->node_id)))
		peer->role = RPC_ROLE_WORKER;
	return 0;
}
