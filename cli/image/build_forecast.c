/*
 * What a dry run does instead of a project's builds: it asks the builder what each would give
 * (docs/protocols/build.md), and makes the stack's spec and the build_outcome say so.
 */
#include "cli/image/build_services.h"

#include "base/escape.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/image/build_order.h"
#include "cli/image/resolve.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/msg.h"

void forecast_fini(struct forecast *f)
{
	free(f->image_id);
	free(f->digest);
	free(f->doubt);
}

/* ---- what a build is compared with ---- */

static const char *digest_in(const char *name)
{
	return image_is_pinned(name) ? strchr(name, '@') + 1 : "";
}

/* Returns NULL if the service is not deployed. */
static const char *find_deployed_name(const struct service_image *image)
{
	const struct object_list *services = &image->project->facts->services;

	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)services->items[i])->spec;

		if (sw_streq(s->name, image->section->service))
			return s->task->container->image;
	}
	return NULL;
}

const Pb__Image *forecast_find_by_digest(const struct project *p, const char *digest)
{
	for (size_t i = 0; *digest != 0 && i < p->inventory.images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)p->inventory.images.items[i];
		const Pb__ImageOwner *owner = image_find_owner(image, p->stack->name, NULL);

		if (sw_streq(image->digest, digest) || sw_streq(image->image_id, digest) ||
		    (owner != NULL && sw_streq(owner->digest, digest)))
			return image;
	}
	return NULL;
}

/* Returns the image that the service runs or, if it is not deployed, its latest build. May be NULL. */
static const Pb__Image *find_earlier_image(const struct service_image *image)
{
	const struct project *p = image->project;
	const char *deployed = find_deployed_name(image);

	if (deployed != NULL && image_is_pinned(deployed))
		return forecast_find_by_digest(p, digest_in(deployed));
	return inventory_find_for_project(&p->inventory, image->section->image, p->stack->name,
					  image->section->service);
}

/* Any image that such a build makes is new to the service, whatever the sources are. */
static bool is_first_build(const struct service_image *image)
{
	const Pb__Image *earlier = find_earlier_image(image);

	return earlier != NULL ? !earlier->local : find_deployed_name(image) == NULL;
}

bool forecast_without_builder(struct service_image *image)
{
	const struct project *p = image->project;
	const char *obstacle = NULL;

	if (p->terms->is_read_only)
		obstacle = "a read-only context may not compare sources";
	else if (p->terms->asks_no_builder)
		obstacle = "no builder was asked";
	if (obstacle == NULL)
		return false;
	if (find_deployed_name(image) == NULL && find_earlier_image(image) == NULL)
		image->forecast.is_new = true;
	else
		image->forecast.doubt = sw_strdup(obstacle);
	return true;
}

/* ---- the question ---- */

static void add_base(Pb__BuildCheck *check, const char *name, const struct forecast *base)
{
	sw_autofree char *full_name = image_full_name(name);
	const char *id = base->is_new ? NULL : base->image_id;

	msg_kv_set(&check->bases, &check->n_bases, full_name, id ?: "");
}

static Pb__BuildCheck *make_check(const struct service_image *image)
{
	Pb__BuildCheck *check = msg_new(&pb__build_check__descriptor);
	const Pb__Image *earlier = find_earlier_image(image);

	/* An image without an owner may be from before release 0.4, whose cache keys were others. */
	if (earlier != NULL && earlier->n_owners > 0)
		msg_set_str(&check->earlier_image_id, earlier->image_id);
	/* A real deploy would have moved these names by now. */
	for (size_t i = 0; i < image->n_awaited; i++) {
		const struct service_image *base = image->awaited[i];

		add_base(check, base->section->image, &base->forecast);
		for (char **tag = base->section->tags; tag != NULL && *tag != NULL; tag++)
			add_base(check, *tag, &base->forecast);
	}
	return check;
}

/* ---- the answer ---- */

static bool is_base_new(const struct service_image *image, const char *name)
{
	bool is_new = false;

	for (size_t i = 0; i < image->n_awaited; i++)
		if (build_gives_name(image->awaited[i]->section, name))
			is_new = image->awaited[i]->forecast.is_new;
	return is_new;
}

static void read_cached_image(struct service_image *image, const Pb__BuildForecast *answer)
{
	struct forecast *f = &image->forecast;
	bool is_deployed = sw_streq(digest_in(find_deployed_name(image) ?: ""), answer->digest);

	f->image_id = sw_strdup(answer->image_id);
	f->digest = sw_strdup(answer->digest);
	/* A new label or command makes a new image out of cached steps. */
	f->is_new =
		!is_deployed && forecast_find_by_digest(image->project, answer->image_id) == NULL;
	if (!f->is_new && image->section->no_cache)
		f->doubt = sw_strdup("with \"no_cache\", all its steps would run again");
	else if (!f->is_new && image->section->pull)
		f->doubt = sw_strdup("with \"pull\", a registry may have a newer base image");
}

