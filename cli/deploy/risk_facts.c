#include "cli/deploy/risk_facts.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/volume_usage.h"
#include "cli/image/registry_auth.h"
#include "proto/data/access.h"
#include "proto/data/project_mount.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/project.pb-c.h"

enum { CALLS_AT_ONCE = 16, IMAGES_PER_CALL = 200, GROUPS_MAX = 256 };

/** One call, and the run of answers in the terms that it fills in. */
struct inquiry {
	enum cli_method method;
	ProtobufCMessage *request, *reply;
	size_t first, n;
};

struct inquiries {
	struct inquiry *items;
	size_t n_items, capacity;
};

static void inquiries_fini(struct inquiries *list)
{
	for (size_t i = 0; i < list->n_items; i++) {
		msg_free(list->items[i].request);
		msg_free(list->items[i].reply);
	}
	free(list->items);
}

static void add_inquiry(struct inquiries *list, struct inquiry inquiry)
{
	sw_grow(list->items, list->capacity, list->n_items + 1);
	list->items[list->n_items++] = inquiry;
}

/* Returns the latest inquiry if it has this method, so that the next answer can join its run. */
static struct inquiry *latest_with(const struct inquiries *list, enum cli_method method)
{
	struct inquiry *latest = list->n_items > 0 ? &list->items[list->n_items - 1] : NULL;

	return latest != NULL && latest->method == method ? latest : NULL;
}

/* A call that fails leaves its reply NULL. Returns early if no manager answers. */
static void make_calls(struct client *client, struct inquiries *list)
{
	struct sw_error ignored;

	for (size_t first = 0; first < list->n_items; first += CALLS_AT_ONCE) {
		struct client_read reads[CALLS_AT_ONCE];
		size_t n = 0;

		for (; n < CALLS_AT_ONCE && first + n < list->n_items; n++) {
			struct inquiry *q = &list->items[first + n];

			reads[n] = (struct client_read){q->method, q->request, &q->reply,
							CLIENT_ANY_ERROR};
		}
		if (client_read_all(client, reads, n, &ignored) != 0)
			return;
	}
}

/* ---- images ---- */

static void ask_about_image(struct inquiries *list, const char *image, size_t index)
{
	struct inquiry *q = latest_with(list, METHOD_ImageResolve);

	if (q == NULL || q->n == IMAGES_PER_CALL) {
		add_inquiry(list, (struct inquiry){METHOD_ImageResolve,
						   msg_new(&pb__image_resolve_request__descriptor),
						   .first = index});
		q = &list->items[list->n_items - 1];
	}
	Pb__ImageResolveRequest *request = (Pb__ImageResolveRequest *)q->request;
	Pb__ImageToResolve *query = msg_new(&pb__image_to_resolve__descriptor);
	sw_autofree char *auth = registry_auth_for_image(image);

	msg_set_str(&query->name, image);
	msg_set_str(&query->auth, auth ?: "");
	query->wants_ports = true;
	msg_add(&request->images, &request->n_images, query);
	q->n++;
}

static void take_image_facts(const struct inquiry *q, Pb__RiskTerms *terms)
{
	const Pb__ImageResolveReply *reply = (const Pb__ImageResolveReply *)q->reply;

	for (size_t i = 0; reply->n_images == q->n && i < q->n; i++) {
		Pb__ImageFacts **answer = &terms->images[q->first + i];

		if (reply->images[i]->facts == NULL)
			continue;
		Pb__ImageFacts *found = take_ptr(&reply->images[i]->facts);

		msg_set_str(&found->image, (*answer)->image);
		msg_free(&(*answer)->base);
		*answer = found;
	}
}

/* ---- volumes ---- */

