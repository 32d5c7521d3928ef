#include "base/cidr.h"

#include "base/str.h"

#include <arpa/inet.h>
#include <string.h>

enum { PREFIX_LEN_MIN = 8, PREFIX_LEN_MAX = 30 };

int cidr_parse(const char *s, uint32_t *ret_addr, unsigned *ret_prefix_len, struct sw_error *err)
{
	const char *slash = strchr(s, '/');
	uint64_t prefix_len = 0;
	struct in_addr in;
	char address_text[INET_ADDRSTRLEN];
	uint32_t address;

	if (slash == NULL || (size_t)(slash - s) >= sizeof address_text ||
	    !sw_parse_u64(slash + 1, PREFIX_LEN_MAX, &prefix_len) || prefix_len < PREFIX_LEN_MIN)
		return sw_fail(err, SW_EINVAL,
			       "subnet \"%.80s\": expected ADDRESS/PREFIX with a prefix length of "
			       "%d to %d",
			       s, PREFIX_LEN_MIN, PREFIX_LEN_MAX);
	memcpy(address_text, s, (size_t)(slash - s));
	address_text[slash - s] = 0;
	if (inet_pton(AF_INET, address_text, &in) != 1)
		return sw_fail(err, SW_EINVAL, "subnet \"%s\": \"%s\" is not an IPv4 address", s,
			       address_text);
	address = ntohl(in.s_addr);
	if ((address & ~cidr_mask((unsigned)prefix_len)) != 0)
		return sw_fail(err, SW_EINVAL, "subnet \"%s\" has host bits set", s);
	*ret_addr = address;
	*ret_prefix_len = (unsigned)prefix_len;
	return 0;
}

bool cidr_overlaps(uint32_t a, unsigned a_prefix_len, uint32_t b, unsigned b_prefix_len)
{
	uint32_t mask = cidr_mask(a_prefix_len < b_prefix_len ? a_prefix_len : b_prefix_len);

	return (a & mask) == (b & mask);
}

int cidr_check_pools(char *const *pools, size_t n, unsigned subnet_prefix_len, struct sw_error *err)
{
	if (subnet_prefix_len < PREFIX_LEN_MIN || subnet_prefix_len > PREFIX_LEN_MAX)
		return sw_fail(err, SW_EINVAL,
			       "subnet size %u: expected a prefix length of %d to %d",
			       subnet_prefix_len, PREFIX_LEN_MIN, PREFIX_LEN_MAX);
	for (size_t i = 0; i < n; i++) {
		uint32_t pool, earlier_pool;
		unsigned pool_prefix_len, earlier_prefix_len;
		int rc = cidr_parse(pools[i], &pool, &pool_prefix_len, err);

		if (rc != 0)
			return sw_wrap(err, "address pool");
		if (pool_prefix_len > subnet_prefix_len)
			return sw_fail(err, SW_EINVAL,
				       "address pool %s is too small to hold "
				       "a /%u subnet; make the pool larger or the subnets "
				       "smaller (swarmctl init --subnet-size)",
				       pools[i], subnet_prefix_len);
		for (size_t k = 0; k < i; k++)
			if (cidr_parse(pools[k], &earlier_pool, &earlier_prefix_len, NULL) == 0 &&
			    cidr_overlaps(pool, pool_prefix_len, earlier_pool, earlier_prefix_len))
				return sw_fail(err, SW_EINVAL,
					       "address pool %s overlaps address pool %s", pools[i],
					       pools[k]);
	}
	return 0;
}
