#include "cli/deploy/carry_check.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/volume_usage.h"
#include "cli/output/human.h"
#include "cli/output/question.h"
#include "cli/project/project.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

/* What one node says about all the names of a plan. */
struct survey {
	Pb__UsageReply *reply;
	const Pb__NodeUsage *node; /* in `reply`; NULL if the node did not answer */
};

static void survey_fini(struct survey *s)
{
	msg_cleanup(&s->reply);
}

static int survey_node(struct client *client, const Pb__CarryList *carries, uint64_t node_id,
		       struct survey *ret, struct sw_error *err)
{
	sw_automsg Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);

	request->node_id = node_id;
	for (size_t i = 0; i < carries->n_items; i++) {
		const Pb__Carry *c = carries->items[i];

		if (c->from_node_id == node_id)
			msg_add_str(&request->measure, &request->n_measure, c->from);
		if (c->to_node_id == node_id)
			msg_add_str(&request->measure, &request->n_measure, c->to);
	}
	if (client_call(client, METHOD_Volumes, &request->base, &ret->reply, err) != 0)
		return sw_wrap(err, "can't measure the data to be copied");
	if (ret->reply->n_nodes == 1 && *ret->reply->nodes[0]->error == 0)
		ret->node = ret->reply->nodes[0];
	return 0;
}

/* Returns what a message begins with. */
static char *make_prefix(const struct carry_check *check)
{
	return check->cause != NULL ? sw_asprintf("%s: ", check->cause) : sw_strdup("");
}

/* ---- room ---- */

int carry_check_path(const char *path, const Pb__PathFacts *facts, struct sw_error *err)
{
	if (*facts->mounted_below == 0)
		return 0;
	return sw_fail(
		err, SW_EPRECOND,
		"%.150s is mounted below %.150s, and a copy would lack its files. Mount it "
		"elsewhere on the host, and give it a line of its own in the service's volumes",
		facts->mounted_below, path);
}

struct size {
	uint64_t n_bytes;
	bool is_partial; /* there may be more */
};

/* Adds the size of the original, or of as much as could be measured. */
static int add_size(struct client *client, const Pb__NodeUsage *node, const Pb__Carry *c,
		    struct size *size, struct sw_error *err)
{
	const Pb__VolumeUsage *usage = volume_find_usage(node, c->from);
	/* A node mounts its own path in place of a stack's directory that has no files. */
	const char *path = tie_is_host_path(c->from) ? c->from : c->own_path;
	bool is_own_data = usage != NULL && (usage->written_ms != 0 || *path == 0);
	struct sw_error ignored;

	if (is_own_data) {
		size->n_bytes += usage->n_bytes;
		size->is_partial |= usage->is_partly_measured;
		return 0;
	}
	if (*path == 0)
		return 0; /* the node has nothing under the name */
	sw_automsg Pb__PathFacts *facts =
		project_examine_path(client, node->node_id, path, &ignored);

	if (facts == NULL) {
		size->is_partial |= tie_is_host_path(c->from);
		return 0;
	}
	size->n_bytes += facts->n_bytes;
	size->is_partial |= facts->is_partly_measured;
	return carry_check_path(path, facts, err);
}

/* The copies are added up, because they are made at the same time, and usually on one disk. */
static int check_room(const struct carry_check *check, const Pb__CarryList *carries,
		      const Pb__NodeUsage *node, struct sw_error *err)
{
	sw_autofree char *prefix = make_prefix(check);
	const struct reporter *out = check->out;
	struct size needed = {0};
	uint64_t room = UINT64_MAX;
	char needed_text[32], room_text[32];

	for (size_t i = 0; i < carries->n_items; i++) {
		const Pb__Carry *c = carries->items[i];

		if (c->from_node_id != node->node_id)
			continue;
		if (add_size(check->client, node, c, &needed, err) != 0)
			return err->code;
		if (node->room == NULL)
			continue;
		uint64_t there =
			*c->to == '/' ? node->room->for_directories : node->room->for_volumes;

		room = there < room ? there : room;
	}
	human_size(needed.n_bytes, needed_text);
	if (node->room == NULL) {
		reporter_warn(out, "%scheck that %s has room for %s. It can't say so itself",
			      prefix, node->node, needed_text);
		return 0;
	}
	human_size(room, room_text);
	if (needed.n_bytes > room)
		return sw_fail(err, SW_EFULL,
			       "%sthe files to copy take %s%s, and %s has room for %s. "
			       "Nothing was changed: free some space there, and %s again",
			       prefix, needed.is_partial ? "more than " : "", needed_text,
			       node->node, room_text, check->cause != NULL ? "deploy" : "try");
	if (needed.is_partial)
		reporter_warn(out,
			      "%snot all files could be measured, so they may not fit. They take "
			      "more than %s, and %s has room for %s",
			      prefix, needed_text, node->node, room_text);
	return 0;
}