static void ask_about_volume(struct inquiries *list, const Pb__DataFacts *data, size_t index)
{
	struct inquiry *q = latest_with(list, METHOD_Volumes);

	if (q == NULL || ((const Pb__VolumesRequest *)q->request)->node_id != data->node_id) {
		add_inquiry(list, (struct inquiry){METHOD_Volumes,
						   msg_new(&pb__volumes_request__descriptor),
						   .first = index});
		q = &list->items[list->n_items - 1];
	}
	Pb__VolumesRequest *request = (Pb__VolumesRequest *)q->request;

	request->node_id = data->node_id;
	msg_add_str(&request->measure, &request->n_measure, data->name);
	q->n++;
}

static bool is_volume_unwritten(struct client *client, const Pb__NodeUsage *node, const char *name)
{
	const Pb__VolumeUsage *usage = volume_find_usage(node, name);

	if (usage == NULL) /* the managers hide some volumes from a limited operator */
		return !client_is_scoped(client);
	return usage->is_as_filled;
}

static void take_volume_facts(struct client *client, const struct inquiry *q, Pb__RiskTerms *terms)
{
	const Pb__UsageReply *reply = (const Pb__UsageReply *)q->reply;

	if (reply->n_nodes != 1 || *reply->nodes[0]->error != 0)
		return;
	for (size_t i = q->first; i < q->first + q->n; i++)
		terms->data[i]->is_unwritten =
			is_volume_unwritten(client, reply->nodes[0], terms->data[i]->name);
}

/* ---- directories ---- */

/*
 * A node's list of directories goes by marks, which lag behind the containers' writes. So the node is
 * asked to look now. It compares a directory with what was sent only if the project has dropped a
 * file, so the request names a project whose only path is one that no file has.
 */
static void ask_about_directory(struct inquiries *list, const Pb__DataFacts *data, size_t index)
{
	static const uint8_t no_path_hash[8];
	Pb__ProjectPutRequest *request = msg_new(&pb__project_put_request__descriptor);

	request->node_id = data->node_id;
	if (tie_is_host_path(data->name)) {
		msg_set_str(&request->probe_path, data->name);
	} else {
		request->source = msg_new(&pb__project_source_request__descriptor);
		request->source->action = PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK;
		msg_set_str(&request->source->source, data->name);
		request->source->paths = (ProtobufCBinaryData){
			sizeof no_path_hash, sw_memdup(no_path_hash, sizeof no_path_hash)};
	}
	add_inquiry(list, (struct inquiry){METHOD_ProjectPut, &request->base, NULL, index, 1});
}

static bool path_may_have_files(struct client *client, uint64_t node_id, char *path)
{
	Pb__ProjectPutRequest request = PB__PROJECT_PUT_REQUEST__INIT;
	sw_automsg Pb__ProjectPutReply *reply = NULL;
	struct sw_error ignored;

	request.node_id = node_id;
	request.probe_path = path;
	return client_call(client, METHOD_ProjectPut, &request.base, &reply, &ignored) != 0 ||
	       reply->path_has_files;
}

/* A node mounts its own path in place of a stack's directory that has no files. */
static bool own_path_may_have_files(struct client *client, const Pb__DataFacts *data)
{
	sw_autofree char *stack = project_mount_stack(&(Pb__Mount){.source = data->name});
	Pb__ProjectGetRequest request = PB__PROJECT_GET_REQUEST__INIT;
	sw_automsg Pb__ProjectGetReply *reply = NULL;
	struct sw_error ignored;

	if (client_is_scoped(client))
		return false; /* its projects get no paths of the nodes */
	request.stack = stack;
	if (client_call(client, METHOD_ProjectGet, &request.base, &reply, &ignored) != 0)
		return true;
	for (size_t i = 0; reply->project != NULL && i < reply->project->n_sources; i++) {
		const Pb__ProjectSource *source = reply->project->sources[i];
		sw_autofree char *place = project_source_path(stack, source->name);

		if (sw_streq(place, data->name) && *source->host_path != 0)
			return path_may_have_files(client, data->node_id, source->host_path);
	}
	return false;
}

