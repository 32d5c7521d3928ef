#include "cli/image/pull_policy.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/image/inventory.h"
#include "proto/container.h"
#include "proto/image/removed_tag.h"
#include "proto/image_name.h"
#include "proto/msg.h"

struct chooser {
	const struct compose_result *stack;
	const struct facts *facts;
	struct pull_terms terms;
	bool is_dry_run;
	char *const *unbuilt_images;
	const struct reporter *out;
};

int pull_terms_from_text(const char *text, const char *fallback, struct pull_terms *ret,
			 struct sw_error *err)
{
	static const char *const values[] = {"always",         "missing", "never",
					     "if_not_present", "policy",  NULL};

	if (text != NULL && !sw_strv_has((char *const *)values, text))
		return sw_fail(err, SW_EINVAL, "--pull %s: expected always, missing or never",
			       text);
	ret->policy = sw_streq(text ?: fallback, "always") ? RESOLVE_ALWAYS : RESOLVE_IF_CHANGED;
	if (text == NULL || sw_streq(text, "policy"))
		ret->choice = PULL_AS_FILES_SAY;
	else
		ret->choice = sw_streq(text, "never") ? PULL_FORBIDDEN : PULL_ALLOWED;
	return 0;
}

static bool has_pull_policies(const struct compose_result *stack, struct pull_terms terms)
{
	return stack->outline != NULL && terms.policy != RESOLVE_NEVER &&
	       terms.choice != PULL_POLICIES_IGNORED;
}

static bool may_pull_for(struct pull_terms terms, const Pb__ContainerSpec *container)
{
	if (terms.choice == PULL_AS_FILES_SAY)
		return !sw_streq(container->pull_policy, "never");
	return terms.choice == PULL_ALLOWED;
}

/* The spec also says "missing" for the policies that mean nothing to a node, such as `daily`. */
static bool file_says_missing(const struct compose_result *stack, const Pb__ServiceSpec *s)
{
	if (!sw_streq(s->task->container->pull_policy, "missing"))
		return false;
	for (size_t i = 0; i < stack->n_builds; i++)
		if (stack->builds[i].always && sw_streq(stack->builds[i].service, s->name))
			return false;
	return !sw_strv_has(stack->refreshed_services, s->name);
}

/* Whether the service's tags are looked up at every deploy. */
static bool is_refreshed(const struct compose_result *stack, struct pull_terms terms,
			 const Pb__ServiceSpec *s)
{
	if (!has_pull_policies(stack, terms) || terms.choice != PULL_AS_FILES_SAY)
		return terms.policy == RESOLVE_ALWAYS;
	if (terms.policy == RESOLVE_ALWAYS)
		return !file_says_missing(stack, s);
	return sw_strv_has(stack->refreshed_services, s->name);
}

bool pull_policy_is_unstated(const struct compose_result *stack, struct pull_terms terms,
			     const Pb__ServiceSpec *s)
{
	return terms.policy == RESOLVE_ALWAYS && terms.choice == PULL_AS_FILES_SAY &&
	       *s->task->container->pull_policy == 0 &&
	       !sw_strv_has(stack->refreshed_services, s->name);
}

Pb__ImageResolveRequest *pull_policy_make_lookup(const struct compose_result *stack,
						 struct pull_terms terms)
{
	const Pb__StackSpec *spec = stack->spec;
	sw_autofree Pb__ServiceSpec **fresh = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	size_t n_fresh = 0;

	if (terms.policy != RESOLVE_ALWAYS)
		return NULL;
	for (size_t i = 0; i < spec->n_services; i++)
		if (is_refreshed(stack, terms, spec->services[i]))
			fresh[n_fresh++] = spec->services[i];
	return resolve_make_lookup(stack, fresh, n_fresh);
}

/* Where `up` pulls only what is missing, an earlier `pull` must take effect even without a tag's record. */
static bool follows_pulls(void)
{
	return sw_streq(dialect()->default_pull, "missing");
}

unsigned pull_policy_needs(const struct compose_result *stack, struct pull_terms terms)
{
	bool needs_images = false;

	if (!has_pull_policies(stack, terms))
		return FACT_SERVICES;
	for (size_t i = 0; i < stack->spec->n_services; i++) {
		const Pb__ContainerSpec *c = stack->spec->services[i]->task->container;

		needs_images |= !may_pull_for(terms, c);
		needs_images |= !is_refreshed(stack, terms, stack->spec->services[i]);
		for (size_t k = 0; container_nth_image(c, k) != NULL; k++)
			needs_images |=
				resolve_count_short_id_digits(container_nth_image(c, k)) > 0;
	}
	return needs_images ? FACT_SERVICES | FACT_IMAGES | FACT_TAGS : FACT_SERVICES;
}

