#include "agent/http/hook_images.h"

#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/msg.h"

enum { INTERVAL_MS = 60000 }; /* for a pull that has failed, or a tag that has moved */

struct hook_images {
	struct hook_images_env env;
	struct sw_timer timer;
	Pb__EntryView *next_view; /* NULL unless a view has come since this round began */
	bool is_busy, has_all;
	/* The job's thread uses these while it runs. */
	struct sw_job job;
	Pb__EntryView *view;
	char **pinned_ids;
	const Pb__EntryImage *missing; /* the first, or NULL */
	const Pb__EntryImage *pulled;  /* the last in this round, or NULL */
};

static void pin_in_thread(struct sw_job *job)
{
	struct hook_images *h = container_of(job, struct hook_images, job);
	sw_autostrv char **old_ids = take_ptr(&h->pinned_ids);

	h->missing = NULL;
	for (size_t i = h->view->n_images; i-- > 0;) {
		struct img_image *image = NULL;
		struct sw_error err;

		if (img_store_get_and_pin(h->env.store, h->view->images[i]->name, &image, &err) ==
		    0)
			h->pinned_ids = sw_strv_add(h->pinned_ids, image->id);
		else
			h->missing = h->view->images[i];
		img_image_free(image);
	}
	for (size_t i = 0; i < sw_strv_len(old_ids); i++)
		img_store_unpin(h->env.store, old_ids[i]);
}

static void end_round(struct hook_images *h, const char *error)
{
	h->is_busy = false;
	if (h->next_view != NULL) {
		sw_timer_set(&h->timer, 0);
		return;
	}
	sw_trouble_set("cannot get the entry hook's image", error);
	if (h->view->n_images > 0)
		sw_timer_set(&h->timer, INTERVAL_MS);
}

static void images_on_pinned(struct sw_job *job);

static void images_on_pulled(struct img_pull *pull, const char *id, const struct sw_error *err,
			     void *arg)
{
	struct hook_images *h = arg;

	(void)pull, (void)id;
	if (err != NULL)
		end_round(h, err->msg);
	else
		sw_job_start_on_own_thread(&h->job, h->env.loop, NULL, pin_in_thread,
					   images_on_pinned);
}

static void images_on_pinned(struct sw_job *job)
{
	struct hook_images *h = container_of(job, struct hook_images, job);
	const Pb__EntryImage *image = h->missing;
	bool had_all = h->has_all;
	struct sw_error err;

	h->has_all = image == NULL && h->view->n_images > 0;
	if (h->has_all != had_all)
		session_send_description(h->env.session);
	if (image == NULL || h->next_view != NULL)
		end_round(h, NULL);
	else if (image == h->pulled)
		end_round(h, "it was pulled, but the store of images does not have it");
	else if (img_pull(h->env.puller, image->name, *image->logins != 0 ? image->logins : NULL,
			  images_on_pulled, h, &err) != 0)
		end_round(h, err.msg);
	h->pulled = image;
}

static void images_on_timer(struct sw_timer *timer)
{
	struct hook_images *h = container_of(timer, struct hook_images, timer);

	if (h->next_view != NULL) {
		msg_cleanup(&h->view);
		h->view = take_ptr(&h->next_view);
	}
	h->is_busy = true;
	h->pulled = NULL;
	sw_job_start_on_own_thread(&h->job, h->env.loop, NULL, pin_in_thread, images_on_pinned);
}

struct hook_images *hook_images_new(const struct hook_images_env *env)
{
	struct hook_images *h = sw_new(struct hook_images);

	h->env = *env;
	h->view = msg_new(&pb__entry_view__descriptor);
	sw_timer_init(&h->timer, env->loop, NULL, images_on_timer);
	return h;
}

void hook_images_set_view(struct hook_images *h, const Pb__EntryView *view)
{
	Pb__EntryView images = PB__ENTRY_VIEW__INIT;

	images.images = view->images;
	images.n_images = view->n_images;
	if (msg_equal(&images.base, &(h->next_view ?: h->view)->base))
		return;
	msg_cleanup(&h->next_view);
	h->next_view = msg_clone(&images.base);
	if (h->is_busy)
		img_pull_cancel(h->env.puller, h);
	else
		sw_timer_set(&h->timer, 0);
}

void hook_images_describe(const struct hook_images *h, Pb__NodeDescription *d)
{
	d->has_entry_images = h->has_all;
}
