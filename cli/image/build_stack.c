#include "cli/image/build_stack.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/image/build.h"
#include "cli/image/resolve.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <stdio.h>
#include <unistd.h>

/*
 * An image that was built with arguments from the command line gets this further name. A deploy could
 * not build the same image again, so it uses that one, as Compose does.
 */
static char *name_for_extra_args(const char *image)
{
	sw_autofree char *full_name = image_full_name(image);

	return sw_asprintf("%s-with-args", full_name);
}

/* Copies the settings of a service's `build:` section into the request. */
static void fill_request(struct build_request *request, const struct compose_build *section)
{
	Pb__BuildStart *s = request->start;

	for (char **arg = section->args; arg != NULL && *arg != NULL; arg++)
		build_append_string(&s->args, &s->n_args, *arg);
	for (char **label = section->labels; label != NULL && *label != NULL; label++)
		build_append_string(&s->labels, &s->n_labels, *label);
	build_append_string(&s->tags, &s->n_tags, section->image);
	for (char **tag = section->tags; tag != NULL && *tag != NULL; tag++)
		build_append_string(&s->tags, &s->n_tags, *tag);
	if (section->has_extra_args) {
		sw_autofree char *name = name_for_extra_args(section->image);

		build_append_string(&s->tags, &s->n_tags, name);
	}
	msg_set_str(&s->target, section->target);
	msg_set_str(&s->network, section->network);
	s->no_cache = section->no_cache;
	s->pull = section->pull;
}

static int add_secrets_and_contexts(struct build_request *request,
				    const struct compose_build *section, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; i < section->n_secrets; i++) {
		const Pb__SecretSpec *from = section->secrets[i];
		Pb__BuildSecret *secret = msg_new(&pb__build_secret__descriptor);

		msg_set_str(&secret->id, from->name);
		if (from->data.len > 0)
			secret->data = (ProtobufCBinaryData){
				from->data.len, sw_memdup(from->data.data, from->data.len)};
		msg_add(&request->start->secrets, &request->start->n_secrets, secret);
	}
	for (char **pair = section->contexts; rc == 0 && pair != NULL && *pair != NULL; pair++) {
		sw_autofree char *name = sw_strndup(*pair, strcspn(*pair, "="));
		const char *source = *pair + strlen(name) + 1;
		const char *image = sw_skip_prefix(source, "docker-image://");

		if (image != NULL)
			build_add_image_context(request, name, image);
		else
			rc = build_add_filtered_context(request, name, source, NULL, err);
	}
	return rc;
}

static int read_dockerfile_and_context(struct build_request *request,
				       const struct compose_build *section, struct sw_error *err)
{
	sw_autofree char *path = NULL;

	if (*section->dockerfile_inline != 0) {
		request->start->dockerfile_text =
			(ProtobufCBinaryData){strlen(section->dockerfile_inline),
					      (uint8_t *)sw_strdup(section->dockerfile_inline)};
		msg_set_str(&request->start->dockerfile_path, "dockerfile_inline");
		path = sw_asprintf("%s/Dockerfile", section->context);
		return build_add_filtered_context(request, "", section->context, path, err);
	}
	if (*section->dockerfile != 0)
		path = *section->dockerfile == '/'
			       ? sw_strdup(section->dockerfile)
			       : sw_asprintf("%s/%s", section->context, section->dockerfile);
	return build_read_inputs(request, section->context, path, err);
}

static int build_service_image(struct cli *cli, const struct compose_build *section,
			       struct inventory *inventory, Pb__ImageSummary **ret,
			       struct sw_error *err)
{
	const Pb__Image *previous = inventory_find_image(inventory, section->image);
	const Pb__Node *node = inventory_find_holder(inventory, previous);
	struct build_request request = build_request_new();
	int rc;

	fill_request(&request, section);
	request.quiet = cli_flag_is_on(cli, "quiet");
	request.live_progress = isatty(STDERR_FILENO);
	request.via_manager = cli_is_remote(cli);
	request.known_image = inventory->has_old_names ? NULL : previous;
	if (request.via_manager && node != NULL && node->spec != NULL &&
	    node->description != NULL && *node->description->problem == 0 &&
	    node->spec->availability == PB__AVAILABILITY__ACTIVE)
		msg_set_str(&request.start->node, sw_id_format(node->id).text);
	rc = read_dockerfile_and_context(&request, section, err);
	if (rc == 0)
		rc = add_secrets_and_contexts(&request, section, err);
	if (rc == 0)
		rc = build_run(cli, &request, ret, err);
	inventory->has_old_names |= request.known_image == NULL;
	build_request_fini(&request);
	if (rc != 0)
		sw_wrap(err, "failed to build %s", section->service);
	return rc;
}

/* Pins the service's image reference to the digest of the newly built image. */
static void pin_built_image(Pb__StackSpec *spec, const struct compose_build *section,
			    const Pb__ImageSummary *image)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		Pb__ContainerSpec *container = spec->services[i]->task->container;

		if (!sw_streq(spec->services[i]->name, section->service) || *image->digest == 0)
			continue;
		sw_autofree char *pinned = image_pin_to_digest(container->image, image->digest);

		msg_set_str(&container->image, pinned);
	}
}

