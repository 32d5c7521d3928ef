/* The subcommands of `service`: create, ls, ps, scale, update and rollback. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/cmd/steps.h"
#include "cli/deploy/docker_ports.h"
#include "cli/deploy/review.h"
#include "cli/deploy/wait.h"
#include "cli/deploy/wait_routes.h"
#include "cli/image/registry_share.h"
#include "cli/image/resolve.h"
#include "cli/image/route_ports.h"
#include "cli/output/human.h"
#include "cli/service/service_flags.h"
#include "proto/format_version.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/replacement.h"
#include "proto/service_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
	CONFLICT_RETRY_MS = 10000, /* how long to keep retrying an update that conflicts */
	MAX_REPLICAS = 1000000,
};

/* ---- ls ---- */

static const char *mode_name(const Pb__Service *s)
{
	static const char *const names[] = {"replicated", "global", "replicated job", "global job"};

	return (unsigned)s->spec->mode < SW_COUNT(names) ? names[s->spec->mode] : "?";
}

static int by_service_name(const void *a, const void *b)
{
	return human_compare_names((*(Pb__Service *const *)a)->spec->name,
				   (*(Pb__Service *const *)b)->spec->name);
}

/* Returns text such as "2/3 (max 1 per node)", or "1/2 (3/10 completed)" for a job. */
static char *format_replicas(const Pb__Service *s, const struct object_list *tasks)
{
	const Pb__Placement *p = s->spec->task->placement;
	const struct condition c = cli_judge_service(s, tasks);
	sw_autofree char *counts = sw_asprintf("%" PRIu64 "/%" PRIu64, c.n_running, c.n_replicas);

	if (service_is_job(s))
		return sw_asprintf("%s (%" PRIu64 "/%" PRIu64 " completed%s)", counts,
				   c.n_completed, c.n_required, s->stopped ? ", stopped" : "");
	if (c.n_stopped > 0)
		return sw_asprintf("%s (%" PRIu64 " stopped)", counts, c.n_stopped);
	if (c.n_completed > 0)
		return sw_asprintf("%s (%" PRIu64 " completed)", counts, c.n_completed);
	if (p != NULL && p->max_replicas_per_node > 0)
		return sw_asprintf("%s (max %" PRIu64 " per node)", counts,
				   (uint64_t)p->max_replicas_per_node);
	return take_ptr(&counts);
}

static json_t *service_row(const struct cli *cli, const Pb__Service *s,
			   const struct object_list *tasks)
{
	const Pb__ContainerSpec *c = s->spec->task->container;
	sw_autofree char *ports = cli_format_ports(s->ports, s->n_ports, NULL);
	sw_autofree char *image = image_display_name(c->image);
	sw_autofree char *replicas = format_replicas(s, tasks);
	char id[16];
	json_t *row;

	row = json_pack("{ssssssssssss}", "ID", cli_format_id(cli, s->id, id), "Name",
			s->spec->name, "Mode", mode_name(s), "Replicas", replicas, "Image", image,
			"Ports", ports);
	/* The next two fields are never printed. They let --filter match labels and the full ID. */
	json_object_set_new(row, "LabelMap",
			    cli_labels_to_json(s->spec->labels, s->spec->n_labels));
	json_object_set_new(row, "FilterOnly", json_pack("{ss}", "ID", sw_id_format(s->id).text));
	return row;
}

static uint64_t service_id_of(const ProtobufCMessage *task)
{
	return ((const Pb__Task *)task)->service_id;
}

static int by_service_id(const void *pa, const void *pb)
{
	uint64_t a = service_id_of(*(ProtobufCMessage *const *)pa),
		 b = service_id_of(*(ProtobufCMessage *const *)pb);

	return a < b ? -1 : a > b;
}

/* Sorts the tasks, and maps each service's ID to its first task's place in the list. */
static struct ordered_map index_by_service(const struct object_list *tasks)
{
	struct ordered_map firsts = {0};

