#include "agent/image/foreign.h"

#include "base/digest.h"
#include "base/mem.h"
#include "runtime/image/registry.h"

/* Sets *ret to a reference by digest. `text` is an index, or the image's only manifest. */
static int choose_manifest(const struct img_ref *ref, const char *media_type, const char *text,
			   size_t len, const struct bld_platform *platform, char **ret,
			   struct sw_error *err)
{
	const struct img_platform wanted = {"linux", (char *)platform->arch,
					    (char *)platform->variant};
	sw_auto(img_index) struct img_index index = {0};
	const struct img_descriptor *chosen;
	char hex[SW_SHA256_HEX_SIZE];

	if (!img_is_index(media_type, text, len)) {
		*ret = sw_asprintf("%s/%s@sha256:%s", ref->domain, ref->path,
				   sw_sha256_hex(text, len, hex));
		return 0;
	}
	if (img_index_parse(text, len, &index, err) != 0)
		return err->code;
	chosen = img_index_choose_manifest(&index, &wanted);
	if (chosen == NULL)
		return sw_fail(err, SW_ENOTFOUND, "the registry has no such image");
	*ret = sw_asprintf("%s/%s@%s", ref->domain, ref->path, chosen->digest);
	return 0;
}

static int ask_registry(const struct lookup *l, const struct bld_platform *platform,
			const atomic_bool *cancel, char **ret, struct sw_error *err)
{
	sw_autofree char *text = NULL, *media_type = NULL;
	sw_auto(img_ref) struct img_ref ref = {0};
	struct img_registry *registry;
	size_t len = 0;
	int rc = img_ref_parse_canonical(l->name, &ref, err);

	if (rc != 0)
		return rc;
	registry = img_registry_new(&ref, l->env->registries, l->auth, cancel);
	rc = img_registry_get_manifest(registry, ref.digest ?: ref.tag, &text, &len, &media_type,
				       err);
	img_registry_free(registry);
	return rc ?: choose_manifest(&ref, media_type, text, len, platform, ret, err);
}

int foreign_get_image(const struct lookup *l, const struct bld_platform *platform,
		      const atomic_bool *cancel, struct img_image **ret, struct sw_error *err)
{
	sw_autofree char *pinned = NULL;
	struct lookup lookup = *l;

	lookup.pull = LOOKUP_NEVER_PULL;
	if (l->pull != LOOKUP_ALWAYS_PULL && lookup_get_image(&lookup, ret, err) == 0) {
		const struct img_platform *stated = &(*ret)->config.platform;
		const struct bld_platform found = bld_platform_of(stated->arch, stated->variant);

		/* A registry's image of the same name must not stand in for one that was built here. */
		if ((*ret)->built_or_loaded || bld_platform_accepts(platform, &found))
			return 0;
		img_image_free(take_ptr(ret));
	}
	if (ask_registry(l, platform, cancel, &pinned, err) != 0)
		return sw_wrap(err, "%s for %s", l->name, platform->name);
	lookup.name = pinned;
	lookup.pull = LOOKUP_PULL_IF_MISSING;
	return lookup_get_image(&lookup, ret, err);
}
