/*
 * A fixture (struct manager_group) that runs several managers in one event loop, each with its own
 * directories. The first manager creates the cluster.
 */
#pragma once

#include "base/fs.h"
#include "manager/internal.h"
#include "manager/manager.h"
#include "proto/msg.h"
#include "tests/unit/rpc_fixture.h"

#include <arpa/inet.h>
#include <netinet/in.h>

enum { N_MANAGERS = 3 };
enum { FIRST_MANAGER_ID = 0x100, CLUSTER_ID = 0x77, WORKER_ID = 0x200 };

struct member {
	struct manager *manager;
	char state_dir[100], identity_dir[100], socket_path[50], address[64];
	char *join_addresses[2]; /* NULL-terminated */
	unsigned n_closed;       /* how many times this manager has been closed */
};

struct manager_group {
	struct world *rpc_fixture; /* the loop, the CA and the client */
	char dir[64];
	struct member members[N_MANAGERS];
	unsigned n_writes, n_replies;
	int write_rc;                /* the result of the last write to the store */
	uint64_t node_id;            /* the node that put_node_with_role creates or edits */
	Pb__NodeRole role;           /* the role to give that node */
	struct sw_error last_status; /* the status of the last reply */
};

static inline const char *test_cluster_id(void)
{
	static struct sw_id_text id;

	id = sw_id_format(CLUSTER_ID);
	return id.text;
}

static inline void on_fatal(void *arg, const struct sw_error *reason)
{
	(void)arg;
	fprintf(stderr, "fatal error in a manager: %s\n", reason->msg);
	abort();
}

/*
 * Returns a free port. Its socket stays bound until the test program exits, so that tests running
 * in parallel can't take the port. SO_REUSEADDR still lets a manager listen on it.
 */
static inline int reserve_port(void)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof addr;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &len), 0);
	return ntohs(addr.sin_port);
}

/* ---- certificates ---- */

static inline struct credentials make_node_credentials(const struct world *w, uint64_t node_id,
						       const char *role, int64_t lifetime_ms)
{
	sw_autofree char *csr = NULL;
	struct credentials creds = {0};
	struct sw_error err;

	assert_int_equal(pki_new_key_and_csr(&creds.key, &csr, &err), 0);
	assert_int_equal(pki_sign(w->ca, w->ca_key, csr, sw_id_format(node_id).text, role,
				  test_cluster_id(), lifetime_ms, &creds.cert, &err),
			 0);
	return creds;
}

static inline void write_file(const char *dir, const char *name, const void *p, size_t n)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error err;

	assert_int_equal(sw_mkdir_p(dir, 0700, &err), 0);
	assert_int_equal(sw_write_file(path, p, n, 0600, &err), 0);
}

static inline void write_identity(const struct world *w, const struct member *m, uint64_t node_id,
				  int64_t lifetime_ms)
{
	struct credentials creds = make_node_credentials(w, node_id, PKI_OU_MANAGER, lifetime_ms);

	write_file(m->identity_dir, "cert.pem", creds.cert, strlen(creds.cert));
	write_file(m->identity_dir, "key.pem", creds.key, strlen(creds.key));
	write_file(m->identity_dir, "ca.pem", w->ca, strlen(w->ca));
	free(creds.cert);
	pki_free_secret(creds.key);
}

/* Writes the file that tells the manager to create a new cluster. */
static inline void write_bootstrap(const struct world *w, const struct member *m)
{
	Pb__ManagerBootstrap b = PB__MANAGER_BOOTSTRAP__INIT;
	sw_autofree uint8_t *p = NULL;
	size_t n;

	b.cluster_id = CLUSTER_ID;
	b.ca_key = (ProtobufCBinaryData){strlen(w->ca_key), (uint8_t *)w->ca_key};
	n = msg_pack(&b.base, &p);
	write_file(m->state_dir, "bootstrap", p, n);
}

/* ---- managers ---- */

/* Starts manager `i`. Manager 0 creates the cluster; the others join through it. */
static inline void start_manager(struct manager_group *g, size_t i)
{
	struct member *m = &g->members[i];
	const struct manager_options options = {.state_dir = m->state_dir,
						.identity_dir = m->identity_dir,
						.socket_path = m->socket_path,
						.listen_address = m->address,
						.advertise_address = m->address,
						.join_addresses = m->join_addresses,
						.on_fatal = on_fatal,
						.arg = g};
	struct sw_error err = {0};

	if (i > 0)
		m->join_addresses[0] = g->members[0].address;
	/* Abort rather than assert: the teardown would hang on a half-built manager. */
	if (manager_new(&g->rpc_fixture->loop, &options, &m->manager, &err) != 0)
		on_fatal(g, &err);
}

static inline const struct store *first_manager_store(const struct manager_group *g)
{
	return g->members[0].manager->store;
}

static inline void on_written(void *arg, int rc, const struct sw_error *err)
{
	struct manager_group *g = arg;

	(void)err;
	g->write_rc = rc;
	g->n_writes++;
}

/**
 * Proposes a transaction with the changes that `add_changes` makes. Retries if the leader has
 * meanwhile changed one of the same objects.
 */
