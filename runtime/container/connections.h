/**
 * Counts a container's incoming TCP connections: how many are waiting for accept(), and how many
 * have arrived in total.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

/**
 * Returns how many TCP connections are waiting for accept() in the network namespace of process
 * `pid`. Clients see these connections as established, but the kernel resets them if the server
 * exits before accepting them. Returns 0 if the number can't be read.
 */
unsigned rt_accept_queue_length(pid_t pid);

/**
 * Returns how many TCP connections have ever arrived in the network namespace of process `pid`,
 * including any that are still waiting. Returns 0 if the number can't be read.
 */
uint64_t rt_total_connection_count(pid_t pid);

/** Like rt_accept_queue_length, but reads `tcp`, a stream in the format of /proc/net/tcp. */
unsigned rt_parse_accept_queue_length(FILE *tcp);

/** Like rt_total_connection_count, but reads `snmp`, a stream in the format of /proc/net/snmp. */
uint64_t rt_parse_total_connection_count(FILE *snmp);
