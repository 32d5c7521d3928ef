/*
 * Matches a task's generic resources (such as GPUs) with a node's. The filter, the claim and the
 * explanation all come from one function, so they can't disagree.
 */
#include "manager/sched/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container/device_request.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"

#include <inttypes.h>

struct ordered_map_key sched_resource_key(const char *kind, const char *name)
{
	return ordered_map_pair_key(sw_hash_str(kind), *name != 0 ? sw_hash_str(name) : 0);
}

struct match {
	const struct node_info *node;
	const Pb__Resources *offered;
	Pb__Resources *claims;  /* what the task gets */
	struct sw_buf *reasons; /* NULL unless an explanation is wanted */
};

#define EXPLAIN(m, format, ...)                                                           \
	((void)((m)->reasons != NULL &&                                                   \
		sw_buf_addf((m)->reasons, "%s" format, (m)->reasons->len > 0 ? "; " : "", \
			    __VA_ARGS__)))

static uint64_t held_amount(const struct match *m, const char *kind, const char *name)
{
	return (uintptr_t)ordered_map_get(&m->node->reserved_generic_resources,
					  sched_resource_key(kind, name));
}

/* A task may hold the device under a name that has since become one of its other names. */
static bool is_held(const struct match *m, const Pb__GenericResource *g)
{
	for (size_t i = 0; i < g->n_names; i++)
		if (held_amount(m, g->kind, g->names[i]) > 0)
			return true;
	return *g->value != 0 && held_amount(m, g->kind, g->value) > 0;
}

static uint64_t count_kind(const Pb__Resources *r, const char *kind)
{
	return generic_resources_count(r->generic, r->n_generic, kind);
}

static bool claim_name(struct match *m, char *kind, const char *name)
{
	for (size_t i = 0; i < m->offered->n_generic; i++) {
		Pb__GenericResource *g = m->offered->generic[i];
		Pb__GenericResource *one = &(Pb__GenericResource){.kind = kind, .amount = 1};

		if (!sw_streq(g->kind, kind) || !generic_resource_has_name(g, name))
			continue;
		if (is_held(m, g)) {
			EXPLAIN(m, "%s=%s is in use", kind, name);
			return false;
		}
		generic_resources_pick(&(Pb__Resources){.generic = &g, .n_generic = 1},
				       &(Pb__Resources){.generic = &one, .n_generic = 1}, NULL, 0,
				       &m->claims->generic, &m->claims->n_generic);
		return true;
	}
	EXPLAIN(m, "%s=%s is not on this node", kind, name);
	return false;
}

static bool claim_names(struct match *m, const Pb__GenericResource *request, char *kind)
{
	size_t n_before = m->claims->n_generic;

	for (size_t i = 0; i < request->n_names; i++) {
		if (claim_name(m, kind, request->names[i]))
			continue;
		while (m->claims->n_generic > n_before)
			msg_free(&m->claims->generic[--m->claims->n_generic]->base);
		return false;
	}
	return true;
}

/* Meets the request from the node's resources of `kind`, or claims nothing. */
static bool claim_kind(struct match *m, const Pb__GenericResource *request, char *kind)
{
	sw_autofree Pb__GenericResource **taken =
		sw_new_n(Pb__GenericResource *, m->offered->n_generic + 1);
	uint64_t total = count_kind(m->offered, kind), held = held_amount(m, kind, "");
	uint64_t used = held + count_kind(m->claims, kind),
		 n_free = total > used ? total - used : 0;
	uint64_t wanted = *request->value != 0 ? 1 : request->amount;
	Pb__GenericResource *pick = &(Pb__GenericResource){
		.kind = kind, .amount = request->all ? n_free : request->amount};
	size_t n_taken = 0;

	for (size_t i = 0; i < m->offered->n_generic; i++)
		if (sw_streq(m->offered->generic[i]->kind, kind) &&
		    is_held(m, m->offered->generic[i]))
			taken[n_taken++] = m->offered->generic[i];
	/* The device may only have been renamed, so any of the others could be it. */
	if (device_is_cdi_kind(kind) && total > 0 && held > n_taken) {
		EXPLAIN(m, "%s: a task still holds a device that the node no longer lists", kind);
		return false;
	}
	if (request->n_names > 0)
		return claim_names(m, request, kind);
	if (request->all && (total == 0 || held > 0 || total > INT64_MAX)) {
		EXPLAIN(m, "%s: all wanted, %" PRIu64 " of %" PRIu64 " free", kind, n_free, total);
		return false;
	}
	if (!request->all && wanted > n_free) {
		EXPLAIN(m, "%s: %" PRIu64 " wanted, %" PRIu64 " of %" PRIu64 " free", kind, wanted,
			n_free, total);
		return false;
	}
	generic_resources_pick(m->offered, &(Pb__Resources){.generic = &pick, .n_generic = 1},
			       taken, n_taken, &m->claims->generic, &m->claims->n_generic);
	return true;
}