static inline void commit_changes(struct manager_group *g,
				  void (*add_changes)(struct manager_group *g, struct store_tx *tx))
{
	do {
		struct store_tx *tx = store_tx_new(first_manager_store(g), 1);
		unsigned n_writes_before = g->n_writes;

		add_changes(g, tx);
		manager_propose(g->members[0].manager, tx, on_written, g);
		store_tx_free(tx);
		run_until(g->rpc_fixture, &g->n_writes, n_writes_before + 1);
	} while (g->write_rc == SW_ECONFLICT);
	assert_int_equal(g->write_rc, 0);
}

/* Gives the node g->node_id the role g->role, creating the node if necessary. */
static inline void put_node_with_role(struct manager_group *g, struct store_tx *tx)
{
	Pb__Node *n;

	if (store_node(first_manager_store(g), g->node_id) != NULL) {
		n = store_tx_edit(tx, PB__KIND__KIND_NODE, g->node_id);
	} else {
		n = sw_new(Pb__Node);
		pb__node__init(n);
		n->id = g->node_id;
		n->spec = sw_new(Pb__NodeSpec);
		pb__node_spec__init(n->spec);
		n->role = g->role;
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	n->spec->role = g->role;
}

static inline void commit_node(struct manager_group *g, uint64_t id, Pb__NodeRole role)
{
	g->node_id = id;
	g->role = role;
	commit_changes(g, put_node_with_role);
}

static inline size_t count_voters(const struct manager_group *g)
{
	struct consensus_member raft_members[CLUSTER_MANAGERS_MAX];
	size_t n = consensus_members(g->members[0].manager->consensus, raft_members,
				     CLUSTER_MANAGERS_MAX),
	       n_voters = 0;

	for (size_t i = 0; i < n; i++)
		n_voters += raft_members[i].voter;
	return n_voters;
}

static inline int manager_group_setup(void **state)
{
	struct manager_group *g = sw_new(struct manager_group);
	struct sw_error err;
	void *world;

	*state = g;
	setup(&world); /* from rpc_fixture.h */
	g->rpc_fixture = world;
	free(g->rpc_fixture->ca);
	pki_free_secret(g->rpc_fixture->ca_key);
	assert_int_equal(
		pki_new_root(test_cluster_id(), &g->rpc_fixture->ca, &g->rpc_fixture->ca_key, &err),
		0);
	strcpy(g->dir, "/tmp/test_manager.XXXXXX");
	assert_non_null(mkdtemp(g->dir));
	for (size_t i = 0; i < N_MANAGERS; i++) {
		struct member *m = &g->members[i];

		snprintf(m->state_dir, sizeof m->state_dir, "%s/%zu", g->dir, i);
		snprintf(m->identity_dir, sizeof m->identity_dir, "%s/id%zu", g->dir, i);
		snprintf(m->socket_path, sizeof m->socket_path, "%.40s/%zu.sock", g->dir, i);
		snprintf(m->address, sizeof m->address, "127.0.0.1:%d", reserve_port());
		write_identity(g->rpc_fixture, m, FIRST_MANAGER_ID + i, DAY_MS);
	}
	write_bootstrap(g->rpc_fixture, &g->members[0]);
	start_manager(g, 0);
	while (!g->members[0].manager->is_leader || store_cluster(first_manager_store(g)) == NULL)
		uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
	return 0;
}

static inline void on_closed(void *arg)
{
	((struct member *)arg)->n_closed++;
}

static inline void stop_all_managers(struct manager_group *g)
{
	for (size_t i = N_MANAGERS; i-- > 0;) {
		unsigned n_closed_before = g->members[i].n_closed;

		if (g->members[i].manager == NULL)
			continue;
		manager_close(g->members[i].manager, on_closed, &g->members[i]);
		run_until(g->rpc_fixture, &g->members[i].n_closed, n_closed_before + 1);
	}
}

static inline int manager_group_teardown(void **state)
{
	struct manager_group *g = *state;
	void *world = g->rpc_fixture;
	struct sw_error err;

	stop_all_managers(g);
	assert_int_equal(sw_remove_tree(g->dir, &err), 0);
	free(g);
	return teardown(&world);
}

/* ---- clients ---- */

/* Connects to manager `i` as node `node_id`. `role` is the role in the node's certificate. */
static inline void connect_to(struct manager_group *g, size_t i, uint64_t node_id, const char *role)
{
	struct credentials creds = make_node_credentials(g->rpc_fixture, node_id, role, DAY_MS);
	struct sw_error err;

	if (g->rpc_fixture->channel != NULL)
		rpc_channel_close(g->rpc_fixture->channel, NULL, NULL);
	strcpy(g->rpc_fixture->address, g->members[i].address);
	start_channel(g->rpc_fixture, rpc_tls_new(creds.cert, creds.key, g->rpc_fixture->ca, &err));
	free(creds.cert);
	pki_free_secret(creds.key);
}

static inline void on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct manager_group *g = arg;

	(void)m;
	g->last_status = *status;
	g->n_replies++;
}
