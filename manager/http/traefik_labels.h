/** Traefik's labels, in a form that is easy to look things up in. */
#pragma once

#include "base/strmap.h"
#include "proto/types.pb-c.h"

#define TRAEFIK_ROUTERS     "http.routers."
#define TRAEFIK_SERVICES    "http.services."
#define TRAEFIK_MIDDLEWARES "http.middlewares."

enum { TRAEFIK_LABELS_MAX = 1000 }; /* per service */

/** Keys are lowercase, and lack the leading "traefik.". Values are borrowed from specs. */
struct traefik_labels {
	struct sw_strmap map;
};

void traefik_labels_fini(struct traefik_labels *labels);
/** Whether two specs have the same labels that begin with "traefik.", in the same order. */
bool traefik_labels_are_equal(const Pb__ServiceSpec *a, const Pb__ServiceSpec *b);
/** Counts the labels of the service and its containers that begin with "traefik." and `prefix`. */
size_t traefik_count_labels(const Pb__ServiceSpec *spec, const char *prefix);
/** Adds the labels of the service and its containers. The service's own take precedence. */
void traefik_labels_read(struct traefik_labels *labels, const Pb__ServiceSpec *spec);
/** Whether "traefik.enable" is true. */
bool traefik_is_enabled(const struct traefik_labels *labels);

/** The labels of one router, service or middleware. */
struct traefik_section {
	const struct sw_strmap_entry *entries;
	size_t n;
	size_t prefix_len; /* an option's name begins here in each key */
};
/** `kind` is one of the prefixes above. `name` may end in "@docker" or "@swarm". */
struct traefik_section traefik_find_section(const struct traefik_labels *labels, const char *kind,
					    const char *name);
/** Returns the option's value, or NULL. */
const char *traefik_option(const struct traefik_section *section, const char *name);
/** Returns the names of the sections of one kind. The caller frees the vector. */
char **traefik_section_names(const struct traefik_labels *labels, const char *kind);

/** Splits at commas, and drops spaces and empty items. `text` may be NULL. */
char **traefik_split_list(const char *text);
bool traefik_is_true(const char *value);
bool traefik_is_false(const char *value);
