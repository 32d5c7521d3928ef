// links: container
// seeds: strings tests/unit/test_connections.c
// words: tests/unit/test_connections.c
// mutations: 8000
/* Whatever a socket table holds, a port that nothing can listen on is reported as closed. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/connections.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint32_t ports[] = {70000, 80};
	sw_autofree char *table = sw_strndup((const char *)data, size);
	FILE *tcp = *table != 0 ? fmemopen(table, strlen(table), "r") : NULL;
	sw_autofree char *text = rt_parse_closed_port(tcp, NULL, ports, SW_COUNT(ports));

	SW_ASSERT(text != NULL && sw_skip_prefix(text, "70000; the task listens on ") != NULL);
	if (tcp != NULL)
		fclose(tcp);
	return 0;
}
