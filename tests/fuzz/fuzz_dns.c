// links: overlay
// seeds: samples dns
// mutations: 8000
/*
 * Fuzzes the code that handles DNS messages from containers and upstream servers. Parsing must stay
 * in bounds; answers must fit the available space and echo the query's ID.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "overlay/dns/dns_zone.h"
#include "proto/msg.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

/* Returns a view (what a node knows about a network) with two services of 20 tasks each. */
static struct view *sample_view(void)
{
	static struct view *v;
	Pb__NetworkView update = PB__NETWORK_VIEW__INIT;
	Pb__Network net = PB__NETWORK__INIT;
	Pb__ServiceView web = PB__SERVICE_VIEW__INIT, *services = &web;
	Pb__Endpoint endpoint_storage[40], *endpoints[40];

	if (v != NULL)
		return v;
	web.service_id = 5;
	web.name = "web";
	web.vip = 0x0a000005;
	for (size_t i = 0; i < SW_COUNT(endpoint_storage); i++) {
		pb__endpoint__init(&endpoint_storage[i]);
		endpoint_storage[i].task_id = i + 1;
		endpoint_storage[i].service_id = i < 20 ? 5 : 6;
		endpoint_storage[i].service = i < 20 ? "web" : "db";
		endpoint_storage[i].address = 0x0a000100 + (uint32_t)i;
		endpoint_storage[i].ready = true;
		endpoints[i] = &endpoint_storage[i];
	}
	update.network_id = 7;
	update.snapshot = true;
	update.network = &net;
	update.services = &services;
	update.n_services = 1;
	update.endpoints = endpoints;
	update.n_endpoints = SW_COUNT(endpoint_storage);
	v = view_new(7);
	SW_ASSERT(view_merge(v, &update));
	view_mark_applied(v, update.version);
	return v;
}

static void check_answer(const uint8_t *query_bytes, size_t query_len,
			 const struct dns_query *query)
{
	const struct view *v = sample_view();
	struct dns_answer answer = {.ttl = ZONE_TTL_SECONDS};
	uint8_t out[4096];
	struct zone_result result;
	struct sw_rand rng;
	size_t max_len = query->udp_size < sizeof out ? query->udp_size : sizeof out, len;

	sw_rand_init(&rng, 1);
	SW_ASSERT(query->question_end <= query_len && strlen(query->name) < DNS_NAME_SIZE);
	if (zone_lookup(&v, 1, &(struct zone_client){1, true}, query, &rng, &result) != ZONE_ANSWER)
		return;
	answer.addresses = result.addresses;
	answer.n_addresses = result.n_addresses;
	answer.ptr_name = result.ptr_name[0] != 0 ? result.ptr_name : NULL;
	len = dns_write_answer(query_bytes, query, &answer, out, max_len);
	SW_ASSERT(len <= max_len && len >= query->question_end);
	SW_ASSERT(memcmp(out, query_bytes, 2) == 0); /* the query's ID */
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	uint8_t error_reply[DNS_HEADER_SIZE];
	struct dns_query query;

	if (dns_read_query(p, n, &query))
		check_answer(p, n, &query);
	else if (n >= DNS_HEADER_SIZE)
		SW_ASSERT(dns_write_error(p, DNS_FORMERR, error_reply) == DNS_HEADER_SIZE);
	/* Treat the input's first half as a query, and the rest as an upstream server's answer. */
	if (n >= 2 * DNS_HEADER_SIZE && dns_read_query(p, n / 2, &query))
		(void)dns_is_answer_to(p, n / 2, query.question_end, p + n / 2, n - n / 2);
	return 0;
}