	if (tasks->n_items > 0)
		qsort(tasks->items, tasks->n_items, sizeof *tasks->items, by_service_id);
	for (size_t i = tasks->n_items; i-- > 0;)
		ordered_map_set(&firsts, ordered_map_id_key(service_id_of(tasks->items[i])),
				&tasks->items[i]);
	return firsts;
}

int cli_print_services(struct cli *cli, const struct object_list *services, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	sw_autojson json_t *rows = json_array();
	int rc = cli_fetch_all(cli, PB__KIND__KIND_TASK, &tasks, err);
	sw_auto(ordered_map) struct ordered_map firsts = index_by_service(&tasks);

	if (services->n_items > 0)
		qsort(services->items, services->n_items, sizeof *services->items, by_service_name);
	for (size_t i = 0; rc == 0 && i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		struct object_list own = {ordered_map_get(&firsts, ordered_map_id_key(s->id))};

		while (own.items != NULL && own.items + own.n_items < tasks.items + tasks.n_items &&
		       service_id_of(own.items[own.n_items]) == s->id)
			own.n_items++;
		json_array_append_new(rows, service_row(cli, s, &own));
	}
	if (rc == 0)
		rc = cli_print_rows(cli, rows,
				    "table {{.ID}}\t{{.Name}}\t{{.Mode}}\t{{.Replicas}}\t"
				    "{{.Image}}\t{{.Ports}}",
				    NULL, err);
	return rc;
}

int cmd_service_ls(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &services, err);

	if (rc == 0)
		rc = cli_print_services(cli, &services, err);
	return rc;
}

/* ---- ps ---- */

static int get_service(struct cli *cli, const char *ref, Pb__Service **ret, struct sw_error *err)
{
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	return rc != 0 ? rc : client_get(c, PB__KIND__KIND_SERVICE, ref, ret, err);
}

int cmd_service_ps(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < cli->n_args; i++) {
		struct object_list service_tasks = {0};
		Pb__Service *s = NULL;

		rc = get_service(cli, cli->args[i], &s, err);
		if (rc == 0)
			rc = cli_fetch_filtered(cli, PB__KIND__KIND_TASK, 0 /* any stack */, s->id,
						0 /* any node */, &service_tasks, err);
		tasks.items = sw_realloc(tasks.items, (tasks.n_items + service_tasks.n_items) *
							      sizeof *tasks.items);
		for (size_t k = 0; k < service_tasks.n_items; k++)
			tasks.items[tasks.n_items++] = service_tasks.items[k];
		free(service_tasks.items);
		msg_free(s != NULL ? &s->base : NULL);
	}
	if (rc == 0)
		rc = cli_print_tasks(cli, &tasks, err);
	return rc;
}

/* ---- create ---- */

struct review service_review_begin(struct cli *cli)
{
	return (struct review){cli->client, cli_reporter(cli),
			       .policy = cli_shared_flag(cli, "refuse-risks") ? RISKS_REFUSE
									      : RISKS_ASK};
}

static int apply_mode_option(struct cli *cli, Pb__ServiceSpec *s, struct sw_error *err)
{
	static const char *const names[] = {"replicated", "global", "replicated-job", "global-job"};
	const char *mode = cli_option_value(cli, "mode");
	size_t i = 0;

	while (mode != NULL && i < SW_COUNT(names) && !sw_streq(names[i], mode))
		i++;
	if (i == SW_COUNT(names))
		return sw_fail(
			err, SW_EINVAL,
			"--mode %s: expected replicated, global, replicated-job or global-job",
			mode);
	s->mode = (Pb__ServiceMode)i;
	/* The default is 1 replica in the replicated modes, and 0 in the global modes. */
	s->replicas = s->mode == PB__SERVICE_MODE__REPLICATED ||
		      s->mode == PB__SERVICE_MODE__REPLICATED_JOB;
	return 0;
}

