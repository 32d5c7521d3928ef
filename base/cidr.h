/** Parses and compares IPv4 subnets. Numeric addresses are in host byte order. */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * Parses a subnet such as "10.0.0.0/20". Fails if any host bits are set, or if the prefix length is
 * under 8 or over 30.
 */
int cidr_parse(const char *s, uint32_t *ret_addr, unsigned *ret_prefix_len,
	       struct sw_error *err) SW_MUST_CHECK;

static inline uint32_t cidr_mask(unsigned prefix_len)
{
	return prefix_len == 0 ? 0 : UINT32_MAX << (32 - prefix_len);
}

bool cidr_overlaps(uint32_t a, unsigned a_prefix_len, uint32_t b, unsigned b_prefix_len);

/**
 * Checks the address pools from which networks get their subnets. Each pool must have room for a
 * subnet with the given prefix length, and no two pools may overlap.
 */
int cidr_check_pools(char *const *pools, size_t n, unsigned subnet_prefix_len,
		     struct sw_error *err) SW_MUST_CHECK;
