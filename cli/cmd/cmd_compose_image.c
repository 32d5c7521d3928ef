/* `compose build`, `pull` and `push`. The images are on the cluster's nodes, never on this machine. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_view.h"
#include "cli/cmd/deploy_command.h"
#include "cli/image/env_copies.h"
#include "cli/image/inventory.h"
#include "cli/image/pull_policy.h"
#include "cli/image/registry_auth.h"
#include "cli/image/resolve.h"
#include "cli/service/env_flags.h"
#include "cli/service/project_files.h"
#include "proto/image_name.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* Loads the named services or all active ones, and with `option` their dependencies too. */
static int load_project(struct cli *cli, const char *option, struct compose_result *ret,
			struct sw_error *err)
{
	const struct compose_options options = {.name = cli_shared_value(cli, "project-name"),
						.compose_rules = true,
						.build_images = true,
						.skip_env_files = true,
						.starts_nothing = true,
						.skip_build_secrets =
							cli->command->run != cmd_compose_build,
						.services = cli->args,
						.no_dependencies = !cli_flag_is_on(cli, option)};

	return load_project_files(cli, &options, ret, err)
		       ?: cli_pin_context(cli, ret->context, err);
}

static void print_progress(const ProtobufCMessage *m, void *arg)
{
	const Pb__ImageProgress *p = (const Pb__ImageProgress *)m;

	if (*p->line != 0 && !cli_flag_is_on(arg, "quiet"))
		fprintf(stderr, "%s\n", p->line);
}

static int transfer(struct cli *cli, enum cli_method method, const ProtobufCMessage *request,
		    struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = print_progress};

	return client_call_streaming(cli->client, method, request, &ops, cli, err);
}

/* With the option `ignore`, a failure becomes a warning. */
static int forgive(const struct cli *cli, const char *ignore, int rc, const struct sw_error *err)
{
	if (rc == 0 || !cli_shared_flag(cli, ignore))
		return rc;
	cli_warn("%s", err->msg);
	return 0;
}

static bool is_ready(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY && n->description != NULL;
}

/* ---- push ---- */

static int push_image(struct cli *cli, const struct inventory *inventory, const char *project,
		      const char *service, const char *name, struct sw_error *err)
{
	const Pb__Image *own = inventory_find_for_project(inventory, name, project, service);
	bool is_untagged = own != NULL && *own->project != 0;
	const Pb__Node *node = inventory_find_holder(
		inventory, is_untagged ? own : inventory_find_image(inventory, name));
	Pb__ImagePushRequest request = PB__IMAGE_PUSH_REQUEST__INIT;
	sw_autofree char *auth = registry_auth_for_image(name);

	if (node == NULL)
		return sw_fail(
			err, SW_ENOTFOUND,
			"no node that is up has the image %s: run \"swarmctl compose build\"",
			name);
	request.node_id = node->id;
	request.reference = (char *)name;
	if (is_untagged)
		request.image_id = own->image_id;
	request.auth = auth ?: "";
	if (transfer(cli, METHOD_NodePush, &request.base, err) != 0)
		return sw_wrap(err, "failed to push %s", name);
	if (!cli_flag_is_on(cli, "quiet"))
		fprintf(stderr, " Image %s Pushed\n", name);
	return 0;
}

/* A registry is often open to more people than the cluster is, and nothing takes a push back. */
static int confirm_env_files(struct cli *cli, const struct compose_result *project,
			     struct sw_error *err)
{
	bool has_any = false;

	for (size_t i = 0; i < project->n_builds; i++) {
		sw_automsg Pb__EnvCopy *copy = env_copy_find(project, &project->builds[i]);

		if (copy == NULL || *copy->file == 0 || copy->is_named)
			continue;
		cli_warn("the build of service %s copies %s into the image; to keep it out, add it "
			 "to .dockerignore, and build again",
			 copy->service, copy->file);
		has_any = true;
	}
	return has_any ? cli_confirm(cli, "Push anyway?", "nothing was pushed", err) : 0;
}

/* As in Compose, only what is built and has a name of its own is pushed. */
static int push_built_images(struct cli *cli, const struct compose_result *project,
			     struct sw_error *err)
{
	sw_auto(inventory) struct inventory inventory = {0};
	struct client *c;

	if (confirm_env_files(cli, project, err) != 0)
		return err->code;
	int rc = cli_get_client(cli, &c, err) ?: inventory_fetch(c, &inventory, err);

	for (size_t i = 0; rc == 0 && i < project->n_builds; i++) {
		const struct compose_build *b = &project->builds[i];
		const char *key = b->service + strlen(project->name) + 1;
		sw_autofree char *default_name = sw_asprintf("%s-%s", project->name, key);

		if (sw_streq(b->image, default_name))
			cli_warn("service %s is not pushed, because it has no \"image\"", key);
		else
			rc = forgive(cli, "ignore-push-failures",
				     push_image(cli, &inventory, project->name, b->service,
						b->image, err),
				     err);
		for (char **tag = b->tags; rc == 0 && tag != NULL && *tag != NULL; tag++)
			rc = forgive(
				cli, "ignore-push-failures",
				push_image(cli, &inventory, project->name, b->service, *tag, err),
				err);
	}
	return rc;
}