static int fill_new_spec(struct cli *cli, Pb__ServiceSpec *s, struct sw_error *err)
{
	const char *name = cli_option_value(cli, "name");
	sw_autofree char *generated_name = name == NULL ? cli_generate_name(cli->args[0]) : NULL;
	int rc = apply_mode_option(cli, s, err);

	msg_set_str(&s->name, name != NULL ? name : generated_name);
	service_flags_set_command(s, cli->args + 1, cli->n_args - 1);
	if (rc == 0)
		rc = service_flags_set_image(s, cli->args[0], err);
	return rc != 0 ? rc : service_flags_apply(cli, s, err);
}

static void print_warnings(const Pb__IdReply *r)
{
	for (size_t i = 0; i < r->n_warnings; i++)
		cli_warn("%s", r->warnings[i]);
}

static int pin_service_image(struct cli *cli, Pb__ServiceSpec *spec, struct sw_error *err)
{
	static const struct facts no_facts;
	const struct resolver resolver = {cli->client, cli_reporter(cli), &no_facts,
					  cli_flag_is_on(cli, "with-registry-auth")};
	bool looks_up = !cli_flag_is_on(cli, "no-resolve-image");

	return resolve_service_image(&resolver, spec, looks_up ? RESOLVE_ALWAYS : RESOLVE_NEVER,
				     err);
}

static int fit_to_cluster(struct cli *cli, Pb__ServiceSpec *spec, struct sw_error *err)
{
	bool has_update_config = spec->update != NULL || spec->rollback != NULL;
	uint32_t format;

	if (!has_update_config || !spec_has_safe_defaults(spec))
		format = oldest_supported_format;
	else if (client_get_format(cli->client, &format, err) != 0)
		return err->code;
	spec_fit_omitted_keys(spec, format);
	return 0;
}

int cmd_service_create(struct cli *cli, struct sw_error *err)
{
	Pb__ServiceCreateRequest request = PB__SERVICE_CREATE_REQUEST__INIT;
	Pb__ServiceSpec *spec = service_flags_new_spec();
	sw_automsg Pb__IdReply *r = NULL;
	struct client *c;
	uint64_t id = 0;
	int rc = fill_new_spec(cli, spec, err);

	if (rc == 0)
		rc = cli_get_client(cli, &c, err);
	request.spec = spec;
	if (rc == 0)
		rc = pin_service_image(cli, spec, err)
			     ?: route_ports_fill(cli->client, cli_reporter(cli), spec, NULL, false,
						 err);
	if (rc == 0 && cli_flag_is_on(cli, "with-registry-auth"))
		rc = registry_send_credentials_for_images(cli->client,
							  &spec->task->container->image, 1, err);
	if (rc == 0)
		docker_ports_check_service(cli->client, cli_reporter(cli), spec, NULL);
	sw_auto(review) struct review review = service_review_begin(cli);

	if (rc == 0)
		rc = fit_to_cluster(cli, spec, err)
			     ?: review_call_for_service(&review, METHOD_ServiceCreate,
							&request.base, &request.risk_terms, &r,
							err);
	msg_free(&spec->base);
	if (rc != 0)
		return rc;
	id = r->id;
	print_warnings(r);
	printf("%s\n", sw_id_format(id).text);
	fflush(stdout);
	routes_note(cli_waiting(cli), /* list */ NULL);
	return cli_flag_is_on(cli, "detach")
		       ? 0
		       : wait_until_converged(cli_waiting(cli), 0 /* no stack */, id,
					      false /* not a rollback */, err);
}

/* ---- scale, update, rollback ---- */

struct scaling {
	struct review *review;
	char *const *pairs; /* SERVICE=REPLICAS */
	uint64_t *ids;      /* gets the ID of each pair's service */
};

static int call_scale(struct review *review, const char *arg, bool is_dry_run, Pb__IdReply **ret,
		      struct sw_error *err)
{
	Pb__ServiceScaleRequest request = PB__SERVICE_SCALE_REQUEST__INIT;
	const char *equals = strchr(arg, '=');
	sw_autofree char *ref = sw_strndup(arg, equals != NULL ? (size_t)(equals - arg) : 0);

