#include "cli/build_stack.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/build.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <stdio.h>
#include <unistd.h>

static void fill_request(struct build_request *b, const struct compose_build *build)
{
	Pb__BuildStart *s = b->start;

	for (char **arg = build->args; arg != NULL && *arg != NULL; arg++)
		build_add_string(&s->args, &s->n_args, *arg);
	for (char **label = build->labels; label != NULL && *label != NULL; label++)
		build_add_string(&s->labels, &s->n_labels, *label);
	build_add_string(&s->tags, &s->n_tags, build->image);
	for (char **tag = build->tags; tag != NULL && *tag != NULL; tag++)
		build_add_string(&s->tags, &s->n_tags, *tag);
	msg_set_str(&s->target, build->target);
	msg_set_str(&s->network, build->network);
	s->no_cache = build->no_cache;
	s->pull = build->pull;
}

static int read_files(struct build_request *b, const struct compose_build *build,
		      struct sw_error *err)
{
	sw_autofree char *path = NULL;

	if (*build->dockerfile_inline != 0) {
		struct bld_ignore *ignore;
		int rc;

		b->start->text =
			(ProtobufCBinaryData){strlen(build->dockerfile_inline),
					      (uint8_t *)sw_strdup(build->dockerfile_inline)};
		msg_set_str(&b->start->file, "dockerfile_inline");
		path = sw_asprintf("%s/Dockerfile", build->context);
		rc = build_ignore_read(build->context, path, &ignore, err);
		if (rc == 0)
			rc = build_add_files(b, "", build->context, ignore, err);
		bld_ignore_free(ignore);
		return rc;
	}
	if (*build->dockerfile != 0)
		path = *build->dockerfile == '/'
			       ? sw_strdup(build->dockerfile)
			       : sw_asprintf("%s/%s", build->context, build->dockerfile);
	return build_read_inputs(b, build->context, path, err);
}

static int build_service_image(struct cli *cli, const struct compose_build *build,
			       Pb__ImageSummary **ret, struct sw_error *err)
{
	struct build_request b = build_request_new();
	int rc;

	fill_request(&b, build);
	b.quiet = cli_flag(cli, "quiet");
	b.live = isatty(STDERR_FILENO);
	b.via_manager = cli_is_remote(cli);
	rc = read_files(&b, build, err);
	if (rc == 0)
		rc = build_run(cli, &b, ret, err);
	build_request_fini(&b);
	return rc < 0 ? sw_wrap(err, "failed to build %s", build->service) : 0;
}

/* Pins the service's image to the digest that was just built. */
static void pin_built_image(Pb__StackSpec *spec, const struct compose_build *build,
			    const Pb__ImageSummary *image)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		Pb__ContainerSpec *container = spec->services[i]->task->container;

		if (!sw_streq(spec->services[i]->name, build->service) || *image->digest == 0)
			continue;
		sw_autofree char *pinned = image_pin(container->image, image->digest);

		msg_set_str(&container->image, pinned);
	}
}

int build_stack_images(struct cli *cli, struct compose_result *r, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < r->n_builds; i++) {
		Pb__ImageSummary *image = NULL;

		rc = build_service_image(cli, &r->builds[i], &image, err);
		if (rc == 0)
			pin_built_image(r->spec, &r->builds[i], image);
		if (rc == 0 && !cli_flag(cli, "quiet"))
			printf("Built %s: %.19s\n", r->builds[i].image, image->id);
		msg_free(image != NULL ? &image->base : NULL);
	}
	return rc;
}

void build_stack_warn_unbuilt(const struct compose_result *r)
{
	for (size_t i = 0; i < r->n_builds; i++)
		for (size_t k = 0; k < r->spec->n_services; k++) {
			const Pb__ServiceSpec *s = r->spec->services[k];

			if (sw_streq(s->name, r->builds[i].service) &&
			    !image_is_pinned(s->task->container->image))
				cli_warn("service %s: "
					 "to build its image, use `stack deploy --build`",
					 s->name);
		}
}
