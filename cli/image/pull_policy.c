#include "cli/image/pull_policy.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/image/inventory.h"
#include "proto/image_name.h"
#include "proto/msg.h"

enum { SHORT_ID_DIGITS = 12 };

struct chooser {
	struct cli *cli;
	const struct compose_result *stack;
	const struct object_list *deployed_services;
	struct inventory inventory; /* only the images, and only once they are needed */
	bool has_inventory;
};

static void chooser_fini(struct chooser *c)
{
	inventory_fini(&c->inventory);
}

static int fetch_images(struct chooser *c, struct sw_error *err)
{
	if (c->has_inventory)
		return 0;
	c->has_inventory = true;
	return cli_fetch_all(c->cli, PB__KIND__KIND_IMAGE, &c->inventory.images, err);
}

bool pull_is_forbidden(const struct cli *cli)
{
	return sw_streq(cli_option_value(cli, "pull") ?: "", "never");
}

static bool image_has_digest_of(const Pb__Image *image, const char *pinned_name)
{
	const char *digest = strchr(pinned_name, '@') + 1;
	bool found = sw_streq(image->digest, digest) || sw_streq(image->image_id, digest);

	for (size_t i = 0; i < image->n_names; i++)
		found |= sw_ends_with(image->names[i], digest);
	for (size_t i = 0; i < image->n_index_digests; i++)
		found |= sw_streq(image->index_digests[i], digest);
	return found;
}

/* The loader has taken a short ID for a name, and given it a tag. As in Docker, a name wins. */
static int expand_short_id(struct chooser *c, char **name, struct sw_error *err)
{
	size_t n_digits = strspn(*name, "0123456789abcdef"), n_matches = 0;
	sw_autofree char *prefix = sw_asprintf("sha256:%.*s", (int)n_digits, *name);
	const char *id = NULL;

	if (n_digits < SHORT_ID_DIGITS || !sw_streq(*name + n_digits, ":latest"))
		return 0;
	if (fetch_images(c, err) != 0)
		return err->code;
	for (size_t i = 0; i < c->inventory.images.n_items; i++) {
		const Pb__Image *image = (const Pb__Image *)c->inventory.images.items[i];

		if (sw_skip_prefix(image->image_id, prefix) != NULL) {
			id = image->image_id;
			n_matches++;
		}
	}
	if (n_matches == 1 && inventory_find_image(&c->inventory, *name) == NULL)
		msg_set_str(name, id);
	return 0;
}

/* Pins *name to what the nodes have under that tag, so that no registry has a say. */
static int use_present_image(struct chooser *c, char **name, const char *deployed,
			     struct sw_error *err)
{
	if (fetch_images(c, err) != 0)
		return err->code;
	const Pb__Image *image = inventory_find_image(&c->inventory, *name);

	if (deployed != NULL && (image == NULL || image_has_digest_of(image, deployed))) {
		msg_set_str(name, deployed);
		return 0;
	}
	/* The real deploy may build it. A node obeys the file's policy itself, and may have the tag. */
	if (image == NULL && (cli_flag_is_on(c->cli, "dry-run") || !pull_is_forbidden(c->cli)))
		return 0;
	if (image == NULL)
		return sw_fail(err, SW_ENOTFOUND, "No such image: %s (--pull never)", *name);
	bool has_digest = *image->digest != 0 && !image->digest_unconfirmed;
	sw_autofree char *pinned =
		image_pin_to_digest(*name, has_digest ? image->digest : image->image_id);

	msg_set_str(name, pinned);
	return 0;
}

/*
 * Handles one of the service's images, and sets *looks_up if its tag has moved on the nodes. Where
 * `up` pulls only what is missing, that is how an earlier `pull` or `build` takes effect.
 */
static int choose_image(struct chooser *c, const Pb__ServiceSpec *s, char **name, bool may_pull,
			bool *looks_up, struct sw_error *err)
{
	bool follows_pulls = sw_streq(dialect()->default_pull, "missing");

	if (expand_short_id(c, name, err) != 0)
		return err->code;
	if (**name == 0 || image_is_pinned(*name) || sw_skip_prefix(*name, "sha256:") != NULL)
		return 0;
	const char *deployed = resolve_find_deployed(c->deployed_services, s, *name);

	if (!may_pull)
		return use_present_image(c, name, deployed, err);
	if (*looks_up || deployed == NULL || (!follows_pulls && c->stack->n_builds == 0))
		return 0;
	if (fetch_images(c, err) != 0)
		return err->code;
	const Pb__Image *image = inventory_find_image(&c->inventory, *name);

	*looks_up = image != NULL && (follows_pulls || image->local) &&
		    !image_has_digest_of(image, deployed);
	return 0;
}

static int choose_for_service(struct chooser *c, const Pb__ServiceSpec *s, bool *looks_up,
			      struct sw_error *err)
{
	Pb__ContainerSpec *container = s->task->container;
	const char *option = cli_option_value(c->cli, "pull") ?: "policy";
	bool follows_file = sw_streq(option, "policy");
	bool may_pull = !sw_streq(follows_file ? container->pull_policy : option, "never");
	int rc;

	if (follows_file)
		*looks_up |= sw_strv_has(c->stack->refreshed_services, s->name);
	else if (sw_streq(container->pull_policy, may_pull ? "never" : "always"))
		msg_set_str(&container->pull_policy,
			    "missing"); /* or the node would disobey --pull */
	rc = choose_image(c, s, &container->image, may_pull, looks_up, err);
	for (size_t i = 0; rc == 0 && i < container->n_mounts; i++)
		rc = choose_image(c, s, &container->mounts[i]->image, may_pull, looks_up, err);
	return rc;
}

int pull_policy_resolve(struct cli *cli, const struct compose_result *stack,
			const struct object_list *deployed_services, enum resolve_policy policy,
			const Pb__ImageResolveRequest *early, struct sw_error *err)
{
	const Pb__StackSpec *spec = stack->spec;
	sw_auto(chooser) struct chooser c = {cli, stack, deployed_services};
	sw_autofree Pb__ServiceSpec **fresh = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	sw_autofree Pb__ServiceSpec **others = sw_new_n(Pb__ServiceSpec *, spec->n_services + 1);
	bool has_pull_policies = stack->outline != NULL && policy != RESOLVE_NEVER &&
				 cli_option_value(cli, "resolve-image") == NULL;
	size_t n_fresh = 0, n_others = 0;

	for (size_t i = 0; i < spec->n_services; i++) {
		bool looks_up = policy == RESOLVE_ALWAYS;

		if (has_pull_policies &&
		    choose_for_service(&c, spec->services[i], &looks_up, err) != 0)
			return err->code;
		if (looks_up)
			fresh[n_fresh++] = spec->services[i];
		else
			others[n_others++] = spec->services[i];
	}
	return resolve_remaining_images(cli, fresh, n_fresh, deployed_services, RESOLVE_ALWAYS,
					early, err)
		       ?: resolve_images(cli, others, n_others, deployed_services, policy, err);
}