static void take_directory_facts(struct client *client, const struct inquiry *q,
				 Pb__RiskTerms *terms)
{
	const Pb__ProjectPutReply *reply = (const Pb__ProjectPutReply *)q->reply;
	const Pb__ProjectSourceReply *copy = reply->source;
	Pb__DataFacts *data = terms->data[q->first];

	if (tie_is_host_path(data->name))
		data->is_unwritten = !reply->path_has_files;
	else if (copy != NULL && copy->has_files)
		data->is_unwritten = copy->n_leftover_files > 0 && !copy->is_written;
	else if (copy != NULL)
		data->is_unwritten = !own_path_may_have_files(client, data);
}

/* ---- owners ---- */

static bool is_about_access(const struct inquiry *q)
{
	return q->method == METHOD_Volumes &&
	       ((const Pb__VolumesRequest *)q->request)->n_access > 0;
}

static void ask_about_access(struct inquiries *list, const Pb__AccessFacts *question, size_t index)
{
	struct inquiry *q = latest_with(list, METHOD_Volumes);
	bool joins_run = q != NULL && is_about_access(q) && q->first + q->n == index &&
			 ((const Pb__VolumesRequest *)q->request)->node_id == question->node_id;

	if (!joins_run) {
		add_inquiry(list, (struct inquiry){METHOD_Volumes,
						   msg_new(&pb__volumes_request__descriptor),
						   .first = index});
		q = &list->items[list->n_items - 1];
	}
	Pb__VolumesRequest *request = (Pb__VolumesRequest *)q->request;

	request->node_id = question->node_id;
	msg_add(&request->access, &request->n_access, msg_clone(&question->base));
	q->n++;
}

/* The question stays as it was asked, since the leader finds its answer by that. */
static void take_user(Pb__ProgramUser *asked, Pb__ProgramUser *answer)
{
	if (asked == NULL || answer == NULL || answer->n_gids > GROUPS_MAX)
		return;
	asked->is_resolved = answer->is_resolved;
	asked->uid = answer->uid;
	if (access_example_is_plain(answer->resolved_user))
		msg_set_str(&asked->resolved_user, answer->resolved_user);
	asked->gids = take_ptr(&answer->gids);
	asked->n_gids = answer->n_gids;
	answer->n_gids = 0;
}

static void take_access_facts(const struct inquiry *q, Pb__RiskTerms *terms)
{
	const Pb__UsageReply *reply = (const Pb__UsageReply *)q->reply;

	for (size_t i = 0; reply->n_nodes == 1 && reply->nodes[0]->n_access == q->n && i < q->n;
	     i++) {
		Pb__AccessFacts *facts = terms->access[q->first + i],
				*answer = reply->nodes[0]->access[i];

		take_user(facts->before, answer->before);
		take_user(facts->after, answer->after);
		for (size_t k = 0; k < answer->n_files && k < ACCESS_KINDS_MAX; k++)
			if (access_example_is_plain(answer->files[k]->example))
				msg_add(&facts->files, &facts->n_files,
					msg_clone(&answer->files[k]->base));
	}
}

static void add_access_questions(struct client *client, bool is_read_only,
				 const Pb__RiskReport *report, Pb__RiskTerms *terms,
				 struct inquiries *list)
{
	for (size_t i = 0; i < report->n_wanted_access; i++) {
		const Pb__AccessFacts *question = report->wanted_access[i];
		bool is_host_path = tie_is_host_path(question->name);
		/* The managers would refuse, and record an attempt that the operator has not made. */
		bool is_forbidden = is_read_only ? is_host_path || *question->subpath != 0
						 : is_host_path && client_is_scoped(client);

		if (!is_forbidden && question->node_id != 0)
			ask_about_access(list, question, terms->n_access);
		msg_add(&terms->access, &terms->n_access, msg_clone(&question->base));
	}
	/* The first wish is always for an image, so this need not be a part of every deploy. */
	terms->answers_access |= report->n_wanted_images > 0;
}

/* ---- containers' own files ---- */

