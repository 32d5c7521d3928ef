#include "manager/leader/deploy_order.h"

#include "base/mem.h"
#include "base/str.h"

static struct ordered_map_key key_of_rest(const char *stack)
{
	return ordered_map_pair_key(sw_hash_str(stack), 0);
}

/* The kind takes the last byte, so no object has the key of the stack's rest. */
static struct ordered_map_key key_of(struct deploy_subject subject)
{
	return ordered_map_pair_key(sw_hash_str(subject.stack),
				    sw_hash_str(subject.name) << 8 | (uint64_t)subject.kind);
}

void deploy_order_forget(struct deploy_order *o)
{
	struct ordered_map_iter it = ordered_map_begin(&o->claims);

	for (struct deploy_claim *claim; (claim = ordered_map_next(&it)) != NULL;)
		free(claim);
	ordered_map_fini(&o->claims);
	*o = (struct deploy_order){.last_number = o->last_number};
}

void deploy_order_trim(struct deploy_order *o)
{
	if (ordered_map_count(&o->claims) > DEPLOY_CLAIMS_MAX)
		deploy_order_forget(o);
}

uint64_t deploy_order_get_epoch(struct deploy_order *o, struct sw_rand *rand)
{
	while (o->epoch == 0)
		o->epoch = sw_rand_u64(rand);
	return o->epoch;
}

uint64_t deploy_order_next_number(struct deploy_order *o)
{
	return ++o->last_number;
}

struct deploy_claim deploy_order_find(const struct deploy_order *o, struct deploy_subject subject)
{
	const struct deploy_claim *claim = ordered_map_get(&o->claims, key_of(subject));

	if (claim == NULL)
		claim = ordered_map_get(&o->claims, key_of_rest(subject.stack));
	return claim != NULL ? *claim : (struct deploy_claim){0};
}

/* A new entry begins with the claim that has covered its object so far. */
static struct deploy_claim *edit_entry(struct deploy_order *o, struct ordered_map_key key)
{
	struct deploy_claim *entry = ordered_map_get(&o->claims, key);

	if (entry != NULL)
		return entry;
	const struct deploy_claim *rest =
		ordered_map_get(&o->claims, ordered_map_pair_key(key.first, 0));

	entry = sw_new(struct deploy_claim);
	if (rest != NULL)
		*entry = *rest;
	ordered_map_set(&o->claims, key, entry);
	return entry;
}

static void raise_entry(struct deploy_claim *entry, const struct deploy_claim *claim)
{
	if (claim->number > entry->number)
		*entry = *claim;
}

void deploy_order_claim(struct deploy_order *o, struct deploy_subject subject,
			const struct deploy_claim *claim)
{
	raise_entry(edit_entry(o, key_of(subject)), claim);
}

void deploy_order_claim_stack(struct deploy_order *o, const char *stack, char *const *spared,
			      size_t n_spared, const struct deploy_claim *claim)
{
	static const Pb__Kind parts_of_service[] = {PB__KIND__KIND_SERVICE, PB__KIND__KIND_IMAGE,
						    PB__KIND__KIND_TASK};
	const struct ordered_map_key rest = key_of_rest(stack);
	sw_auto(ordered_map) struct ordered_map spared_keys = {0};

	/* An entry of its own keeps an object out of the rest. */
	for (size_t i = 0; i < n_spared; i++)
		for (size_t k = 0; k < SW_COUNT(parts_of_service); k++) {
			const struct ordered_map_key key = key_of(
				(struct deploy_subject){stack, parts_of_service[k], spared[i]});

			ordered_map_set(&spared_keys, key, edit_entry(o, key));
		}
	edit_entry(o, rest);
	struct ordered_map_iter it = ordered_map_seek(&o->claims, rest);

	for (struct deploy_claim *entry;
	     (entry = ordered_map_next_with_prefix(&it, rest.first)) != NULL;)
		if (!ordered_map_has(&spared_keys, it.key))
			raise_entry(entry, claim);
}
