#include "cli/build_stack.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/build.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <stdio.h>
#include <unistd.h>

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
	msg_set_str(&s->target, section->target);
	msg_set_str(&s->network, section->network);
	s->no_cache = section->no_cache;
	s->pull = section->pull;
}

static int read_dockerfile_and_context(struct build_request *request,
				       const struct compose_build *section, struct sw_error *err)
{
	sw_autofree char *path = NULL;

	if (*section->dockerfile_inline != 0) {
		struct bld_ignore *ignore;
		int rc;

		request->start->dockerfile_text =
			(ProtobufCBinaryData){strlen(section->dockerfile_inline),
					      (uint8_t *)sw_strdup(section->dockerfile_inline)};
		msg_set_str(&request->start->dockerfile_path, "dockerfile_inline");
		path = sw_asprintf("%s/Dockerfile", section->context);
		rc = build_context_read_dockerignore(section->context, path, &ignore, err);
		if (rc == 0)
			rc = build_add_dir_context(request, "", section->context, ignore, err);
		bld_ignore_free(ignore);
		return rc;
	}
	if (*section->dockerfile != 0)
		path = *section->dockerfile == '/'
			       ? sw_strdup(section->dockerfile)
			       : sw_asprintf("%s/%s", section->context, section->dockerfile);
	return build_read_inputs(request, section->context, path, err);
}

static int build_service_image(struct cli *cli, const struct compose_build *section,
			       Pb__ImageSummary **ret, struct sw_error *err)
{
	struct build_request request = build_request_new();
	int rc;

	fill_request(&request, section);
	request.quiet = cli_flag_is_on(cli, "quiet");
	request.live_progress = isatty(STDERR_FILENO);
	request.via_manager = cli_is_remote(cli);
	rc = read_dockerfile_and_context(&request, section, err);
	if (rc == 0)
		rc = build_run(cli, &request, ret, err);
	build_request_fini(&request);
	return rc < 0 ? sw_wrap(err, "failed to build %s", section->service) : 0;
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

int build_stack_images(struct cli *cli, struct compose_result *stack, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < stack->n_builds; i++) {
		Pb__ImageSummary *image = NULL;

		rc = build_service_image(cli, &stack->builds[i], &image, err);
		if (rc == 0)
			pin_built_image(stack->spec, &stack->builds[i], image);
		if (rc == 0 && !cli_flag_is_on(cli, "quiet"))
			printf("Built %s: %.19s\n", stack->builds[i].image, image->id);
		msg_free(image != NULL ? &image->base : NULL);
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
				cli_warn("service %s: "
					 "to build its image, use \"stack deploy --build\"",
					 s->name);
		}
}
