/* Judges what another image, or another path, does to data that its service still has. */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/data/volume_group.h"

static bool has_volume_at(const Pb__ImageFacts *image, const char *target)
{
	for (size_t i = 0; i < image->n_volumes; i++)
		if (sw_path_equal(image->volumes[i], target))
			return true;
	return false;
}

/* Returns NULL if the data is at one of the image's VOLUME paths, or if a mount covers each of them. */
static const char *find_bare_volume(const struct places *after, const Pb__ImageFacts *image,
				    const Pb__ImageFacts *old_image, const Pb__DataPlace *was,
				    const char *name)
{
	const char *bare = NULL;

	for (size_t i = 0; i < image->n_volumes; i++) {
		sw_autofree char *target = sw_path_clean_absolute(image->volumes[i]);
		const struct place *p = places_find_target(after, target);

		if (p != NULL && sw_streq(p->name ?: "", name))
			return NULL;
		/* A volume that the old image had as well, and that no mount covered, is no news. */
		bool is_new = old_image == NULL || !has_volume_at(old_image, target) ||
			      sw_streq(target, was->target);

		if (p != NULL && p->mount == NULL && is_new)
			bare = p->target;
	}
	return bare;
}

/* The data is still mounted, but no longer where the program keeps its files. */
static void check_volume_path(struct data_review *r, const Pb__DataPlace *was,
			      const Pb__VolumeCopy *c, const Pb__Service *next,
			      const Pb__ImageFacts *image)
{
	const struct places *after = review_places_after(r, next, was->slot);
	const struct place *now = places_find_name(after, c->name);

	if (moved_data_is_in(next, after, c->name))
		return;
	/* The first look saves asking for the old image. */
	if (now == NULL || find_bare_volume(after, image, NULL, was, c->name) == NULL)
		return;
	const Pb__ImageFacts *old_image = review_ask_image(r, was->image);

	if (old_image == NULL || !has_volume_at(old_image, was->target))
		return;
	const char *bare = find_bare_volume(after, image, old_image, was, c->name);

	if (bare == NULL || !review_copy_is_written(r, c))
		return;
	sw_autofree char *shown = member_display_name(c->name);
	char *text =
		sw_asprintf("service %s starts empty at %s: its image keeps its files there, but "
			    "\"%s\" is mounted at %s",
			    next->spec->name, bare, shown, now->target);
	char *advice =
		sw_streq(bare, was->target)
			? sw_asprintf("to keep them, mount it at %s again", bare)
			: sw_asprintf("to keep them, stay with the earlier image, whose files "
				      "are at %s, or follow the new image's guide to upgrading",
				      was->target);

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, next->spec->name, c->name,
					 c->node_id, text, advice});
}

/* A user who edits the `image` line has chosen the version. One whose tag or variable moves has not. */
static void check_major_version(struct data_review *r, const Pb__DataPlace *was,
				const Pb__VolumeCopy *c, const Pb__Service *next,
				const Pb__ImageFacts *image)
{
	sw_autofree char *line = service_image_line(next->spec);
	bool is_moved_tag = sw_streq(line, was->image_line);
	bool is_written_alike = *was->written_line != 0 &&
				sw_streq(image_line_after(r, next->spec), was->written_line);

	if (*image->major == 0 || !(is_moved_tag || is_written_alike) ||
	    sw_streq(next->spec->task->container->image, was->image))
		return;
	const Pb__ImageFacts *old_image = review_ask_image(r, was->image);

	if (old_image == NULL || *old_image->major == 0 || sw_streq(old_image->major, image->major))
		return;
	if (!review_copy_is_written(r, c))
		return;
	/* `service update --image` leaves the label with the file's line as it is. */
	sw_autofree char *although = r->declared == NULL
					     ? sw_strdup("")
					     : sw_asprintf(", although its image is still \"%s\"",
							   is_moved_tag ? line : was->written_line);
	char *text =
		sw_asprintf("service %s goes from version %.40s to %.40s%s. Another major version "
			    "may refuse its files, or convert them for good",
			    next->spec->name, old_image->version, image->version, although);
	char *advice = is_moved_tag
			       ? sw_asprintf("to stay with version %.40s, write \"image: %s\"",
					     old_image->version, was->image)
			       : sw_asprintf("to stay with version %.40s, set the line's variables "
					     "so that it gives \"%s\" again, and not \"%s\"",
					     old_image->version, was->image_line, line);

	/* All of a service's data shares this one risk. */
	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_MAJOR_VERSION, next->spec->name, "", 0,
					 text, advice});
}

void image_change_judge(struct data_review *r, const Pb__DataPlace *was, const Pb__VolumeCopy *c,
			const Pb__Service *next)
{
	const Pb__ImageFacts *image = review_peek_image(r, next->spec->task->container->image);

	if (image == NULL || was->n_writers == 0)
		return;
	check_volume_path(r, was, c, next, image);
	check_major_version(r, was, c, next, image);
}
