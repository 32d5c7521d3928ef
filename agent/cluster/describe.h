/**
 * Describes this host for the scheduler and for `node inspect`. Nothing is cached: each call
 * queries the kernel again.
 */
#pragma once

#include "overlay/net.h"
#include "proto/types.pb-c.h"

/** The facts that the agent supplies; the rest are read from the kernel. */
struct node_description_input {
	const char *hostname;      /* if NULL, the kernel's host name is used */
	const char *address;       /* this host's advertised address */
	const char *local_address; /* differs behind 1:1 NAT; NULL outside a cluster */
	const char *runtime; /* the OCI runtime's name and version, or "" if there is no runtime */
	char *const *labels; /* engine labels, "key=value" */
	char *const *allowed_privileges;   /* privileges that containers may request */
	char *const *generic_resources;    /* generic resources, already validated */
	uint64_t reserved_nano_cpus;       /* CPU capacity reserved for the host */
	uint64_t reserved_memory;          /* bytes of memory reserved for the host */
	unsigned peer_port;                /* port for calls from other nodes */
	uint32_t history_interval_ms;      /* as in Pb__NodeDescription */
	const struct host_networking *net; /* NULL until the node joins a cluster */
};

/** Builds this node's description. The caller frees the result. */
Pb__NodeDescription *describe_node(const struct node_description_input *input);
/** The host's total capacity. A nano-CPU is a billionth of a CPU. */
uint64_t host_total_nano_cpus(void);
uint64_t host_total_memory_bytes(void);
/**
 * The kernel's name for this host's architecture, such as x86_64. As in Docker, the template
 * {{.Node.Platform.Architecture}} expands to this name rather than to amd64.
 */
const char *host_kernel_arch(void);