static char *explain_stop(const Pb__BuildForecast *answer)
{
	sw_autofree char *subject = sw_escape_controls(answer->subject); /* a worker has sent it */

	switch (answer->verdict) {
	case PB__BUILD_VERDICT__BUILD_STEP_MISSING:
		return sw_asprintf(
			"the builder lacks the cache of its earlier build, and would run "
			"\"%.200s\"",
			subject);
	case PB__BUILD_VERDICT__BUILD_BASE_MISSING:
		return sw_asprintf("the builder would have to fetch %.200s", subject);
	case PB__BUILD_VERDICT__BUILD_NEEDS_DOWNLOAD:
		return sw_asprintf("only a build can tell what \"%.200s\" would fetch", subject);
	case PB__BUILD_VERDICT__BUILD_BASE_UNBUILT:
		return sw_asprintf("it uses %.200s, which could not be compared", subject);
	default:
		return sw_strdup("the builder's answer is unknown to this release");
	}
}

static void read_answer(struct service_image *image, const Pb__BuildForecast *answer)
{
	bool has_new_base = answer->verdict == PB__BUILD_VERDICT__BUILD_BASE_UNBUILT &&
			    is_base_new(image, answer->subject);

	if (answer->verdict == PB__BUILD_VERDICT__BUILD_ALL_CACHED)
		read_cached_image(image, answer);
	else if (answer->verdict == PB__BUILD_VERDICT__BUILD_SOURCES_CHANGED || has_new_base ||
		 is_first_build(image))
		image->forecast.is_new = true;
	else
		image->forecast.doubt = explain_stop(answer);
}

int forecast_ask_builder(struct service_image *image, struct client *c,
			 struct build_request *request, const struct build_observer *observer,
			 struct sw_error *err)
{
	sw_automsg Pb__BuildCheck *check = make_check(image);
	sw_automsg Pb__BuildForecast *answer = NULL;

	/* The cache still shows whether the sources have changed. read_cached_image notes the rest. */
	request->start->no_cache = request->start->pull = false;
	int rc = build_run_check(c, request, check, observer, &answer, err);

	if (rc == SW_ECANCELED)
		return rc;
	/* The Dockerfile is wrong, or names a file that is missing. The real deploy would fail too. */
	if (rc == SW_EINVAL || rc == SW_ENOTFOUND)
		return sw_wrap(err, "can't build %s", image->section->service);
	if (rc == 0)
		read_answer(image, answer);
	else
		image->forecast.doubt = sw_escape_controls(err->msg);
	return 0;
}

/* ---- the services ---- */

/* A service runs its own build, or else the last one of the project that gives the name. */
static const struct service_image *find_source(const struct project *p, const Pb__ServiceSpec *s,
					       const char *name)
{
	const struct service_image *source = NULL;

	for (size_t i = 0; i < p->stack->n_builds; i++) {
		const struct service_image *image = &p->images[i];

		if (name == s->task->container->image && sw_streq(image->section->service, s->name))
			return image;
		if (!image_is_pinned(name) && build_gives_name(image->section, name))
			source = image;
	}
	return source;
}

static void add_once(char ***list, const char *name)
{
	if (!sw_strv_has(*list, name))
		*list = sw_strv_add(*list, name);
}

/* `name` points to the service's image, or to one that it mounts. */
static void apply_to_name(const struct project *p, const Pb__ServiceSpec *s, char **name,
			  struct build_outcome *ret)
{
	const struct service_image *source = **name != 0 ? find_source(p, s, *name) : NULL;

	if (source == NULL || !source->needs_build)
		return;
	const struct forecast *f = &source->forecast;

	if (f->digest != NULL && !f->is_new) {
		sw_autofree char *pinned = image_pin_to_digest(*name, f->digest);

		msg_set_str(name, pinned);
		return;
	}
	/* There is no digest to look up, so the deployed one stands in. */
	const char *deployed = resolve_find_deployed(&p->facts->services, s, *name);

	if (deployed != NULL)
		msg_set_str(name, deployed);
	else
		add_once(&ret->unbuilt_images, *name);
	if (f->is_new)
		add_once(&ret->rebuilds, s->name);
	if (name == &s->task->container->image)
		add_once(&ret->unbuilt_services, s->name);
}

void forecast_apply(const struct project *p, struct build_outcome *ret)
{
	for (size_t i = 0; i < p->stack->spec->n_services; i++) {
		const Pb__ServiceSpec *s = p->stack->spec->services[i];
		Pb__ContainerSpec *container = s->task->container;

		apply_to_name(p, s, &container->image, ret);
		for (size_t k = 0; k < container->n_mounts; k++)
			apply_to_name(p, s, &container->mounts[k]->image, ret);
	}
	for (size_t i = 0; i < p->stack->n_builds; i++) {
		const struct service_image *image = &p->images[i];

		if (image->forecast.doubt == NULL)
			continue;
		sw_autofree char *text = sw_asprintf(
			"the image of %s was not built, so the plan leaves out changes to it: %s",
			image->section->service, image->forecast.doubt);

		ret->doubts = sw_strv_add(ret->doubts, text);
	}
}