	if (equals == NULL || !sw_parse_u64(equals + 1, UINT64_MAX, &request.replicas))
		return sw_fail(err, SW_EINVAL, "\"%s\": expected SERVICE=REPLICAS", arg);
	if (request.replicas > MAX_REPLICAS)
		return sw_fail(err, SW_EINVAL, "\"%s\": expected at most %d replicas", arg,
			       MAX_REPLICAS);
	request.ref = ref;
	request.dry_run = is_dry_run;
	return review_call_for_service(review, METHOD_ServiceScale, &request.base,
				       &request.risk_terms, ret, err);
}

int services_review_scaling(struct review *review, char *const *pairs, struct sw_error *err)
{
	for (; *pairs != NULL; pairs++) {
		sw_automsg Pb__IdReply *r = NULL;
		int rc = call_scale(review, *pairs, /* is_dry_run */ true, &r, err);

		/* As in Docker, any other error is about its own service, and the real call reports it. */
		if (rc != 0 && *review->out->exit_status == EXIT_REFUSED)
			return rc;
	}
	return 0;
}

static int scale_service(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	struct scaling *scaling = ctx;
	const char *arg = scaling->pairs[i];
	sw_automsg Pb__IdReply *r = NULL;

	(void)cli;
	if (call_scale(scaling->review, arg, /* is_dry_run */ false, &r, err) != 0)
		return err->code;
	print_warnings(r);
	printf("%.*s scaled to %s\n", (int)strcspn(arg, "="), arg, strchr(arg, '=') + 1);
	fflush(stdout);
	scaling->ids[i] = r->id;
	return 0;
}

int services_scale(struct cli *cli, struct review *review, char *const *pairs, bool waits,
		   struct sw_error *err)
{
	size_t n = sw_strv_len(pairs);
	sw_autofree uint64_t *ids = sw_new_n(uint64_t, n);
	int rc = cli_for_each(cli, n, scale_service, &(struct scaling){review, pairs, ids}, err);

	for (size_t i = 0; rc == 0 && waits && i < n; i++) {
		struct waiting *waiting = cli_waiting(cli);

		/* One service's tasks may be gone by the time that the wait for another has ended. */
		waiting->removes_tasks |= i > 0;
		rc = wait_until_converged(waiting, 0 /* no stack */, ids[i],
					  false /* not a rollback */, err);
	}
	return rc;
}

int cmd_service_scale(struct cli *cli, struct sw_error *err)
{
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0)
		return err->code;
	sw_auto(review) struct review review = service_review_begin(cli);

	/* A refusal for one service must come before the first one has changed. */
	if (cli->n_args > 1 && services_review_scaling(&review, cli->args, err) != 0)
		return err->code;
	return services_scale(cli, &review, cli->args, !cli_flag_is_on(cli, "detach"), err);
}

static int apply_args_option(struct cli *cli, Pb__ServiceSpec *s, struct sw_error *err)
{
	const char *text = cli_option_value(cli, "args");
	char **words = text != NULL ? split_shell_words(text) : NULL;

	if (text != NULL && words == NULL)
		return sw_fail(err, SW_EINVAL, "--args: unclosed quote in \"%s\"", text);
	if (words != NULL)
		service_flags_set_command(s, words, sw_strv_len(words));
	sw_strv_free(words);
	return 0;
}

static int apply_update_options(struct cli *cli, Pb__ServiceSpec *s, struct sw_error *err)
{
	const char *image = cli_option_value(cli, "image");
	int rc = apply_args_option(cli, s, err);

	if (rc == 0 && image != NULL)
		rc = service_flags_set_image(s, image, err);
	if (cli_flag_is_on(cli, "force"))
		s->task->force_update++;
	return rc ?: service_flags_apply(cli, s, err) ?: fit_to_cluster(cli, s, err);
}

