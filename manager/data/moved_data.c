/*
 * PGDATA and its like say where in a mount a database keeps its files. If the setting or the mount changes
 * by itself, the volume is still mounted, but the server makes new files somewhere else.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/condition/known_servers.h"
#include "proto/data/volume_group.h"

/** Where a server's files are. */
struct location {
	char *dir;                 /* in the container; NULL if that is not known */
	const struct place *place; /* the innermost that has `dir`, or NULL */
	bool is_moved;
};

static void location_fini(struct location *l)
{
	free(l->dir);
}

static struct location locate(const Pb__Service *s, const struct places *places)
{
	sw_autofree char *moved = known_server_find_moved_data(s->spec->task->container);
	const char *dir = moved ?: known_server_find_usual_data(s->spec->task->container);

	if (dir == NULL || *dir != '/')
		return (struct location){0};
	struct location l = {sw_path_clean_absolute(dir), NULL, moved != NULL};

	/* The places are sorted, so an inner one comes after an outer one. */
	for (size_t i = 0; i < places_count(places); i++)
		if (sw_path_is_within(l.dir, places_nth(places, i)->target))
			l.place = places_nth(places, i);
	return l;
}

static const char *path_in_place(const struct location *l)
{
	return l->dir + strlen(l->place->target);
}

static bool finds_same_files(const struct location *was, const struct location *now)
{
	return now->place != NULL && sw_streq(now->place->name ?: "", was->place->name) &&
	       sw_streq(path_in_place(now), path_in_place(was));
}

bool moved_data_is_in(const Pb__Service *s, const struct places *places, const char *name)
{
	sw_auto(location) struct location l = locate(s, places);

	return l.is_moved && l.place != NULL && sw_streq(l.place->name ?: "", name);
}

static void judge_change(struct data_review *r, const struct service_change *c)
{
	const struct places *after = review_places_after(r, c->new, 1);
	sw_auto(location) struct location was = locate(c->old, review_places_before(r, c->old, 1));
	sw_auto(location) struct location now = locate(c->new, after);

	if (!(was.is_moved || now.is_moved) || now.dir == NULL || was.place == NULL ||
	    was.place->name == NULL || finds_same_files(&was, &now))
		return;
	/* Data that is no longer mounted is a loss (losses.h), and can be carried. */
	const struct place *mounted = places_find_name(after, was.place->name);
	const Pb__VolumeCopy *copy = copies_find_for_slot(r->tx, was.place->name, c->old->id, 1);

	if (mounted == NULL || copy == NULL || !review_copy_is_written(r, copy))
		return;
	const char *name = c->new->spec->name;
	sw_autofree char *shown = member_display_name(copy->name);
	char *text =
		sw_asprintf("service %s starts empty at %s: its files in \"%s\" would be at %s%s",
			    name, now.dir, shown, mounted->target, path_in_place(&was));
	char *advice = sw_asprintf("to keep them, have PGDATA, --datadir or --dbpath name %s%s",
				   mounted->target, path_in_place(&was));

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, name, copy->name,
					 copy->node_id, text, advice});
}

void moved_data_find(struct data_review *r)
{
	for (const struct service_change *c = r->changes; c < r->changes + r->n_changes; c++)
		if (c->old != NULL &&
		    c->new != NULL &&known_server_find(c->old->spec->task->container) != NULL)
			judge_change(r, c);
}
