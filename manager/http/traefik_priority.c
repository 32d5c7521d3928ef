#include "manager/http/traefik_priority.h"

#include "base/mem.h"
#include "base/str.h"

/* A list of the terms for one host. */
struct ranked_term {
	struct ranked_term *next;
	char *router;
	struct traefik_term term;
	bool secure;
	int64_t priority;
};

static void free_list(void *arg)
{
	for (struct ranked_term *r = arg, *next; r != NULL; r = next) {
		next = r->next;
		free(r->router);
		free(r);
	}
}

void traefik_ranks_fini(struct traefik_ranks *ranks)
{
	sw_strmap_fini(&ranks->by_host, free_list);
}

bool traefik_has_priority(const Pb__ServiceSpec *spec)
{
	sw_auto(traefik_labels) struct traefik_labels labels = {0};

	if (traefik_count_labels(spec, TRAEFIK_ROUTERS) > 0 &&
	    traefik_count_labels(spec, "") <= TRAEFIK_LABELS_MAX)
		traefik_labels_read(&labels, spec);
	for (size_t i = 0; i < labels.map.n_entries; i++)
		if (sw_ends_with(labels.map.entries[i].key, ".priority"))
			return true;
	return false;
}

int traefik_read_priority(const struct traefik_section *router, struct traefik_rank *ret,
			  struct sw_error *err)
{
	const char *text = traefik_option(router, "priority") ?: "0";
	int64_t priority = 0;

	ret->default_priority = (int64_t)strlen(traefik_option(router, "rule") ?: "");
	ret->priority = ret->default_priority;
	if (!sw_parse_i64(text, INT64_MIN, INT64_MAX, &priority))
		return sw_fail(err, SW_EINVAL, "priority: expected a number");
	if (priority != 0) /* Traefik takes 0 for the default */
		ret->priority = priority;
	return 0;
}

void traefik_ranks_add(struct traefik_ranks *ranks, const char *router,
		       const struct traefik_rank *rank)
{
	struct ranked_term *added = sw_new(struct ranked_term);

	*added = (struct ranked_term){.router = sw_strdup(router),
				      .term = *rank->term,
				      .secure = rank->secure,
				      .priority = rank->priority};
	added->next = sw_strmap_set(&ranks->by_host, rank->term->host, added);
}

/* Whether `wide` matches every request of `narrow`, which has the same host. */
static bool covers(const struct traefik_term *wide, const struct traefik_term *narrow)
{
	if (wide->exact)
		return narrow->exact && sw_streq(wide->path, narrow->path);
	return sw_streq(wide->path, "/") || sw_skip_prefix(narrow->path, wide->path) != NULL;
}

const char *traefik_ranks_find_winner(const struct traefik_ranks *ranks,
				      const struct traefik_rank *rank)
{
	for (const struct ranked_term *r = sw_strmap_get(&ranks->by_host, rank->term->host);
	     r != NULL; r = r->next)
		if (r->secure == rank->secure && r->priority > rank->priority &&
		    covers(&r->term, rank->term))
			return r->router;
	return NULL;
}

bool traefik_ranks_is_in_doubt(const struct traefik_ranks *ranks, const struct traefik_rank *rank)
{
	const struct traefik_term whole_host = {0};

	if (rank->priority >= rank->default_priority || covers(rank->term, &whole_host))
		return false;
	/* The author has then ordered the two on purpose. */
	for (const struct ranked_term *r = sw_strmap_get(&ranks->by_host, rank->term->host);
	     r != NULL; r = r->next)
		if (r->secure == rank->secure && r->priority != rank->priority &&
		    covers(&r->term, rank->term))
			return false;
	return true;
}
