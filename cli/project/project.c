#include "cli/project/internal.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/output/human.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/pin.h"
#include "proto/project_mount.h"

#include <stdio.h>

static void sending_fini(struct sending *s)
{
	sources_free(s);
	object_list_fini(&s->services);
	object_list_fini(&s->copies);
	msg_free((ProtobufCMessage *)s->cluster);
	msg_free((ProtobufCMessage *)s->here);
	msg_free((ProtobufCMessage *)s->identity);
	msg_free((ProtobufCMessage *)s->record);
}

void project_free(struct sending *s)
{
	if (s != NULL)
		sending_fini(s);
	free(s);
}

/* A container on a node has the node's boot ID too, but other files. */
static void find_local_node(struct sending *s)
{
	sw_autofree char *id = scan_identify(s->stack->project_dir);

	for (size_t i = 0; *id != 0 && s->local_node_id == 0 && i < s->cluster->n_local_nodes;
	     i++) {
		sw_automsg Pb__ProjectPutReply *found =
			probe_node_path(s, s->cluster->local_nodes[i]->id, s->stack->project_dir);

		if (found == NULL || sw_streq(found->path_id, id))
			s->local_node_id = s->cluster->local_nodes[i]->id;
	}
}

static Pb__ProjectGetRequest *make_get_request(const struct compose_result *stack)
{
	Pb__ProjectGetRequest *request = msg_new(&pb__project_get_request__descriptor);
	sw_autofree char *boot_id = NULL;

	msg_set_str(&request->stack, stack->name);
	if (stack->project_paths != NULL &&
	    sw_read_file("/proc/sys/kernel/random/boot_id", 64, &boot_id, NULL, NULL) == 0) {
		*sw_strchr_or_end(boot_id, '\n') = 0;
		msg_set_str(&request->boot_id, boot_id);
	}
	return request;
}

void project_read_ahead(struct client *c, const struct compose_result *stack)
{
	sw_automsg Pb__ProjectGetRequest *request = make_get_request(stack);

	if (stack->project_paths != NULL || stack->outline != NULL)
		client_call_ahead(c, METHOD_ProjectGet, &request->base);
	if (stack->project_paths != NULL)
		client_list_ahead(c, PB__KIND__KIND_STACK, stack->name, 0);
}

static int ask_cluster(struct sending *s, struct sw_error *err)
{
	sw_automsg Pb__ProjectGetRequest *request = make_get_request(s->stack);
	int rc = cli_get_client(s->cli, &s->client, err)
			 ?: client_call(s->client, METHOD_ProjectGet, &request->base, &s->cluster,
					err);

	if (rc != SW_EUNSUPP)
		return rc;
	s->cluster = msg_new(&pb__project_get_reply__descriptor);
	return 0;
}

int sending_fetch_services(struct sending *s, struct sw_error *err)
{
	sw_automsg Pb__Stack *stack = NULL;
	int rc;

	if (s->has_services)
		return 0;
	s->has_services = true;
	rc = client_get(s->client, PB__KIND__KIND_STACK, s->stack->name, &stack, err);
	if (rc != 0 || !sw_streq(stack->name, s->stack->name)) /* a prefix of an ID matches too */
		return rc == SW_ENOTFOUND ? 0 : rc;
	s->stack_id = stack->id;
	s->deployed_ms = stack->updated_ms;
	return cli_fetch_filtered(s->cli, PB__KIND__KIND_SERVICE, stack->id, 0, 0, &s->services,
				  err);
}

int sending_fetch_copies(struct sending *s, struct sw_error *err)
{
	if (s->has_copies)
		return 0;
	s->has_copies = true;
	return cli_fetch_all(s->cli, PB__KIND__KIND_VOLUME_COPY, &s->copies, err);
}

static void warn_about_old_format(const struct sending *s)
{
	for (size_t i = 0; i < s->n_sources; i++)
		if (s->sources[i].type != SOURCE_MISSING)
			cli_warn("%s is not sent, so each node mounts its own %s. Sending files "
				 "needs format version 0.2 "
				 "(swarmctl update --data-format-upgrade now)",
				 s->sources[i].shown_name, s->sources[i].path);
}

static void rewrite_mount(const struct sending *s, const struct source *source, Pb__Mount *m)
{
	const Pb__ProjectMount *deployed =
		source->deployed != NULL ? source->deployed->project : NULL;
	/* The same files from a colleague's directory are no change. */
	bool is_same = deployed != NULL && s->local_node_id == 0 && !source->is_reset &&
		       sw_streq(deployed->tree, source->pack.tree);

	if (source->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST) {
		mount_set_host_path(m, source->host_path);
		return;
	}
	m->project = msg_new(&pb__project_mount__descriptor);
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME) {
		msg_set_str(&m->project->volume, m->source);
		mount_set_host_path(m, source->place);
		m->type = PB__MOUNT_TYPE__MOUNT_BIND;
	}
	msg_set_str(&m->source, source->place);
	m->create_host_path = true;
	msg_set_str(&m->project->tree, source->pack.tree);
	msg_set_str(&m->project->host_path, is_same ? deployed->host_path : source->host_path);
	/* Dropping the ID of a past reset would replace the tasks for nothing. */
	m->project->reset_id =
		source->reset_id == 0 && deployed != NULL ? deployed->reset_id : source->reset_id;
	m->project->is_file = source->type == SOURCE_FILE;
	m->project->shared =
		*m->project->volume != 0 || *source->pack.tree == 0 || source_is_shared(s, source);
}

