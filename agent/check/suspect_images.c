#include "agent/check/suspect_images.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/image_name.h"
#include "runtime/image/verify.h"

enum {
	WAITING_MAX = 64,
	/* Other tasks that had begun on the damaged layers fail a little later. */
	MEMORY_MS = 10000,
};

struct suspect_images {
	uv_loop_t *loop;
	struct img_store *store;
	struct sw_check *check;
	char **waiting;
	struct sw_job job;
	char **names;            /* the job's input */
	struct sw_strmap found;  /* its result: name -> text */
	struct sw_strmap damage; /* the last result that was not empty */
	uint64_t damage_ms;
};

static void verify_in_thread(struct sw_job *j)
{
	struct suspect_images *s = container_of(j, struct suspect_images, job);

	for (char **name = s->names; *name != NULL; name++) {
		sw_autofree char *shown = image_display_name(*name);
		struct sw_error err = {0};
		bool is_damaged = false;

		/* An image that can't be checked is not known to be the cause. */
		(void)!img_store_verify_image(s->store, *name, &is_damaged, &err);
		if (is_damaged)
			sw_strmap_set(&s->found, *name,
				      sw_asprintf("in its copy of %s, %s", shown, err.msg));
	}
}

static void images_on_verified(struct sw_job *j)
{
	struct suspect_images *s = container_of(j, struct suspect_images, job);

	sw_strv_free(take_ptr(&s->names));
	sw_check_finish(s->check, NULL);
	if (s->found.n_entries == 0)
		return;
	sw_strmap_fini(&s->damage, free);
	s->damage = s->found;
	s->damage_ms = sw_mono_ms();
	s->found = (struct sw_strmap){0};
}

void suspect_images_begin(void *part, struct sw_check *c)
{
	struct suspect_images *s = part;

	s->check = c;
	s->names = take_ptr(&s->waiting);
	if (s->names != NULL)
		sw_job_start_on_own_thread(&s->job, s->loop, NULL, verify_in_thread,
					   images_on_verified);
	else
		sw_check_finish(c, NULL);
}

void suspect_images_add(struct suspect_images *s, const char *name)
{
	if (*name != 0 && !sw_strv_has(s->waiting, name) && sw_strv_len(s->waiting) < WAITING_MAX)
		s->waiting = sw_strv_add(s->waiting, name);
}

const char *suspect_images_get_damage(const struct suspect_images *s, const char *name)
{
	return sw_mono_ms() - s->damage_ms < MEMORY_MS ? sw_strmap_get(&s->damage, name) : NULL;
}

struct suspect_images *suspect_images_new(uv_loop_t *loop, struct img_store *store)
{
	struct suspect_images *s = sw_new(struct suspect_images);

	s->loop = loop;
	s->store = store;
	return s;
}
