/**
 * Encryption between nodes: one WireGuard interface on the host, which carries the VXLAN traffic of
 * encrypted networks. If the kernel lacks WireGuard, a wireguard-go process provides the interface.
 * That process outlives the agent. The private key is generated on this host and never leaves it.
 * The key is kept only in memory: in the interface's configuration and in a file on tmpfs.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "overlay/model/plan.h"
#include "proto/network/ports.h"

enum {
	WIREGUARD_KEY_LEN = 44, /* base64 characters */
};

struct wireguard_key {
	char private[WIREGUARD_KEY_LEN + 1], public[WIREGUARD_KEY_LEN + 1]; /* base64 */
};

struct wireguard_peer {
	char public_key[WIREGUARD_KEY_LEN + 1];
	uint32_t node_number;      /* a small number that identifies the node */
	uint32_t underlay_address; /* the node's real IPv4 address, outside the tunnel */
	uint16_t port;
};

/** A node's address on the WireGuard interface. */
uint32_t wireguard_address(uint32_t node_number);
/** Whether the text has the format of a WireGuard key. */
bool wireguard_is_valid_key(const char *s);

/** Reads the key that is stored under `run_dir`, or creates one if there is none. */
int wireguard_load_key(const char *run_dir, struct wireguard_key *ret,
		       struct sw_error *err) SW_MUST_CHECK;
/** Deletes the stored key. */
void wireguard_delete_key(const char *run_dir);

/**
 * Checks that this host can use WireGuard. If it cannot, `err` says what is missing. This function
 * blocks briefly, so call it only at startup.
 */
int wireguard_check_support(struct sw_error *err) SW_MUST_CHECK;

/** Appends the input for `wg syncconf`: key, port and peers. Does no I/O. */
void wireguard_append_config(const struct wireguard_key *key, uint16_t port,
			     const struct wireguard_peer *peers, size_t n_peers,
			     struct sw_buf *out);

/**
 * For kernels without WireGuard: starts wireguard-go, which creates the interface.
 * Call this function on a helper thread, in the host's network namespace.
 */
int wireguard_start_process(const char *interface, struct sw_error *err) SW_MUST_CHECK;
/** Sets the interface's key and peers, and removes all other peers. */
int wireguard_configure(const char *interface, const char *config,
			struct sw_error *err) SW_MUST_CHECK;