static bool is_first_of_its_kind(const Pb__Resources *r, size_t i)
{
	for (size_t k = i; k-- > 0;)
		if (sw_streq(r->generic[k]->kind, r->generic[i]->kind))
			return false;
	return true;
}

/* A class such as "gpu" is met from one vendor, unless the node has a kind of exactly that name. */
static bool claim_request(struct match *m, const Pb__GenericResource *request)
{
	bool has_vendor = false;

	if (count_kind(m->offered, request->kind) > 0)
		return claim_kind(m, request, request->kind);
	for (size_t i = 0; i < m->offered->n_generic; i++) {
		char *kind = m->offered->generic[i]->kind;

		if (!sw_streq(device_class_of(kind), request->kind) ||
		    !is_first_of_its_kind(m->offered, i))
			continue;
		if (claim_kind(m, request, kind))
			return true;
		has_vendor = true;
	}
	if (has_vendor)
		return false;
	if (claim_kind(m, request, request->kind))
		return true; /* the amount is 0 */
	for (size_t i = 0; m->reasons != NULL && i < m->offered->n_generic; i++)
		if (is_first_of_its_kind(m->offered, i))
			EXPLAIN(m, "it has %s", m->offered->generic[i]->kind);
	return false;
}

/* The requests with the least choice go first, so that no other takes what they need. */
enum request_order { BY_NAME, BY_VENDOR, BY_CLASS, ALL_THE_REST };

static enum request_order order_of(const Pb__GenericResource *request)
{
	if (request->n_names > 0)
		return BY_NAME;
	return request->all                        ? ALL_THE_REST
	       : device_is_cdi_kind(request->kind) ? BY_VENDOR
						   : BY_CLASS;
}

/* Returns the claims, which the caller frees, or NULL if the node can't meet every request. */
static Pb__Resources *match_requests(const struct node_info *n, const Pb__Resources *requested,
				     struct sw_buf *reasons)
{
	static const Pb__Resources nothing = PB__RESOURCES__INIT;
	const Pb__NodeDescription *d = n->node->description;
	sw_automsg Pb__Resources *claims = msg_new(&pb__resources__descriptor);
	struct match m = {n, d != NULL && d->resources != NULL ? d->resources : &nothing, claims,
			  reasons};
	bool fits = true;

	for (enum request_order order = BY_NAME; order <= ALL_THE_REST; order++)
		for (size_t i = 0; i < requested->n_generic; i++)
			if (order_of(requested->generic[i]) == order)
				fits &= claim_request(&m, requested->generic[i]);
	if (!fits && d != NULL && *d->device_error != 0)
		EXPLAIN(&m, "%s", d->device_error);
	return fits ? take_ptr(&claims) : NULL;
}

bool sched_generic_resources_fit(const struct node_info *n, const Pb__Resources *requested,
				 struct sw_buf *reasons)
{
	sw_automsg Pb__Resources *claims =
		requested->n_generic > 0 ? match_requests(n, requested, reasons) : NULL;

	return requested->n_generic == 0 || claims != NULL;
}

void sched_claim_generic_resources(const struct node_info *n, const Pb__Revision *r, Pb__Task *t)
{
	const Pb__Resources *requested =
		r != NULL && r->task != NULL ? r->task->reservations : NULL;
	sw_automsg Pb__Resources *claims = requested != NULL && requested->n_generic > 0
						   ? match_requests(n, requested, NULL)
						   : NULL;

	for (size_t i = 0; claims != NULL && i < claims->n_generic; i++)
		msg_add(&t->generic_resources, &t->n_generic_resources,
			msg_clone(&claims->generic[i]->base));
}
