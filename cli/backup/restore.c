/*
 * Reads a backup and hands it to this host's agent, which restores the cluster. A backup contains
 * the cluster's state and a "bootstrap" message, which holds what a new manager needs to start.
 */
#include "cli/backup/restore.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/backup/backup_file.h"
#include "cli/backup/passphrase.h"
#include "proto/cluster.h"
#include "proto/msg.h"

#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CONNECT_TIMEOUT_MS = 2000 };

/* Starts a non-blocking connect. Returns a socket to poll for the result, or -1 on failure. */
static int start_connect(const char *address)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
	const char *colon = strrchr(address, ':');
	struct addrinfo *target = NULL;
	sw_autofree char *host = NULL;
	int fd = -1;

	if (colon == NULL)
		return -1;
	host = sw_strndup(address, (size_t)(colon - address));
	if (getaddrinfo(host, colon + 1, &hints, &target) != 0)
		return -1;
	fd = sw_stream_socket(target->ai_family, SW_IO_NONBLOCKING);
	if (fd >= 0)
		(void)connect(fd, target->ai_addr, target->ai_addrlen);
	freeaddrinfo(target);
	return fd;
}

/* Returns the index of a manager that accepts a connection, or -1 if none does. */
static int find_reachable_manager(char *const *managers, size_t n_managers)
{
	struct pollfd fds[CLUSTER_MANAGERS_MAX];
	int found = -1, n_pending = 0;

	for (size_t i = 0; i < n_managers; i++) {
		fds[i] = (struct pollfd){.fd = start_connect(managers[i]), .events = POLLOUT};
		n_pending += fds[i].fd >= 0;
	}
	while (n_pending > 0 && found < 0 &&
	       poll(fds, (nfds_t)n_managers, CONNECT_TIMEOUT_MS) > 0) {
		for (size_t i = 0; i < n_managers; i++) {
			if (fds[i].fd < 0 || fds[i].revents == 0)
				continue;
			if ((fds[i].revents & (POLLERR | POLLHUP)) == 0)
				found = (int)i;
			sw_close_fd(&fds[i].fd);
			n_pending--;
		}
	}
	for (size_t i = 0; i < n_managers; i++)
		sw_close_fd(&fds[i].fd);
	return found;
}

/* If the original cluster were still running, it would compete with the restored one for nodes. */
static int fail_if_original_cluster_is_up(const ProtobufCBinaryData *packed_bootstrap,
					  struct sw_error *err)
{
	sw_automsg Pb__ManagerBootstrap *bootstrap = msg_unpack(
		&pb__manager_bootstrap__descriptor, packed_bootstrap->data, packed_bootstrap->len);
	size_t n_managers = bootstrap == NULL                              ? 0
			    : bootstrap->n_managers < CLUSTER_MANAGERS_MAX ? bootstrap->n_managers
									   : CLUSTER_MANAGERS_MAX;
	int reachable_index =
		bootstrap == NULL ? -1 : find_reachable_manager(bootstrap->managers, n_managers);

	if (bootstrap != NULL && bootstrap->ca_key.len > 0)
		sw_wipe(bootstrap->ca_key.data, bootstrap->ca_key.len);
	if (reachable_index < 0)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "a manager of the original cluster still responds at %s: "
		       "join that cluster, or run \"swarmctl cluster recover\" on that manager. "
		       "Use --force if another program now uses that address",
		       bootstrap->managers[reachable_index]);
}

/* The path from which the agent reads the restored state. */
static char *state_file_path(const struct cli *cli)
{
	return sw_asprintf("%s/restore", cli->client_options.run_dir);
}

void restore_clean_up(const struct cli *cli)
{
	sw_autofree char *path = state_file_path(cli);

	unlink(path);
}

int restore_check_is_on_host(struct cli *cli, struct sw_error *err)
{
	if (!cli_is_remote(cli))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "a cluster must be restored on the new manager's host, "
		       "without a remote context");
}

static int hand_over_state(const struct cli *cli, const struct backup *backup, struct sw_error *err)
{
	sw_autofree char *path = state_file_path(cli);
	sw_autofree char *summary = backup_describe(backup);
	int rc = sw_write_file_nosync(path, backup->state.data, backup->state.len, 0600, err);

	if (rc == 0)
		printf("%s\n\n", summary);
	return rc;
}

int restore_prepare(struct cli *cli, const char *backup_path, ProtobufCBinaryData *ret_bootstrap,
		    struct sw_error *err)
{
	char *passphrase = NULL;
	struct backup backup;
	int rc = restore_check_is_on_host(cli, err)
			 ?: passphrase_read(cli, /* confirm */ false, &passphrase, err);

	if (rc == 0)
		rc = backup_read(backup_path, passphrase, &backup, err);
	passphrase_free(passphrase);
	if (rc != 0)
		return rc;
	rc = cli_flag_is_on(cli, "force") ? 0
					  : fail_if_original_cluster_is_up(&backup.bootstrap, err);
	if (rc == 0)
		rc = hand_over_state(cli, &backup, err);
	if (rc == 0)
		*ret_bootstrap = (ProtobufCBinaryData){
			backup.bootstrap.len,
			sw_memdup(backup.bootstrap.data, backup.bootstrap.len)};
	backup_fini(&backup);
	return rc;
}

int restore_prepare_paused(struct cli *cli, const struct backup *backup,
			   ProtobufCBinaryData *ret_bootstrap, struct sw_error *err)
{
	sw_automsg Pb__ManagerBootstrap *bootstrap = msg_unpack(
		&pb__manager_bootstrap__descriptor, backup->bootstrap.data, backup->bootstrap.len);
	int rc;

	if (bootstrap == NULL)
		return sw_fail(err, SW_ECORRUPT, "the saved state has an invalid header");
	bootstrap->starts_paused = true;
	if ((rc = hand_over_state(cli, backup, err)) == 0)
		ret_bootstrap->len = msg_pack(&bootstrap->base, &ret_bootstrap->data);
	if (bootstrap->ca_key.len > 0)
		sw_wipe(bootstrap->ca_key.data, bootstrap->ca_key.len);
	return rc;
}