/* Refuses options that a rollback would ignore. */
static int check_rollback_options(const struct cli *cli, struct sw_error *err)
{
	static const char *const allowed_options[] = {"rollback", "detach",  "quiet", "timeout",
						      "run-dir",  "context", "yes"};

	for (size_t i = 0; i < cli->n_options; i++) {
		bool is_allowed = false;

		for (size_t k = 0; k < SW_COUNT(allowed_options); k++)
			is_allowed =
				is_allowed || sw_streq(cli->options[i].name, allowed_options[k]);
		if (!is_allowed)
			return sw_fail(err, SW_EINVAL,
				       "--rollback can't be combined with --%s: "
				       "roll back first, then update",
				       cli->options[i].name);
	}
	return 0;
}

static int try_update(struct cli *cli, struct review *review, bool is_rollback, uint64_t *ret_id,
		      struct sw_error *err)
{
	Pb__ServiceUpdateRequest request = PB__SERVICE_UPDATE_REQUEST__INIT;
	sw_automsg Pb__IdReply *r = NULL;
	Pb__Service *s = NULL;
	int rc = get_service(cli, cli->args[0], &s, err);

	if (rc == 0 && !is_rollback) {
		sw_automsg Pb__ServiceSpec *before = msg_clone(&s->spec->base);

		rc = apply_update_options(cli, s->spec, err);
		if (rc == 0)
			docker_ports_check_service(cli->client, cli_reporter(cli), s->spec, before);
	}
	if (rc == 0 && !is_rollback && cli_option_value(cli, "image") != NULL)
		rc = pin_service_image(cli, s->spec, err);
	if (rc == 0 && !is_rollback)
		rc = route_ports_fill(cli->client, cli_reporter(cli), s->spec, NULL, false, err);
	if (rc == 0 && !is_rollback && cli_flag_is_on(cli, "with-registry-auth"))
		rc = registry_send_credentials_for_images(cli->client,
							  &s->spec->task->container->image, 1, err);
	if (rc == 0 && !cli_flag_is_on(cli, "detach"))
		rc = routes_note_service(cli_waiting(cli), s, err);
	if (rc == 0) {
		request.id = *ret_id = s->id;
		request.version = s->version;
		request.spec = is_rollback ? NULL : s->spec;
		request.rollback = is_rollback;
		rc = review_call_for_service(review, METHOD_ServiceUpdate, &request.base,
					     &request.risk_terms, &r, err);
	}
	msg_free(s != NULL ? &s->base : NULL);
	if (rc != 0)
		return rc;
	print_warnings(r);
	return 0;
}

/*
 * Retries on a conflict: another user, or an update in progress, may have changed the service since
 * we read it.
 */
static int update_with_retry(struct cli *cli, bool is_rollback, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	uint64_t id = 0, deadline_ms = sw_mono_ms() + CONFLICT_RETRY_MS;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc != 0)
		return rc;
	/* It outlasts the attempts, so that nobody is asked twice. */
	sw_auto(review) struct review review = service_review_begin(cli);

	while ((rc = try_update(cli, &review, is_rollback, &id, err)) == SW_ECONFLICT &&
	       sw_mono_ms() < deadline_ms)
		client_backoff_sleep(&backoff);
	if (rc != 0)
		return rc;
	printf("%s\n", cli->args[0]);
	fflush(stdout);
	return cli_flag_is_on(cli, "detach")
		       ? 0
		       : wait_until_converged(cli_waiting(cli), 0 /* no stack */, id, is_rollback,
					      err);
}

int cmd_service_update(struct cli *cli, struct sw_error *err)
{
	bool is_rollback = cli_flag_is_on(cli, "rollback");
	int rc = is_rollback ? check_rollback_options(cli, err) : 0;

	return rc != 0 ? rc : update_with_retry(cli, is_rollback, err);
}

int cmd_service_rollback(struct cli *cli, struct sw_error *err)
{
	return update_with_retry(cli, /* is_rollback */ true, err);
}
