// links: alloc
/*
 * Applies random operations to a network's address map and to a plain array, and compares the
 * results.
 */
#include "manager/alloc/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

enum { NETWORK_ID = 1, SUBNET = 0x0a000100, MAX_SUBNET_SIZE = 256, N_STEPS = 20000 };

struct model {
	bool used[MAX_SUBNET_SIZE];
	/* A claimed address is set aside: only a request for that specific address can get it. */
	bool claimed[MAX_SUBNET_SIZE];
	uint32_t size, search_start;
};

static uint32_t model_mark_used(struct model *m, uint32_t i)
{
	m->used[i] = true;
	return SUBNET + i;
}

static uint32_t model_allocate(struct model *m)
{
	for (uint32_t k = 0; k < m->size; k++) {
		uint32_t i = (m->search_start + k) % m->size;

		if (!m->used[i] && !m->claimed[i]) {
			m->search_start = i + 1;
			return model_mark_used(m, i);
		}
	}
	return 0;
}

static void compare_with_model(unsigned prefix_len)
{
	struct allocator alloc = {0};
	struct address_map *map =
		address_map_add(&alloc, NETWORK_ID, SUBNET, prefix_len, SUBNET + 1);
	struct model m = {.size = 1U << (32 - prefix_len), .search_start = 2};
	unsigned seed = prefix_len;

	/* The network address, the broadcast address and the gateway are never allocated. */
	model_mark_used(&m, 0);
	model_mark_used(&m, m.size - 1);
	model_mark_used(&m, 1);
	for (int step = 0; step < N_STEPS; step++) {
		uint32_t i = (uint32_t)rand_r(&seed) % m.size;

		switch (rand_r(&seed) % 6) {
		case 0:
			assert_int_equal(address_map_allocate_any(map), model_allocate(&m));
			break;
		case 1:
			assert_int_equal(address_map_allocate_specific(map, SUBNET + i),
					 !m.used[i] && model_mark_used(&m, i));
			break;
		case 2:
			m.claimed[i] = rand_r(&seed) % 2;
			address_map_set_claimed(map, SUBNET + i, m.claimed[i]);
			break;
		default:
			m.used[i] = false;
			address_map_set_used(map, SUBNET + i, false);
		}
	}
	assert_false(address_map_allocate_specific(map, SUBNET - 1));
	assert_false(address_map_allocate_specific(map, SUBNET + m.size));
	address_map_remove(&alloc, NETWORK_ID);
	ordered_map_fini(&alloc.address_maps);
}

static void round_robin_allocation_skips_used_and_claimed_addresses(void **state)
{
	(void)state;
	for (unsigned prefix_len = 24; prefix_len <= 30; prefix_len++)
		compare_with_model(prefix_len);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(round_robin_allocation_skips_used_and_claimed_addresses),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