static const Pb__Image *find_image(const struct chooser *c, const char *name)
{
	SW_ASSERT(facts_have(c->facts, FACT_IMAGES));
	return inventory_find_image(&(struct inventory){.images = c->facts->images}, name);
}

static bool image_has_digest(const Pb__Image *image, const char *digest)
{
	bool found = sw_streq(image->digest, digest) || sw_streq(image->image_id, digest);

	for (size_t i = 0; i < image->n_names; i++)
		found |= sw_ends_with(image->names[i], digest);
	for (size_t i = 0; i < image->n_index_digests; i++)
		found |= sw_streq(image->index_digests[i], digest);
	return found;
}

static bool image_has_digest_of(const Pb__Image *image, const char *pinned_name)
{
	return image_has_digest(image, strchr(pinned_name, '@') + 1);
}

/* As in Docker, a name wins over a short ID. */
static void expand_short_id(const struct chooser *c, char **name)
{
	size_t n_digits = resolve_count_short_id_digits(*name), n_matches = 0;
	sw_autofree char *prefix = sw_asprintf("sha256:%.*s", (int)n_digits, *name);
	const char *id = NULL;

	if (n_digits == 0 || find_image(c, *name) != NULL)
		return;
	for (size_t i = 0; i < c->facts->images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)c->facts->images.items[i];

		if (sw_skip_prefix(image->image_id, prefix) != NULL) {
			id = image->image_id;
			n_matches++;
		}
	}
	if (n_matches == 1)
		msg_set_str(name, id);
}

static const char *digest_in_cluster(const Pb__Image *image)
{
	return *image->digest != 0 && !image->digest_unconfirmed ? image->digest : image->image_id;
}

static void pin_name(char **name, const char *digest)
{
	sw_autofree char *pinned = image_pin_to_digest(*name, digest);

	msg_set_str(name, pinned);
}

/* Whether the image was pulled from the tag's repository, or pushed to it. */
static bool is_in_repository_of(const Pb__Image *image, const char *tag)
{
	sw_autofree char *repository = image_full_name(tag);

	*strrchr(repository, ':') = 0;
	for (size_t i = 0; i < image->n_names; i++) {
		const char *rest = sw_skip_prefix(image->names[i], repository);

		if (rest != NULL && *rest == '@')
			return true;
	}
	return false;
}

/* Whether the image got the tag from a build or a load, so that the managers may prefer it. */
static bool is_made_here(const struct chooser *c, const Pb__Image *image, const char *tag)
{
	return image->local && (c->stack->n_builds > 0 || !is_in_repository_of(image, tag));
}

static bool is_on_some_node(const struct chooser *c, const char *digest)
{
	for (size_t i = 0; i < c->facts->images.n_items; i++)
		if (image_has_digest((const Pb__Image *)c->facts->images.items[i], digest))
			return true;
	return false;
}

static const Pb__ImageTag *find_record(const struct chooser *c, const char *name)
{
	sw_autofree char *full_name = image_full_name(name);

	SW_ASSERT(facts_have(c->facts, FACT_TAGS));
	for (size_t i = 0; i < c->facts->tags.n_items; i++) {
		const Pb__ImageTag *tag = (const Pb__ImageTag *)c->facts->tags.items[i];

		if (sw_streq(tag->name, full_name))
			return tag;
	}
	return NULL;
}

/*
 * Returns what the tag means on this cluster. Returns NULL if that is not on record, if the image is
 * missing, or if a build or a load decides.
 */
static const Pb__ImageTag *find_tag(const struct chooser *c, const char *name)
{
	const Pb__Image *named = find_image(c, name);
	const Pb__ImageTag *tag = find_record(c, name);

	if (named != NULL && is_made_here(c, named, name))
		return NULL;
	return tag != NULL && is_on_some_node(c, tag->digest) ? tag : NULL;
}

