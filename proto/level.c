/* A level is a version of the cluster's data format, numbered like a release (see level.h). */
#include "proto/level.h"

#include "base/str.h"
#include "proto/msg.h"

#include <stdio.h>

#ifdef SW_NEXT_RELEASE /* simulates the next release, for tests/integration/upgrade.sh */
const char program_version[] = "0.2.0";
const uint32_t highest_supported_level = LEVEL(0, 2), lowest_supported_level = LEVEL(0, 1);
#else
const char program_version[] = SW_VERSION;
const uint32_t highest_supported_level = LEVEL(0, 1), lowest_supported_level = LEVEL(0, 1);
#endif

/*
 * Add a row for each new kind of object, and for each new field that an older manager could not
 * safely ignore. Fields of NodeDescription need no row, because the leader stores each description
 * exactly as the node sent it.
 */
const struct level_requirement level_requirements[] = {
#ifdef SW_NEXT_RELEASE
	{LEVEL(0, 2), &pb__cluster__descriptor, "placement"},
#endif
	{0},
};

struct level_text level_text(uint32_t level)
{
	struct level_text t;

	snprintf(t.text, sizeof t.text, "%u.%u", level >> 16, level & 0xffff);
	return t;
}

static uint32_t level_or_default(uint32_t level)
{
	return level != 0 ? level : LEVEL_FIRST;
}

uint32_t level_of_cluster(const Pb__Cluster *cluster)
{
	return cluster != NULL ? level_or_default(cluster->level) : highest_supported_level;
}

uint32_t level_of_node(const Pb__Node *n)
{
	uint32_t agent_level =
		n->description != NULL ? level_or_default(n->description->level) : UINT32_MAX;
	uint32_t manager_level = n->raft_id != 0 ? level_or_default(n->manager_level) : UINT32_MAX;
	uint32_t lower_level = manager_level < agent_level ? manager_level : agent_level;

	return lower_level != UINT32_MAX ? lower_level : 0;
}

int level_check_program_not_too_old(uint32_t program_highest_level, const Pb__Cluster *cluster,
				    struct sw_error *err)
{
	uint32_t needed_level = level_of_cluster(cluster);

	if (cluster == NULL || level_or_default(program_highest_level) >= needed_level)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "this cluster needs release %s or later on all nodes: upgrade this node",
		       level_text(needed_level).text);
}

int level_check_cluster_not_too_old(uint32_t program_lowest_level, const Pb__Cluster *cluster,
				    struct sw_error *err)
{
	uint32_t level = level_of_cluster(cluster);

	if (cluster == NULL || level >= program_lowest_level)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "this release can't lead a cluster at level %s: "
		       "install release %s on all nodes first, "
		       "then run \"swarmctl update --data-format-upgrade now\"",
		       level_text(level).text, level_text(program_lowest_level).text);
}

/* ---- searching a message for fields that need a higher level ---- */

struct requirement_search {
	const struct level_requirement *table, *found;
	uint32_t level;
};

static enum msg_visit_result search_on_field(void *arg, const ProtobufCMessage *m,
					     const char *field)
{
	struct requirement_search *s = arg;

	if (m->descriptor == &pb__node_description__descriptor)
		return MSG_SKIP;
	for (const struct level_requirement *row = s->table;
	     row->min_level != 0 && s->found == NULL; row++)
		if (row->min_level > s->level && row->message == m->descriptor &&
		    (field == NULL ? row->field == NULL
				   : row->field != NULL && sw_streq(row->field, field)))
			s->found = row;
	return s->found != NULL ? MSG_FOUND : MSG_CONTINUE;
}

const struct level_requirement *level_find_unsupported(const struct level_requirement *table,
						       uint32_t level, const ProtobufCMessage *m)
{
	struct requirement_search s = {.table = table, .level = level};

	(void)msg_find(m, search_on_field, &s);
	return s.found;
}
