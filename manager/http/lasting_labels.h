/**
 * The part of lasting_guards.h for Traefik's labels. What is kept becomes a label of the service,
 * which takes precedence over one of its containers, and replaces no task.
 */
#pragma once

#include "manager/http/traefik_labels.h"

/** `shared` has the middlewares of the whole cluster, as they are now. Returns a kept one, or NULL. */
char *lasting_labels_keep_middlewares(const struct traefik_labels *shared, Pb__ServiceSpec *earlier,
				      const Pb__ServiceSpec *present);
/** Gives the routers of `earlier` the guards of those in `present`, and adds guarded ones that it lacks. */
void lasting_labels_keep_routers(const struct traefik_labels *shared, Pb__ServiceSpec *earlier,
				 const Pb__ServiceSpec *present);
/** Gives `earlier` all of the present labels, in place of its x-http. */
void lasting_labels_keep_all(Pb__ServiceSpec *earlier, const Pb__ServiceSpec *present);
/** Adds to the set `names` each middleware that the spec's routers use, be it through a chain. */
void lasting_labels_add_used(const struct traefik_labels *shared, const Pb__ServiceSpec *spec,
			     struct sw_strmap *names);
/** Returns the names of the guards among the middlewares that the spec defines. The caller frees them. */
char **lasting_labels_list_guards(const struct traefik_labels *shared, const Pb__ServiceSpec *spec);
