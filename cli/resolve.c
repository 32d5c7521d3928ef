#include "cli/resolve.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "cli/registry_auth.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <string.h>

int resolve_parse_policy(const char *word, enum resolve_policy *ret, struct sw_error *err)
{
	static const char *const words[] = {"always", "changed", "never"};

	*ret = RESOLVE_ALWAYS;
	for (size_t i = 0; word != NULL && i < SW_COUNT(words); i++)
		if (sw_streq(word, words[i])) {
			*ret = (enum resolve_policy)i;
			return 0;
		}
	return word == NULL
		       ? 0
		       : sw_fail(err, SW_EINVAL,
				 "--resolve-image %s: expected always, changed or never", word);
}

/*
 * Finds the existing service with the same name as `spec`. Returns that service's image if the
 * image is pinned to a digest and has the same tag as the image in `spec`. Otherwise returns NULL.
 */
static const char *deployed_image(const struct objects *existing, const Pb__ServiceSpec *spec)
{
	for (size_t i = 0; i < existing->n; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)existing->items[i])->spec;
		const char *image = s->task->container->image;

		if (sw_streq(s->name, spec->name))
			return image_is_pinned(image) &&
					       image_same_tag(image, spec->task->container->image)
				       ? image
				       : NULL;
	}
	return NULL;
}

static void warn_unresolved(const char *image, const char *deployed,
			    const Pb__ResolvedImage *resolved)
{
	if (*resolved->error == 0)
		return;
	if (!resolved->unverified && *resolved->pinned != 0)
		cli_warn("image %s: %s", image, resolved->error);
	else if (deployed != NULL)
		cli_warn("image %s: %s; the service keeps its current version", image,
			 resolved->error);
	else if (resolved->unverified)
		cli_warn("image %s: %s; using the version already on the nodes", image,
			 resolved->error);
	else
		cli_warn("image %s could not be resolved to a digest: %s. Each node will pull it "
			 "by its tag, so nodes may run different versions of it",
			 image, resolved->error);
}

/* Each image name is looked up once, no matter how many services use it. */
static int request_digests(struct cli *cli, const struct sw_strmap *names,
			   Pb__ImageResolveReply **ret, struct sw_error *err)
{
	Pb__ImageResolveRequest *req = sw_new(Pb__ImageResolveRequest);
	struct client *c;
	int rc = cli_client(cli, &c, err);

	pb__image_resolve_request__init(req);
	for (size_t i = 0; i < names->n; i++) {
		Pb__ImageToResolve *image = sw_new(Pb__ImageToResolve);
		sw_autofree char *auth = registry_auth_for_image(names->entries[i].key);

		pb__image_to_resolve__init(image);
		msg_set_str(&image->name, names->entries[i].key);
		msg_set_str(&image->auth, auth != NULL ? auth : "");
		msg_add(&req->images, &req->n_images, image);
	}
	if (rc == 0)
		rc = client_call(c, METHOD_ImageResolve, &req->base, ret, err);
	msg_free(&req->base);
	if (rc == 0 && (*ret)->n_images != names->n)
		rc = sw_fail(err, SW_ECORRUPT,
			     "the manager returned the wrong number of images (%zu, not %zu)",
			     (*ret)->n_images, names->n);
	return rc;
}

static bool digest_matches(const Pb__ResolvedImage *resolved, const char *pinned_image)
{
	for (size_t i = 0; i < resolved->n_digests; i++)
		if (sw_streq(resolved->digests[i], strchr(pinned_image, '@') + 1))
			return true;
	return false;
}

/*
 * Replaces *image with the resolved reference. `deployed` is the service's current reference, or
 * NULL. If the lookup failed or found the same content, *image is set to `deployed` instead.
 */
static void pin_image(char **image, const Pb__ResolvedImage *resolved, const char *deployed)
{
	warn_unresolved(*image, deployed, resolved);
	if (deployed != NULL &&
	    (*resolved->pinned == 0 || resolved->unverified || digest_matches(resolved, deployed)))
		msg_set_str(image, deployed);
	else if (*resolved->pinned != 0)
		msg_set_str(image, resolved->pinned);
}

/*
 * Whether the image must be looked up. A pinned image, such as one just built, is looked up only to
 * compare it with `deployed`.
 */
static bool needs_lookup(const char *image, const char *deployed, enum resolve_policy policy)
{
	if (image_is_pinned(image))
		return deployed != NULL && !sw_streq(deployed, image);
	return policy == RESOLVE_ALWAYS || (policy == RESOLVE_CHANGED && deployed == NULL);
}

int resolve_images(struct cli *cli, Pb__ServiceSpec *const *specs, size_t n,
		   const struct objects *existing, enum resolve_policy policy, struct sw_error *err)
{
	struct sw_strmap names = {0};
	Pb__ImageResolveReply *reply = NULL;
	int rc = 0;

	for (size_t i = 0; i < n; i++) {
		char **image = &specs[i]->task->container->image;
		const char *deployed = deployed_image(existing, specs[i]);

		if (needs_lookup(*image, deployed, policy))
			sw_strmap_set(&names, *image, cli); /* only the key matters */
		else if (deployed != NULL)
			msg_set_str(image, deployed);
	}
	if (names.n > 0)
		rc = request_digests(cli, &names, &reply, err);
	for (size_t k = 0; rc == 0 && reply != NULL && k < names.n; k++)
		for (size_t i = 0; i < n; i++) {
			char **image = &specs[i]->task->container->image;

			if (sw_streq(*image, names.entries[k].key))
				pin_image(image, reply->images[k],
					  deployed_image(existing, specs[i]));
		}
	if (reply != NULL)
		msg_free(&reply->base);
	sw_strmap_fini(&names, NULL);
	return rc;
}

int resolve_service_image(struct cli *cli, Pb__ServiceSpec *spec, struct sw_error *err)
{
	static const struct objects no_services;

	return resolve_images(cli, &spec, 1, &no_services,
			      cli_flag(cli, "no-resolve-image") ? RESOLVE_NEVER : RESOLVE_ALWAYS,
			      err);
}