int cmd_compose_push(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result project = {0};
	int rc = load_project(cli, "include-deps", &project, err);

	if (rc == 0)
		cli_name_context(cli, "Pushing the images of", project.name);
	return rc ?: push_built_images(cli, &project, err);
}

/* ---- build ---- */

/* Removes the item that has the name of `arg`. Both are NAME or NAME=VALUE. */
static void remove_arg(char ***args, const char *arg)
{
	sw_autostrv char **others = take_ptr(args);
	size_t name_len = strcspn(arg, "=");

	for (char **other = others; other != NULL && *other != NULL; other++)
		if (strcspn(*other, "=") != name_len || strncmp(*other, arg, name_len) != 0)
			*args = sw_strv_add(*args, *other);
}

static int apply_build_options(const struct cli *cli, char *const *args, struct compose_build *b,
			       struct sw_error *err)
{
	const char *text = cli_option_value(cli, "memory");
	int64_t bytes = 0;

	if (text != NULL && !unit_parse_bytes(text, 1024, &bytes))
		return sw_fail(err, SW_EINVAL, "--memory %s: expected a size, such as 512m", text);
	b->memory = (uint64_t)bytes;
	b->no_cache |= cli_flag_is_on(cli, "no-cache");
	b->pull |= cli_flag_is_on(cli, "pull");
	for (size_t i = 0; (text = cli_option_nth_value(cli, "ssh", i)) != NULL; i++) {
		const char *agent = *text != 0 ? text : "default";

		remove_arg(&b->ssh, agent);
		b->ssh = sw_strv_add(b->ssh, agent);
	}
	/* As in Compose, a name that has no value anywhere brings back the Dockerfile's default. */
	for (; *args != NULL; args++) {
		remove_arg(&b->args, *args);
		if (strchr(*args, '=') != NULL)
			b->args = sw_strv_add(b->args, *args);
		b->has_extra_args = true;
	}
	return 0;
}

static int build_for_later(struct cli *cli, struct compose_result *project, struct sw_error *err)
{
	struct build_terms terms = {.policy = BUILD_ALL_FOR_LATER};
	sw_auto(facts) struct facts facts = {.stack_name = project->spec->name};
	/* A preview's builds get no tags. Only its record says whether such a name is a preview's. */
	const bool may_be_preview = strstr(project->spec->name, "--") != NULL;
	struct client *c;

	if (deploy_read_build_style(cli, &terms.style, err) != 0 ||
	    cli_get_client(cli, &c, err) != 0)
		return err->code;
	int rc = facts_read(c, BUILD_FACTS | (may_be_preview ? FACT_PROJECT : 0), &facts, err);
	/* This also works on a worker, which may not ask the managers. */
	bool is_on_worker = rc == SW_EPRECOND && !client_is_remote(c);

	if (rc != 0 && !is_on_worker)
		return rc;
	return build_stack_images(c, cli_reporter(cli), &facts, &terms, project,
				  &(struct build_outcome){0}, err);
}

int cmd_compose_build(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result project = {0};
	sw_autostrv char **args = NULL;
	int rc = load_project(cli, "with-dependencies", &project, err)
			 ?: env_flags_read_for_compose(cli, "build-arg", project.variables, &args,
						       err);

	for (size_t i = 0; rc == 0 && i < project.n_builds; i++)
		rc = apply_build_options(cli, args, &project.builds[i], err);
	if (rc != 0)
		return rc;
	if (project.n_builds == 0) {
		cli_warn("no services to build");
		return 0;
	}
	cli_name_context(cli, "Building", project.name);
	rc = build_for_later(cli, &project, err);
	return rc == 0 && cli_flag_is_on(cli, "push") ? push_built_images(cli, &project, err) : rc;
}

/* ---- pull ---- */

static bool runs_service(const struct compose_view *v, const Pb__Node *n, const char *name)
{
	for (size_t i = 0; i < v->n_containers; i++)
		if (v->containers[i].task->node_id == n->id &&
		    sw_streq(v->containers[i].service->spec->name, name))
			return true;
	return false;
}

static int pull_to_node(struct cli *cli, const char *image, const char *auth, const Pb__Node *n,
			struct sw_error *err)
{
	Pb__ImagePullRequest request = PB__IMAGE_PULL_REQUEST__INIT;

	request.node_id = n->id;
	request.reference = (char *)image;
	request.auth = (char *)(auth ?: "");
	if (transfer(cli, METHOD_NodePull, &request.base, err) != 0)
		return sw_wrap(err, "failed to pull %s to %s", image, n->description->hostname);
	if (!cli_flag_is_on(cli, "quiet"))
		fprintf(stderr, " Image %s Pulled to %s\n", image, n->description->hostname);
	return 0;
}