/*
 * Makes the later builds that take this build's image as a context name it by its digest. They may
 * run on another node, and someone else may move the tag meanwhile.
 */
static void pin_later_contexts(struct compose_result *stack, size_t index, const char *digest)
{
	sw_autofree char *source = sw_asprintf("=docker-image://%s", stack->builds[index].image);
	sw_autofree char *pinned = image_pin_to_digest(stack->builds[index].image, digest);

	for (size_t i = index + 1; *digest != 0 && i < stack->n_builds; i++)
		for (char **pair = stack->builds[i].contexts; pair != NULL && *pair != NULL;
		     pair++) {
			if (!sw_ends_with(*pair, source))
				continue;
			sw_autofree char *name = sw_strndup(*pair, strcspn(*pair, "="));

			free(*pair);
			*pair = sw_asprintf("%s=docker-image://%s", name, pinned);
		}
}

int inventory_fetch(struct cli *cli, struct inventory *ret, struct sw_error *err)
{
	return cli_fetch_all(cli, PB__KIND__KIND_IMAGE, &ret->images, err)
		       ?: cli_fetch_all(cli, PB__KIND__KIND_NODE, &ret->nodes, err);
}

void inventory_fini(struct inventory *inventory)
{
	object_list_fini(&inventory->images);
	object_list_fini(&inventory->nodes);
}

const Pb__Image *inventory_find_image(const struct inventory *inventory, const char *name)
{
	sw_autofree char *full_name = image_full_name(name);

	for (size_t i = 0; i < inventory->images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)inventory->images.items[i];

		for (size_t k = 0; k < image->n_names; k++)
			if (sw_streq(image->names[k], full_name))
				return image;
	}
	return NULL;
}

/* The node that built an image comes first, and has the cache to build it again unchanged. */
const Pb__Node *inventory_find_holder(const struct inventory *inventory, const Pb__Image *image)
{
	for (size_t i = 0; image != NULL && i < image->n_nodes; i++) {
		const Pb__Node *node = cli_find_by_id(&inventory->nodes, image->nodes[i]);

		if (node != NULL && node->state == PB__NODE_STATE__NODE_READY)
			return node;
	}
	return NULL;
}

/* An image that the cluster built is built again, so that edits to its sources show. */
static int check_image_will_do(struct cli *cli, const struct inventory *inventory,
			       const struct compose_build *section, bool *ret, struct sw_error *err)
{
	const Pb__Image *image = inventory_find_image(inventory, section->image);
	sw_autofree char *other_name = name_for_extra_args(section->image);

	*ret = inventory_find_holder(inventory, image) != NULL &&
	       (!image->local || section->no_cache ||
		image == inventory_find_image(inventory, other_name));
	if (*ret || !section->may_pull || (image != NULL && image->local))
		return 0;
	return resolve_ask_registry(cli, section->image, ret, err);
}

void build_stack_read_ahead(struct client *c, const struct compose_result *stack,
			    enum build_policy policy)
{
	if (policy == BUILD_NONE || stack->n_builds == 0)
		return;
	client_list_ahead(c, PB__KIND__KIND_IMAGE, "", 0);
	client_list_ahead(c, PB__KIND__KIND_NODE, "", 0);
}

int build_stack_images(struct cli *cli, struct compose_result *stack, enum build_policy policy,
		       struct sw_error *err)
{
	sw_auto(inventory) struct inventory inventory = {0};
	bool quiet = cli_flag_is_on(cli, "quiet");
	int rc = 0;

	if ((policy == BUILD_MISSING || (policy == BUILD_ALL && cli_is_remote(cli))) &&
	    stack->n_builds > 0)
		rc = inventory_fetch(cli, &inventory, err);
	for (size_t i = 0; rc == 0 && policy != BUILD_NONE && i < stack->n_builds; i++) {
		const struct compose_build *section = &stack->builds[i];
		sw_automsg Pb__ImageSummary *image = NULL;
		bool exists = false;

		if (policy == BUILD_MISSING && !section->always)
			rc = check_image_will_do(cli, &inventory, section, &exists, err);
		if (exists && !quiet)
			printf("Using the existing image %s; --build rebuilds it\n",
			       section->image);
		if (rc != 0 || exists)
			continue;
		rc = build_service_image(cli, section, &inventory, &image, err);
		if (rc == 0) {
			pin_built_image(stack->spec, section, image);
			pin_later_contexts(stack, i, image->digest);
		}
		if (rc == 0 && !quiet)
			printf("Built %s: %.19s\n", section->image, image->id);
		fflush(stdout);
	}
	return rc;
}

void build_stack_warn_about_unbuilt_images(const struct compose_result *stack)
{
	for (size_t i = 0; i < stack->n_builds; i++)
		for (size_t k = 0; k < stack->spec->n_services; k++) {
			const Pb__ServiceSpec *s = stack->spec->services[k];

			if (sw_streq(s->name, stack->builds[i].service) &&
			    !image_is_pinned(s->task->container->image))
				cli_warn("service %s: to build its image, use --build", s->name);
		}
}