/* ---- what is replaced ---- */

/* Returns true if it has warned. */
static bool warn_of_replaced_files(const struct reporter *out, const Pb__CarryList *carries,
				   const Pb__NodeUsage *node)
{
	bool has_warned = false;

	for (size_t i = 0; i < carries->n_items; i++) {
		const Pb__Carry *c = carries->items[i];
		const Pb__VolumeUsage *usage = volume_find_usage(node, c->to);
		char size[32];

		if (c->to_node_id != node->node_id || usage == NULL)
			continue;
		if (usage->written_ms == 0 || usage->is_as_filled)
			continue;
		sw_autofree char *from = member_display_name(c->from),
				 *to = member_display_name(c->to);

		reporter_warn(
			out,
			"%s already has %s of files, last written %s ago. The copy of %s takes "
			"their place, and they become kept data (swarmctl volume ls)",
			to, human_size(usage->n_bytes, size),
			age_text(sw_wall_ms() - usage->written_ms).text, from);
		has_warned = true;
	}
	return has_warned;
}

/* ---- the whole check ---- */

static uint64_t nth_node(const Pb__CarryList *carries, size_t i)
{
	const Pb__Carry *c = carries->items[i / 2];

	return i % 2 == 0 ? c->from_node_id : c->to_node_id;
}

static bool is_first_mention(const Pb__CarryList *carries, size_t index)
{
	for (size_t i = 0; i < index; i++)
		if (nth_node(carries, i) == nth_node(carries, index))
			return false;
	return true;
}

static bool has_original(const Pb__CarryList *carries, uint64_t node_id)
{
	for (size_t i = 0; i < carries->n_items; i++)
		if (carries->items[i]->from_node_id == node_id)
			return true;
	return false;
}

static int check_node(const struct carry_check *check, const Pb__CarryList *carries,
		      uint64_t node_id, bool *replaces_files, struct sw_error *err)
{
	sw_auto(survey) struct survey survey = {0};
	sw_autofree char *prefix = make_prefix(check);
	bool makes_copies = has_original(carries, node_id);

	if (survey_node(check->client, carries, node_id, &survey, err) != 0)
		return err->code;
	if (survey.node == NULL && makes_copies)
		return sw_fail(err, SW_EUNAVAIL,
			       "%sthe node with the files did not say whether it has "
			       "room for a copy. Nothing was changed (swarmctl status)",
			       prefix);
	if (survey.node == NULL)
		return 0; /* a node that is away keeps what it has when it returns */
	if (makes_copies && check_room(check, carries, survey.node, err) != 0)
		return err->code;
	*replaces_files |= warn_of_replaced_files(check->out, carries, survey.node);
	return 0;
}

int carry_check_list(const struct carry_check *check, const Pb__CarryList *carries,
		     struct sw_error *err)
{
	bool replaces_files = false;

	for (size_t i = 0; i < 2 * carries->n_items; i++) {
		uint64_t node_id = nth_node(carries, i);

		if (node_id != 0 && is_first_mention(carries, i) &&
		    check_node(check, carries, node_id, &replaces_files, err) != 0)
			return err->code;
	}
	if (!replaces_files || !check->may_ask)
		return 0;
	return question_confirm(check->out, &(struct question){"Copy the files anyway?"},
				"nothing was changed", err);
}

int carry_check_plan(const struct carry_check *check, const Pb__StackApplyReply *plan,
		     struct sw_error *err)
{
	return plan->carries != NULL ? carry_check_list(check, plan->carries, err) : 0;
}