/* A manager's node reports its pulls itself, but a worker's word moves no tag. */
static int move_tag(struct client *c, const char *image, struct sw_error *err)
{
	Pb__ImageAddNamesRequest request = PB__IMAGE_ADD_NAMES_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	sw_autofree char *pinned = NULL;

	if (image_is_pinned(image))
		return 0;
	int rc = resolve_one_image(c, image, &pinned, err);

	request.pulled = pinned;
	if (rc == 0)
		rc = client_call(c, METHOD_ImageAddNames, &request.base, &reply, err);
	/* Only the workers may reach the registry, the managers may be older, or the operator limited. */
	return rc == SW_ENOTFOUND || rc == SW_EDENIED ? 0 : rc;
}

/*
 * Pulls to the nodes that run the service, or else to one manager, from which others can fetch the
 * image. Workers are not trusted with the user's login, so an image that has one goes to a manager.
 */
static int pull_image(struct cli *cli, const struct compose_view *v,
		      const struct object_list *nodes, const Pb__ServiceSpec *s,
		      struct sw_error *err)
{
	const char *image = s->task->container->image;
	sw_autofree char *auth = registry_auth_for_image(image);
	const Pb__Node *manager = NULL;
	size_t n_pulls = 0;
	bool has_reached_manager = false;

	for (size_t i = 0; i < nodes->n_items; i++) {
		const Pb__Node *n = (const Pb__Node *)nodes->items[i];
		bool is_manager = n->spec->role == PB__NODE_ROLE__MANAGER;

		if (is_ready(n) && is_manager && manager == NULL)
			manager = n;
		if (!is_ready(n) || !runs_service(v, n, s->name) || (auth != NULL && !is_manager))
			continue;
		n_pulls++;
		has_reached_manager |= is_manager;
		if (pull_to_node(cli, image, auth, n, err) != 0)
			return err->code;
	}
	if (n_pulls == 0 && manager == NULL)
		return sw_fail(err, SW_EUNAVAIL, "no manager's node is ready to pull %s", image);
	if (n_pulls == 0)
		return pull_to_node(cli, image, auth, manager, err);
	return has_reached_manager ? 0 : move_tag(cli->client, image, err);
}

static const struct compose_build *find_build(const struct compose_result *project,
					      const char *name)
{
	for (size_t i = 0; i < project->n_builds; i++)
		if (sw_streq(project->builds[i].service, name))
			return &project->builds[i];
	return NULL;
}

/* Returns what to report if the service's image is not to be pulled, or else NULL. */
static const char *reason_to_skip(const struct cli *cli, const struct compose_view *v,
				  const struct facts *facts, const Pb__ServiceSpec *s)
{
	const struct compose_result *project = &v->files;
	const struct compose_build *build = find_build(project, s->name);
	const Pb__ContainerSpec *c = s->task->container;
	const char *policy = cli_option_value(cli, "policy");

	if (build != NULL && !build->may_pull)
		return "Skipped No image to be pulled";
	if (build != NULL &&
	    (cli_flag_is_on(cli, "ignore-buildable") || (build->always && policy == NULL)))
		return "Skipped Image can be built";
	if (policy == NULL)
		policy = sw_strv_has(project->refreshed_services, s->name) ? "always"
									   : c->pull_policy;
	if (sw_streq(policy, "never"))
		return "Skipped";
	sw_autofree char *full_name = image_full_name(c->image);
	bool is_expected_to_move = sw_ends_with(full_name, ":latest"); /* as by Compose */

	if (sw_streq(policy, "missing") && !is_expected_to_move &&
	    pull_policy_has_image(facts, project, &v->services, s))
		return "Skipped Image is already present locally";
	return NULL;
}

int cmd_compose_pull(struct cli *cli, struct sw_error *err)
{
	const char *policy = cli_option_value(cli, "policy") ?: "always";
	sw_auto(facts) struct facts facts = {0};
	sw_auto(compose_view) struct compose_view v = {0};
	int rc;

	if (!sw_streq(policy, "always") && !sw_streq(policy, "missing"))
		return sw_fail(err, SW_EINVAL, "--policy %s: expected always or missing", policy);
	if ((rc = load_project(cli, "include-deps", &v.files, err)) != 0)
		return rc;
	v.name = v.files.name;
	cli_name_context(cli, "Pulling the images of", v.name);
	rc = compose_view_refresh(cli, NULL, 0, &v, err)
		     ?: facts_read(cli->client, FACT_IMAGES | FACT_TAGS | FACT_NODES, &facts, err);
	for (size_t i = 0; rc == 0 && i < v.files.spec->n_services; i++) {
		const Pb__ServiceSpec *s = v.files.spec->services[i];
		const struct compose_build *build = find_build(&v.files, s->name);
		const char *reason = reason_to_skip(cli, &v, &facts, s);

		if (reason != NULL && !cli_flag_is_on(cli, "quiet"))
			report_resource("Image", s->task->container->image, reason);
		if (reason != NULL)
			continue;
		rc = pull_image(cli, &v, &facts.nodes, s, err);
		if ((rc == SW_ENOTFOUND || rc == SW_EDENIED) && build != NULL) {
			cli_warn("%s; it can be built instead", err->msg);
			rc = 0;
		}
		rc = forgive(cli, "ignore-pull-failures", rc, err);
	}
	return rc;
}
