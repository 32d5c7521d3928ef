// links: overlay_dns
// seeds: matches tests/unit/test_dns_zone.c "(.*(?:nameserver|search|domain) .*)"
// words: overlay/dns/resolv_conf.c
// mutations: 8000
/* The search line that is made from any resolv.conf must be read back unchanged. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/dns/resolv_conf.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	sw_autofree char *text = sw_strndup((const char *)data, size);
	sw_auto(resolv_conf) struct resolv_conf conf = resolv_conf_parse(text);
	sw_auto(resolv_conf) struct resolv_conf again = resolv_conf_parse(conf.search);

	SW_ASSERT(conf.servers[0] != NULL && sw_streq(conf.search, again.search));
	return 0;
}