bool pull_policy_has_image(const struct facts *facts, const struct compose_result *stack,
			   const struct object_list *deployed_services, const Pb__ServiceSpec *s)
{
	const struct chooser c = {.stack = stack, .facts = facts};
	const char *name = s->task->container->image;
	const char *deployed = resolve_find_deployed(deployed_services, s, name);
	const Pb__Image *named = find_image(&c, name);

	/* A task that finds its digest on the node pulls nothing, so no node need have the tag. */
	if (find_tag(&c, name) != NULL || (named != NULL && named->n_nodes > 0))
		return true;
	/* A limited operator gets no record of tags, and images from before format 0.5 have none. */
	bool lacks_records = facts->tags.n_items == 0;

	return lacks_records && deployed != NULL && image_is_pinned(deployed) &&
	       is_on_some_node(&c, strchr(deployed, '@') + 1);
}

/* Pins *name to what the nodes have under that tag, so that no registry has a say. */
static int use_present_image(const struct chooser *c, char **name, const char *deployed,
			     struct sw_error *err)
{
	const Pb__ImageTag *tag = find_tag(c, *name);
	const Pb__Image *image = find_image(c, *name);

	if (tag != NULL) {
		pin_name(name, tag->digest);
		return 0;
	}
	if (deployed != NULL && (image == NULL || image_has_digest_of(image, deployed))) {
		msg_set_str(name, deployed);
		return 0;
	}
	/* The real deploy may build it. A node obeys the file's policy itself, and may have the tag. */
	if (image == NULL && (c->is_dry_run || c->terms.choice != PULL_FORBIDDEN))
		return 0;
	if (image == NULL)
		return sw_fail(err, SW_ENOTFOUND, "No such image: %s (--pull never)", *name);
	pin_name(name, digest_in_cluster(image));
	return 0;
}

/* Whether a deployed service is to take the image that its tag means. */
static bool follows_tag(const struct chooser *c, const Pb__ServiceSpec *s, const Pb__ImageTag *tag)
{
	/* Where the others follow the registry at every deploy, they must not take this one along. */
	if (c->terms.policy == RESOLVE_ALWAYS && !tag->is_by_hand)
		return false;
	/* A later change may have been a rollback, or an update that could not move the tag. */
	for (size_t i = 0; i < c->facts->services.n_items; i++) {
		const Pb__Service *deployed = (const Pb__Service *)c->facts->services.items[i];

		if (sw_streq(deployed->spec->name, s->name))
			return tag->version > deployed->spec_version;
	}
	return true;
}

static bool has_lost_its_tag(const struct chooser *c, const Pb__ServiceSpec *s, const char *name)
{
	const Pb__ImageTag *tag = find_record(c, name);

	return tag != NULL && sw_streq(tag->digest, REMOVED_TAG_DIGEST) && follows_tag(c, s, tag);
}

/*
 * Handles an image under the policy `missing`. Pins *name, unless the managers are to choose, and then
 * returns false. `deployed` may be NULL.
 */
static bool pin_without_registry(const struct chooser *c, const Pb__ServiceSpec *s, char **name,
				 const char *deployed)
{
	const Pb__ImageTag *tag = find_tag(c, *name);

	if (tag != NULL && (deployed == NULL || follows_tag(c, s, tag))) {
		pin_name(name, tag->digest);
		return true;
	}
	if (deployed == NULL || has_lost_its_tag(c, s, *name))
		return false;
	const Pb__Image *named = tag == NULL ? find_image(c, *name) : NULL;
	bool is_another = named != NULL && !image_has_digest_of(named, deployed);

	/* Without a record, a task may have moved the nodes' tag backward, so the managers look it up. */
	if (is_another && (follows_pulls() || is_made_here(c, named, *name)))
		return false;
	msg_set_str(name, deployed);
	return true;
}

char *pull_policy_find_present(const struct facts *facts, const struct compose_result *stack,
			       const Pb__ServiceSpec *s)
{
	const struct chooser c = {stack, facts, {.policy = RESOLVE_ALWAYS}};
	const char *image = s->task->container->image;
	sw_autofree char *name = sw_strdup(image);

	if (!pin_without_registry(&c, s, &name, resolve_find_deployed(&facts->services, s, image)))
		return NULL;
	return take_ptr(&name);
}

/* Pins *name to the deployed release's image, if there is one. */
static bool keep_released(const struct chooser *c, const Pb__ServiceSpec *s, char **name)
{
	const char *released = resolve_find_released(&c->facts->services, s, *name);

	if (released == NULL)
		return false;
	const Pb__ImageTag *tag = facts_have(c->facts, FACT_TAGS) ? find_tag(c, *name) : NULL;

	if (tag != NULL && tag->is_by_hand && !sw_ends_with(released, tag->digest))
		reporter_warn(c->out,
			      "another %s has been pulled, but the deployed one is used; for the "
			      "registry's, add \"--pull always\"",
			      *name);
	msg_set_str(name, released);
	return true;
}

