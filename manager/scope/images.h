/**
 * Which images a project may use. A limited operator's build gets a label with the project's name
 * (Image.project), and no tag on any node or in Image.names. Its names exist only in its ImageOwner,
 * so they mean nothing to other projects. Here, "built" includes loaded.
 */
#pragma once

#include "manager/store/store.h"

/* The phrases for Project.given. A reference follows the first, and a repository the second. */
#define BUILT_IMAGE_USE "built image "
#define LOGIN_USE       "the cluster's login for "

bool scope_image_is_built(const Pb__Image *image);
bool scope_image_is_own(const Pb__Image *image, const char *project);
/** Whether the project owns the image, or has been given it. */
bool scope_may_use_image(const struct store *store, const char *project, const Pb__Image *image);
/** Whether a node may take the reference to mean this image. */
bool scope_image_matches(const Pb__Image *image, const char *reference);
/** Whether the reference may stand for an image that was built, but not for this project. */
bool scope_image_is_foreign(const struct store *store, const char *project, const char *reference);
/** Returns the project's latest build with that tag, or NULL. */
const Pb__Image *scope_find_own_build(const struct store *store, const char *project,
				      const char *reference);
/**
 * Sets *ret to the built image that the reference means to the project, or to NULL if it means a
 * registry's. Fails with SW_EDENIED if the project may not use it.
 */
int scope_find_image(const struct store *store, const char *project, const char *reference,
		     const Pb__Image **ret, struct sw_error *err) SW_MUST_CHECK;
/** Whether the cluster has a login for the reference that the project has not been given. */
bool scope_lacks_login(const struct store *store, const char *project, const char *reference);
/** Whether a limited operator may have put the reference's digest into a spec, after any tag. */
bool scope_has_pinned(const struct store *store, const char *reference);
