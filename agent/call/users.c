/* Answers the part of a Volumes call that asks whom a service's program runs as. */
#include "agent/call/call.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/access.h"
#include "proto/msg.h"
#include "runtime/container/layers.h"
#include "runtime/image/store.h"

/* Returns NULL if this node lacks the image. */
static struct img_image *find_image(const struct call_env *env, const char *name)
{
	struct img_image *image = NULL;

	return img_store_get(env->images, name, &image, NULL) == 0 ? image : NULL;
}

/*
 * A new image is usually not here yet. Its earlier version then stands in for its lists of users and
 * groups, but not for its USER. Both images may be NULL.
 */
static void resolve(Pb__ProgramUser *u, const struct img_image *own,
		    const struct img_image *earlier)
{
	const struct img_image *image = own ?: earlier;
	const char *images_user = own != NULL ? own->config.user : NULL;
	const char *line = *u->user != 0 ? u->user : images_user ?: "";
	sw_auto(rt_user) struct rt_user user = {0};
	struct sw_error ignored;

	u->is_resolved = false;
	if (*u->user == 0 && own == NULL)
		return;
	if (rt_layers_resolve_user(image != NULL ? image->layer_dirs : NULL, line, u->group_add,
				   u->n_group_add, &user, &ignored) != 0)
		return;
	u->is_resolved = true;
	msg_set_str(&u->resolved_user, access_example_is_plain(line) ? line : "");
	u->uid = user.uid;
	free(u->gids);
	u->gids = take_ptr(&user.groups);
	u->n_gids = user.n_groups;
}

void users_resolve(const struct call_env *env, const Pb__VolumesRequest *request,
		   Pb__NodeUsage *reply)
{
	for (size_t i = 0; i < request->n_access && i < ACCESS_QUESTIONS_MAX; i++) {
		Pb__AccessFacts *facts = msg_clone_of(Pb__AccessFacts, request->access[i]);

		msg_add(&reply->access, &reply->n_access, facts);
		if (facts->before == NULL || facts->after == NULL)
			continue;
		struct img_image *earlier = find_image(env, facts->before->image);
		struct img_image *later = find_image(env, facts->after->image);

		resolve(facts->before, earlier, NULL);
		resolve(facts->after, later, earlier);
		img_image_free(earlier);
		img_image_free(later);
	}
}