/* Handles one of the service's images, and sets *looks_up if the managers are to find its digest. */
static int choose_image(const struct chooser *c, const Pb__ServiceSpec *s, char **name,
			bool *looks_up, struct sw_error *err)
{
	expand_short_id(c, name);
	if (**name == 0 || image_is_pinned(*name) || sw_skip_prefix(*name, "sha256:") != NULL)
		return 0;
	if (c->terms.keeps_deployed && keep_released(c, s, name))
		return 0;
	const char *deployed = resolve_find_deployed(&c->facts->services, s, *name);

	if (!may_pull_for(c->terms, s->task->container))
		return use_present_image(c, name, deployed, err);
	if (is_refreshed(c->stack, c->terms, s) || sw_strv_has(c->unbuilt_images, *name))
		return 0;
	if (!pin_without_registry(c, s, name, deployed))
		*looks_up |= deployed != NULL;
	return 0;
}

static int choose_for_service(const struct chooser *c, const Pb__ServiceSpec *s, bool *looks_up,
			      struct sw_error *err)
{
	Pb__ContainerSpec *container = s->task->container;
	const char *contrary = may_pull_for(c->terms, container) ? "never" : "always";
	int rc;

	/* Otherwise the node would disobey --pull. */
	if (c->terms.choice != PULL_AS_FILES_SAY && sw_streq(container->pull_policy, contrary))
		msg_set_str(&container->pull_policy, "missing");
	rc = choose_image(c, s, &container->image, looks_up, err);
	for (size_t i = 0; rc == 0 && i < container->n_mounts; i++)
		rc = choose_image(c, s, &container->mounts[i]->image, looks_up, err);
	return rc;
}

/*
 * Returns the services that would follow their tags if it were not for their `pull_policy`. This must
 * precede the pinning, after which an image that the file has pinned looks like any other.
 */
static size_t list_held_services(const struct chooser *c, Pb__ServiceSpec **ret)
{
	const Pb__StackSpec *spec = c->stack->spec;
	size_t n = 0;

	for (size_t i = 0; c->terms.policy == RESOLVE_ALWAYS && i < spec->n_services; i++)
		if (!is_refreshed(c->stack, c->terms, spec->services[i]) &&
		    !image_is_pinned(spec->services[i]->task->container->image))
			ret[n++] = spec->services[i];
	return n;
}

int pull_policy_resolve(const struct resolver *r, const struct compose_result *stack,
			struct pull_terms terms, bool is_dry_run, struct sw_error *err)
{
	const Pb__StackSpec *spec = stack->spec;
	const struct chooser c = {stack, r->facts, terms, is_dry_run, r->unbuilt_images, r->out};
	sw_autofree Pb__ServiceSpec **fresh = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	sw_autofree Pb__ServiceSpec **others = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	sw_autofree Pb__ServiceSpec **held = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	size_t n_fresh = 0, n_others = 0, n_held = list_held_services(&c, held);
	enum resolve_policy policy_of_others =
		terms.policy == RESOLVE_NEVER ? RESOLVE_NEVER : RESOLVE_IF_CHANGED;
	struct resolver for_fresh = *r, for_others = *r;

	for_fresh.unchecked_tags = for_others.unchecked_tags = NULL;
	for (size_t i = 0; i < spec->n_services; i++) {
		bool looks_up = is_refreshed(stack, terms, spec->services[i]);

		if (looks_up) /* under "missing", no command promises the registry's image */
			for_fresh.unchecked_tags = r->unchecked_tags;
		if (has_pull_policies(stack, terms) &&
		    choose_for_service(&c, spec->services[i], &looks_up, err) != 0)
			return err->code;
		if (looks_up)
			fresh[n_fresh++] = spec->services[i];
		else
			others[n_others++] = spec->services[i];
	}
	if (resolve_images(&for_fresh, fresh, n_fresh, RESOLVE_ALWAYS, err) != 0 ||
	    resolve_images(&for_others, others, n_others, policy_of_others, err) != 0)
		return err->code;
	resolve_warn_of_newer_images(r, held, n_held);
	return 0;
}