static void rewrite_policies(const Pb__StackSpec *spec, const char *from, const char *to)
{
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (sw_streq(spec->volume_policies[i]->source, from))
			msg_set_str(&spec->volume_policies[i]->source, to);
}

static void rewrite_mounts(const struct sending *s, Pb__ServiceSpec *service)
{
	const Pb__ContainerSpec *c = service->task->container;
	bool may_pin = service->mode != PB__SERVICE_MODE__GLOBAL &&
		       service->mode != PB__SERVICE_MODE__GLOBAL_JOB &&
		       service->task->n_anchors == 0;

	for (size_t i = 0; i < c->n_mounts; i++)
		for (size_t k = 0; k < s->n_sources; k++)
			if (source_is_mounted_by(&s->sources[k], c->mounts[i])) {
				sw_autofree char *before = sw_strdup(c->mounts[i]->source);

				rewrite_mount(s, &s->sources[k], c->mounts[i]);
				rewrite_policies(s->stack->spec, before, c->mounts[i]->source);
				if (may_pin && s->sources[k].readers_node_id != 0)
					service_spec_pin(service, s->sources[k].readers_node_id);
				break;
			}
}

static Pb__Project *make_record(const struct sending *s)
{
	Pb__Project key_only = PB__PROJECT__INIT, *project;

	key_only.key = s->cluster->project->key;
	key_only.identity = s->identity;
	project = msg_clone(&key_only.base);
	for (size_t i = 0; i < s->n_sources; i++) {
		Pb__ProjectSource record = PB__PROJECT_SOURCE__INIT;

		record.name = s->sources[i].name;
		record.kind = s->sources[i].kind;
		record.host_path = s->sources[i].host_path;
		record.node_id = s->sources[i].node_id;
		if (s->sources[i].needs_record)
			msg_add(&project->sources, &project->n_sources, msg_clone(&record.base));
	}
	return project;
}

/* The managers keep the project's key from a viewer, who therefore can't compute a tree. */
static bool is_viewer(const struct sending *s)
{
	return s->cluster->project != NULL && s->cluster->project->key.len == 0;
}

static void assume_unchanged_content(struct sending *s)
{
	for (struct source *source = s->sources; source < s->sources + s->n_sources; source++) {
		const Pb__ProjectMount *deployed =
			source->deployed != NULL ? source->deployed->project : NULL;

		if (!source_has_content(source))
			continue;
		if (deployed == NULL || *deployed->tree == 0) {
			memset(source->pack.tree, '0', sizeof source->pack.tree - 1);
			continue;
		}
		snprintf(source->pack.tree, sizeof source->pack.tree, "%s", deployed->tree);
		cli_warn("the context is read-only, so the plan leaves out changes to %s",
			 source->shown_name);
	}
}

static int send_sources(struct sending *s, struct sw_error *err)
{
	char size[32];
	int rc = sources_decide(s, err);

	if (rc == 0 && is_viewer(s))
		assume_unchanged_content(s);
	else if (rc == 0)
		rc = sources_read(s, err);
	for (size_t i = 0; rc == 0 && !s->dry_run && i < s->n_sources; i++) {
		s->n_bytes_sent = 0;
		rc = source_has_content(&s->sources[i]) ? source_upload(s, &s->sources[i], err) : 0;
		if (rc == 0 && s->n_bytes_sent > 0 && !cli_flag_is_on(s->cli, "quiet"))
			fprintf(progress_stream(), "Sent %s (%s)\n", s->sources[i].shown_name,
				human_size(s->n_bytes_sent, size));
	}
	for (size_t i = 0; rc == 0 && i < s->stack->spec->n_services; i++)
		rewrite_mounts(s, s->stack->spec->services[i]);
	return rc;
}

int project_send(struct cli *cli, const struct compose_result *stack, bool dry_run,
		 struct sending **ret, struct sw_error *err)
{
	struct sending *s = *ret = sw_new(struct sending);
	int rc;