static bool is_about_loose_data(const struct inquiry *q)
{
	return q->method == METHOD_Volumes && ((const Pb__VolumesRequest *)q->request)->n_loose > 0;
}

static void add_loose_questions(const Pb__RiskReport *report, Pb__RiskTerms *terms,
				struct inquiries *list)
{
	for (size_t i = 0; i < report->n_wanted_loose; i++) {
		const Pb__LooseData *question = report->wanted_loose[i];
		Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);

		request->node_id = question->node_id;
		msg_add(&request->loose, &request->n_loose, msg_clone(&question->base));
		add_inquiry(list, (struct inquiry){METHOD_Volumes, &request->base, NULL,
						   terms->n_loose, 1});
		msg_add(&terms->loose, &terms->n_loose, msg_clone(&question->base));
	}
}

static void take_loose_facts(const struct inquiry *q, Pb__RiskTerms *terms)
{
	const Pb__UsageReply *reply = (const Pb__UsageReply *)q->reply;

	if (reply->n_nodes != 1 || reply->nodes[0]->n_loose != 1)
		return;
	const char *path = reply->nodes[0]->loose[0]->path;

	if (access_example_is_plain(path))
		msg_set_str(&terms->loose[q->first]->path, path);
}

/* ---- all wishes ---- */

/* Puts each node's volumes side by side, since they share a call. */
static int compare_data(const void *a, const void *b)
{
	const Pb__DataFacts *x = *(Pb__DataFacts *const *)a, *y = *(Pb__DataFacts *const *)b;

	if (x->node_id != y->node_id)
		return x->node_id < y->node_id ? -1 : 1;
	return strcmp(x->name, y->name);
}

static void ask_about_data(struct client *client, bool is_read_only, const Pb__DataFacts *data,
			   size_t index, struct inquiries *list)
{
	/* The managers would refuse, and record an attempt that the operator has not made. */
	bool is_forbidden =
		is_read_only || (tie_is_host_path(data->name) && client_is_scoped(client));

	if (data->node_id == 0)
		return;
	if (*data->name != '/')
		ask_about_volume(list, data, index);
	else if (!is_forbidden)
		ask_about_directory(list, data, index);
}

void risk_facts_answer(struct client *client, bool is_read_only, const Pb__RiskReport *report,
		       Pb__RiskTerms *terms)
{
	sw_auto(inquiries) struct inquiries list = {0};
	size_t first_data = terms->n_data;

	for (size_t i = 0; i < report->n_wanted_images; i++) {
		Pb__ImageFacts *unknown = msg_new(&pb__image_facts__descriptor);

		msg_set_str(&unknown->image, report->wanted_images[i]);
		ask_about_image(&list, unknown->image, terms->n_images);
		msg_add(&terms->images, &terms->n_images, unknown);
	}
	for (size_t i = 0; i < report->n_wanted_data; i++) {
		Pb__DataFacts *written = msg_clone_of(Pb__DataFacts, report->wanted_data[i]);

		written->is_unwritten = false;
		msg_add(&terms->data, &terms->n_data, written);
	}
	if (report->n_wanted_data > 0)
		qsort(terms->data + first_data, report->n_wanted_data, sizeof(Pb__DataFacts *),
		      compare_data);
	for (size_t i = first_data; i < terms->n_data; i++)
		ask_about_data(client, is_read_only, terms->data[i], i, &list);
	add_access_questions(client, is_read_only, report, terms, &list);
	add_loose_questions(report, terms, &list);
	make_calls(client, &list);
	for (size_t i = 0; i < list.n_items; i++) {
		const struct inquiry *q = &list.items[i];

		if (q->reply == NULL)
			continue;
		if (q->method == METHOD_ImageResolve)
			take_image_facts(q, terms);
		else if (is_about_access(q))
			take_access_facts(q, terms);
		else if (is_about_loose_data(q))
			take_loose_facts(q, terms);
		else if (q->method == METHOD_Volumes)
			take_volume_facts(client, q, terms);
		else
			take_directory_facts(client, q, terms);
	}
}