	*s = (struct sending){cli, .stack = stack, .dry_run = dry_run};
	if (strchr("./", *stack->name) != NULL || strchr(stack->name, '/') != NULL)
		return 0; /* the manager will refuse such a name */
	if (stack->project_paths == NULL && stack->outline == NULL)
		return sources_choose_resets(s, err);
	rc = ask_cluster(s, err) ?: claim_stack(s, err);
	if (rc == 0 && is_viewer(s) && !dry_run)
		return sw_fail(err, SW_EDENIED,
			       "the context is read-only: it can plan a change, but not make it");
	if (rc == 0 && stack->project_paths != NULL)
		rc = sending_fetch_services(s, err);
	if (rc != 0)
		return rc;
	find_local_node(s);
	sources_find(s);
	if ((rc = sources_choose_resets(s, err)) != 0)
		return rc;
	if (s->cluster->project == NULL) {
		warn_about_old_format(s);
		return 0;
	}
	rc = send_sources(s, err);
	if (rc == 0 && !is_viewer(s) && (s->n_sources > 0 || s->identity != NULL))
		s->record = make_record(s);
	return rc;
}

static void warn_if_changed(const struct sending *s, const Pb__ServiceSpec *now,
			    const Pb__ServiceSpec *deployed)
{
	const Pb__ContainerSpec *c = now->task->container, *old = deployed->task->container;

	for (size_t i = 0; i < c->n_mounts; i++)
		for (size_t k = 0; c->mounts[i]->project != NULL && k < old->n_mounts; k++) {
			const Pb__Mount *m = c->mounts[i], *was = old->mounts[k];
			const char *key = now->name + strlen(s->stack->name) + 1;

			if (was->project != NULL && sw_streq(was->target, m->target) &&
			    !sw_streq(was->project->tree, m->project->tree))
				cli_warn("what %s mounts at %s has changed here, but it still has "
					 "the old files: to "
					 "send the new ones, run \"swarmctl compose up -d %s\"",
					 key, m->target, key);
		}
}

void project_warn_about_unsent_files(struct cli *cli, const struct compose_result *stack)
{
	sw_autofree char *ignored_text = NULL;
	struct sending *s = NULL;
	struct sw_error ignored;
	size_t n_ignored;
	FILE *ignored_warnings =
		stack->project_paths != NULL ? open_memstream(&ignored_text, &n_ignored) : NULL;
	int rc;

	if (ignored_warnings == NULL)
		return;
	cli_redirect_warnings(ignored_warnings); /* they are about a deploy */
	rc = project_send(cli, stack, /* dry_run */ true, &s, &ignored);
	cli_redirect_warnings(NULL);
	fclose(ignored_warnings);
	for (size_t i = 0; rc == 0 && i < stack->spec->n_services; i++)
		for (size_t k = 0; k < s->services.n_items; k++) {
			const Pb__ServiceSpec *deployed =
				((const Pb__Service *)s->services.items[k])->spec;

			if (sw_streq(deployed->name, stack->spec->services[i]->name))
				warn_if_changed(s, stack->spec->services[i], deployed);
		}
	project_free(s);
}

bool project_is_read_only(const struct sending *s)
{
	return s->cluster != NULL && is_viewer(s);
}

Pb__Project *project_get_record(const struct sending *s)
{
	return s->record;
}

int project_prepare_nodes(struct sending *s, struct sw_error *err)
{
	return s->record != NULL ? copies_visit(s, err) : 0;
}

int project_check_claim(struct cli *cli, const struct compose_result *stack, struct sw_error *err)
{
	sw_auto(sending) struct sending s = {cli, .stack = stack};

	if (!stack->is_named_after_directory)
		return 0;
	return ask_cluster(&s, err) ?: claim_stack(&s, err);
}

int project_describe_rollback(struct cli *cli, const Pb__StackApplyReply *reply, bool dry_run,
			      struct sw_error *err)
{
	struct compose_result stack = {0};
	sw_auto(sending) struct sending s = {cli, .stack = &stack, .dry_run = dry_run};
	sw_autofree char *name = NULL;
	int rc;

	if (reply->n_sent_mounts == 0)
		return 0;
	name = project_mount_stack(reply->sent_mounts[0]);
	stack.name = name;
	rc = ask_cluster(&s, err) ?: sending_fetch_services(&s, err);
	if (rc != 0 || s.cluster->project == NULL || is_viewer(&s))
		return rc;
	for (size_t i = 0; rc == 0 && i < reply->n_sent_mounts; i++)
		rc = copies_name_leftovers(&s, reply->sent_mounts[i], err);
	return rc;
}

void project_print_new_remarks(const struct sending *s)
{
	const Pb__ProjectRemarks *known = s->record != NULL ? s->cluster->project->remarks : NULL;
	/* After `down`, a user expects a fresh start, and must be told again what stays. */
	bool is_down = s->has_services && s->stack_id == 0;

	remarks_print(&s->cli->remarks, is_down ? NULL : known);
	if (s->record == NULL || !s->cli->remarks.are_held)
		return;
	msg_free((ProtobufCMessage *)s->record->remarks);
	s->record->remarks = remarks_to_record(&s->cli->remarks, known);
}
