/*
 * The RPC client. It opens channels to the managers and the agent, and chooses one for each
 * call. To reach a remote cluster, it reads the addresses and credentials from a context file.
 */
#include "cli/client/client.h"

#include "base/assert.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/client/cli.h"
#include "cli/client/context.h"
#include "cli/client/internal.h"
#include "cli/tunnel/tunnels.h"
#include "proto/cluster.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

enum { RETRY_WINDOW_MS = 10000, MANAGER_START_TIMEOUT_MS = 5000, MANAGER_POLL_MS = 50 };
/* The timeout for calls that delete many files or stop containers. */
enum { LONG_CALL_TIMEOUT_MS = 30 * 60 * 1000 };
enum { CONNECT_TIMEOUT_MS = 4000, MANAGER_PROBE_TIMEOUT_MS = 6000 };

/* A command may have several clients, on several threads. */
static void warn_once_of_expiry(const struct context *context)
{
	static atomic_flag has_warned = ATOMIC_FLAG_INIT;
	sw_autofree char *warning = context_expiry_warning(context, sw_wall_ms());

	if (warning != NULL && !atomic_flag_test_and_set(&has_warned))
		cli_warn("%s", warning);
}

int client_new(const struct client_options *o, struct client **ret, struct sw_error *err)
{
	struct client *c = sw_new(struct client);
	int rc = 0;

	c->is_remote = !sw_is_empty(o->context);
	if (c->is_remote)
		rc = context_load(o->context, &c->context, err);
	if (rc == 0 && c->is_remote && !context_uses_ssh(&c->context)) {
		c->tls = rpc_tls_new(c->context.cert, c->context.key, c->context.ca, err);
		rc = c->tls == NULL ? err->code : 0;
	}
	if (rc != 0) {
		context_fini(&c->context);
		free(c);
		return rc;
	}
	warn_once_of_expiry(&c->context);
	c->run_dir = sw_strdup(o->run_dir);
	c->context_name = sw_strdup(o->context);
	uv_loop_init(&c->loop);
	link_watch_start(c);
	*ret = c;
	return 0;
}

void client_free(struct client *c)
{
	if (c == NULL)
		return;
	link_watch_close(c);
	if (c->manager_channel != NULL)
		rpc_channel_close(c->manager_channel, NULL, NULL);
	if (c->agent_channel != NULL)
		rpc_channel_close(c->agent_channel, NULL, NULL);
	uv_run(&c->loop, UV_RUN_DEFAULT);
	uv_loop_close(&c->loop);
	if (c->tls != NULL)
		rpc_tls_unref(c->tls);
	context_fini(&c->context);
	tunnels_fini(&c->tunnels);
	free(c->context_name);
	free(c->run_dir);
	free(c);
}

/* ---- connecting ---- */

/* Returns 0 or an errno value. Unlike a channel, this does not retry. */
static int connect_socket(const char *path, int *ret_fd)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	sw_autoclose int fd = sw_stream_socket(AF_UNIX, SW_IO_BLOCKING);

	if (fd < 0)
		return errno;
	if (strlen(path) >= sizeof address.sun_path)
		return ENAMETOOLONG;
	memcpy(address.sun_path, path, strlen(path) + 1);
	if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0)
		return errno;
	*ret_fd = take_fd(&fd);
	return 0;
}

static int dial_manager(void *arg, const char *address, struct sw_error *err)
{
	return tunnels_open(&((struct client *)arg)->tunnels, address, "manager", err);
}

static int dial_agent(void *arg, const char *address, struct sw_error *err)
{
	return tunnels_open(&((struct client *)arg)->tunnels, address, "agent", err);
}

/* Moves an ssh address to the front, so that later commands don't wait for a dead host again. */
static void prefer_address(struct client *c, size_t i)
{
	char **addresses = c->context.addresses, *address = addresses[i];
	struct sw_error err;

	if (i == 0)
		return;
	cli_warn("%s does not answer: using %s", addresses[0], address);
	memmove(addresses + 1, addresses, i * sizeof *addresses);
	addresses[0] = address;
	if (context_edit_ssh_address(c->context_name, address, CONTEXT_PUT_FIRST, &err) != 0)
		cli_warn("%s", err.msg);
}

/* Logs in before any call starts, so that no deadline runs while ssh prompts. */
static int log_in(struct client *c, const char *address, const char *daemon, struct sw_error *err)
{
	if (tunnels_prepare(&c->tunnels, address, daemon, err) != 0)
		return err->code = SW_EUNAVAIL;
	link_watch_note_answer(c);
	return 0;
}

static int connect_agent_over_ssh(struct client *c, struct sw_error *err)
{
	for (size_t i = 0; c->context.addresses[i] != NULL; i++) {
		const struct rpc_channel_options o = {.address = c->context.addresses[i],
						      .fail_fast = true,
						      .dial = dial_agent,
						      .arg = c};

		if (log_in(c, o.address, "agent", err) == 0) {
			c->agent_channel = rpc_channel_new(&c->loop, &o);
			prefer_address(c, i);
			return 0;
		}
	}
	return SW_EUNAVAIL;
}

/*
 * A manager that has never accepted the context may only be late to hear of it, and gets time.
 * That time passes for all managers at once, so only the first one is waited for.
 */
static bool client_on_refused(struct rpc_channel *channel, const struct sw_error *reason, void *arg)
{
	struct client *c = arg;

	if (c->refusal.code == 0)
		sw_fail(&c->refusal, SW_EAUTH, "%s", reason->msg);
	return channel == c->manager_channel || c->has_waited_for_admission;
}

bool client_is_scoped(const struct client *c)
{
	struct pki_cert_info info;

	return c->context.cert != NULL &&
	       pki_cert_info_from_pem(c->context.cert, &info, NULL) == 0 &&
	       (sw_streq(info.ou, PKI_OU_PROJECT) || sw_streq(info.ou, PKI_OU_PROJECT_VIEWER));
}

int client_check_admitted(const struct client *c, struct sw_error *err)
{
	if (c == NULL || c->refusal.code == 0)
		return 0;
	*err = c->refusal;
	return err->code;
}

static struct rpc_channel *open_channel(struct client *c, const char *address)
{
	const struct rpc_channel_options o = {
		.address = address,
		.tls = c->tls,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.on_refused = client_on_refused,
		.dial = context_uses_ssh(&c->context) ? dial_manager : NULL,
		.arg = c,
	};

	return rpc_channel_new(&c->loop, &o);
}

/*
 * Opens a channel to the Unix socket at `path`. If `fail_fast` is set, calls fail at once while the
 * server is down, instead of waiting for it to restart.
 */
static int open_unix_channel(struct client *c, const char *path, bool fail_fast,
			     struct rpc_channel **ret, struct sw_error *err)
{
	sw_autofree char *address = sw_asprintf("unix:%s", path);
	const struct rpc_channel_options o = {.address = address, .fail_fast = fail_fast};
	sw_autoclose int probe_fd = -1;
	int sys_errno = connect_socket(path, &probe_fd);

	if (sys_errno != 0)
		return sw_fail_sys(err, sys_errno, "%s", path);
	*ret = rpc_channel_new(&c->loop, &o);
	return 0;
}

struct client_options client_get_options(const struct client *c)
{
	return (struct client_options){.run_dir = c->run_dir, .context = c->context_name};
}

bool client_is_remote(const struct client *c)
{
	return c->is_remote;
}

bool client_has_host(const struct client *c)
{
	return !c->is_remote || context_uses_ssh(&c->context);
}

static int connect_agent(struct client *c, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/agent.sock", c->run_dir);
	int rc;

	if (c->agent_channel != NULL)
		return 0;
	if (context_uses_ssh(&c->context))
		return connect_agent_over_ssh(c, err);
	if (c->is_remote)
		return sw_fail(err, SW_EPRECOND,
			       "this command acts on a single host: "
			       "run it on that host, without a remote context");
	rc = open_unix_channel(c, path, /* fail_fast */ true, &c->agent_channel, err);
	if (rc == 0)
		return 0;
	if (err->sys_errno == EACCES)
		return sw_fail(err, SW_EDENIED, "%s: permission denied; run this command as root",
			       path);
	return sw_fail(err, SW_EUNAVAIL,
		       "no agent answers at %s: is swarm-agentd running on this host?", path);
}

bool client_read_manager_fault(const struct client *c, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/manager.fault", c->run_dir);
	sw_autofree char *cause = NULL;

	if (c->is_remote || sw_read_file(path, sizeof err->msg, &cause, NULL, NULL) != 0)
		return false;
	sw_fail(err, SW_EUNAVAIL, "this node's manager does not work: %s", cause);
	return true;
}

/*
 * Fills in `err` with a message that says why no manager answers on this host, and where to find
 * one. Sets *ret_may_be_starting if this node has the manager role.
 */
static int explain_no_manager(struct client *c, const char *path, bool *ret_may_be_starting,
			      struct sw_error *err)
{
	Pb__InfoRequest request = PB__INFO_REQUEST__INIT;
	Pb__InfoReply *info = NULL;
	int rc = connect_agent(c, err);

	*ret_may_be_starting = false;
	if (rc == 0)
		rc = client_call(c, METHOD_Info, &request.base, &info, err);
	if (rc != 0)
		return sw_fail(
			err, SW_EUNAVAIL,
			"neither a manager nor an agent answers on the sockets in %s: "
			"is swarm-agentd running on this host? "
			"To manage a remote cluster, use a context (swarmctl context --help)",
			c->run_dir);
	SW_ASSERT(info != NULL);
	*ret_may_be_starting = info->in_cluster && info->role == PB__NODE_ROLE__MANAGER;
	if (info->locked)
		sw_fail(err, SW_EPRECOND, CLUSTER_LOCKED_TEXT);
	else if (!info->in_cluster)
		sw_fail(err, SW_EPRECOND,
			"this node is not in a cluster: "
			"run \"swarmctl init\" or \"swarmctl join\" first");
	else if (*ret_may_be_starting)
		sw_fail(err, SW_EUNAVAIL,
			"this node's manager is not answering at %s: it may be starting", path);
	else
		sw_fail(err, SW_EPRECOND,
			"this node is not a manager: run this command on %s%s, or use a context",
			sw_is_empty(info->manager) ? "a manager" : "the manager at ",
			info->manager);
	if (*ret_may_be_starting)
		(void)client_read_manager_fault(c, err);
	msg_free(&info->base);
	return err->code;
}

/*
 * Connects to this host's manager. Retries for up to MANAGER_START_TIMEOUT_MS, because the agent
 * may be restarting the manager.
 */
static int connect_local_manager(struct client *c, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/manager.sock", c->run_dir);
	uint64_t deadline_ms = sw_mono_ms() + MANAGER_START_TIMEOUT_MS;
	bool may_be_starting;

	while (open_unix_channel(c, path, /* fail_fast */ false, &c->manager_channel, err) != 0) {
		if (err->sys_errno == EACCES)
			return sw_fail(err, SW_EDENIED,
				       "%s: permission denied; run this command as root", path);
		explain_no_manager(c, path, &may_be_starting, err);
		if (!may_be_starting || sw_mono_ms() >= deadline_ms)
			return err->code;
		usleep(MANAGER_POLL_MS * 1000);
	}
	return 0;
}

int client_open_local_socket(struct client *c, const char *daemon, int *ret_fd,
			     struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/%s.sock", c->run_dir, daemon);
	int rc, sys_errno;

	if (c->is_remote)
		return sw_fail(err, SW_EPRECOND, "this command can't be used with a context");
	/* These explain why a daemon is missing, and wait for a manager that is starting. */
	rc = sw_streq(daemon, "manager") ? connect_local_manager(c, err) : connect_agent(c, err);
	if (rc != 0)
		return rc;
	sys_errno = connect_socket(path, ret_fd);
	return sys_errno == 0 ? 0 : sw_fail_sys(err, sys_errno, "%s", path);
}

/*
 * Saves the address that has answered as the context's first, and adds the managers that are new. A
 * context that can't be saved works as before.
 */
static void learn_managers(const struct client *c, const char *answering, const Pb__ClusterReply *r)
{
	enum { ADDRESSES_MAX = 16 };
	sw_autostrv char **addresses = sw_strv_add(NULL, answering);
	struct context edited = c->context;

	SW_ASSERT(c->context.addresses[0] != NULL); /* one of them has answered */
	for (char **a = c->context.addresses; *a != NULL; a++)
		if (!sw_strv_has(addresses, *a))
			addresses = sw_strv_add(addresses, *a);
	for (size_t i = 0; i < r->n_managers && sw_strv_len(addresses) < ADDRESSES_MAX; i++)
		if (*r->managers[i]->address != 0 &&
		    !sw_strv_has(addresses, r->managers[i]->address))
			addresses = sw_strv_add(addresses, r->managers[i]->address);
	edited.addresses = addresses;
	if (c->context_name != NULL && context_name_is_valid(c->context_name) &&
	    (!sw_streq(answering, c->context.addresses[0]) ||
	     sw_strv_len(addresses) > sw_strv_len(c->context.addresses)))
		(void)!context_store(c->context_name, &edited, &(struct sw_error){0});
}

/* The probe is our own affair, so its failure is told by the manager's address and not by its name. */
static void reword_probe_failure(const char *address, struct sw_error *err)
{
	const char *after_path = sw_skip_prefix(err->msg, cli_methods[METHOD_ClusterGet].path);

	if (after_path == NULL)
		return;
	const char *cause = sw_skip_prefix(after_path, ": could not connect in time") ?: after_path;
	sw_autofree char *copy = sw_strdup(cause);

	sw_fail(err, err->code, "%s%s", address, copy);
}

/* Tries the context's managers in order, and connects to the first one that answers. */
static int connect_remote_manager(struct client *c, struct sw_error *err)
{
	struct sw_error first_err = {0};
	bool uses_ssh = context_uses_ssh(&c->context);

	for (char **address = c->context.addresses; *address != NULL; address++) {
		Pb__Empty request = PB__EMPTY__INIT;
		const struct client_stream_ops ops = {.on_message = client_save_first_reply,
						      .timeout_ms = MANAGER_PROBE_TIMEOUT_MS};
		sw_automsg Pb__ClusterReply *reply = NULL;
		struct rpc_channel *ch = open_channel(c, *address);
		int rc = uses_ssh ? log_in(c, *address, "manager", err) : 0;

		uv_update_time(&c->loop); /* ssh may have prompted for minutes */
		if (rc == 0)
			batch_start_reads(&c->batch, ch);
		c->link.candidate = ch;
		/* The last ssh host is used even if it has no leader, as on the host itself. */
		if (rc == 0 && (!uses_ssh || address[1] != NULL))
			rc = client_run_call(c, ch, METHOD_ClusterGet, &request.base, &ops, &reply,
					     err);
		c->link.candidate = NULL;
		/* This manager may be out of date too, so the next one is asked. */
		if (c->has_waited_for_admission && (rc == SW_EAUTH || rc == SW_EREVOKED))
			rc = SW_EUNAVAIL;
		/* Even an error reply shows that the manager is up. */
		if (rc == 0 || (rc != SW_EUNAVAIL && rc != SW_ETIMEOUT && rc != SW_EIO)) {
			c->manager_channel = ch;
			c->refusal.code = 0;
			if (reply != NULL)
				client_note_format(c, reply);
			if (uses_ssh)
				prefer_address(c, (size_t)(address - c->context.addresses));
			else if (reply != NULL)
				learn_managers(c, *address, reply);
			return 0;
		}
		reword_probe_failure(*address, err);
		if (first_err.code == 0)
			first_err = *err;
		c->has_waited_for_admission = c->refusal.code != 0;
		batch_cancel_reads(&c->batch);
		rpc_channel_close(ch, NULL, NULL);
	}
	client_warn_about_quorum(c);
	if (client_check_admitted(c, err) != 0)
		return err->code;
	return sw_fail(err, SW_EUNAVAIL, "none of this context's managers can be reached: %s%s",
		       first_err.msg,
		       uses_ssh ? ""
				: ". Check that no firewall blocks that port. If they have other "
				  "addresses now, get a new context with "
				  "\"swarmctl operator renew\" on a manager");
}

static int connect_manager(struct client *c, struct sw_error *err)
{
	if (c->manager_channel != NULL)
		return 0;
	return c->is_remote ? connect_remote_manager(c, err) : connect_local_manager(c, err);
}

int client_connect_manager(struct client *c, struct rpc_channel **ret, uv_loop_t **ret_loop,
			   struct sw_error *err)
{
	int rc = connect_manager(c, err);

	*ret = c->manager_channel;
	*ret_loop = &c->loop;
	return rc;
}

struct rpc_channel *client_new_channel(struct client *c, size_t attempt, char **ret_name)
{
	sw_autofree char *local_address = sw_asprintf("unix:%s/manager.sock", c->run_dir);
	char **addresses = c->context.addresses;
	const struct rpc_channel_options o = {
		.address =
			c->is_remote ? addresses[attempt % sw_strv_len(addresses)] : local_address,
		.tls = c->tls,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.fail_fast = true,
		.dial = context_uses_ssh(&c->context) ? dial_manager : NULL,
		.arg = c,
	};

	*ret_name = sw_strdup(c->is_remote ? o.address : "this host's manager");
	return rpc_channel_new(&c->loop, &o);
}

/* ---- calling, and trying again ---- */

void client_backoff_sleep(struct sw_backoff *b)
{
	struct sw_rand rng;

	sw_rand_init(&rng, sw_rand_new_seed());
	usleep((useconds_t)sw_backoff_next(b, &rng) * 1000);
}

/*
 * Managers are briefly unavailable during an election or a restart. A call to a manager may be
 * retried if it is idempotent or is known not to have run.
 */
bool client_may_retry(enum cli_method m, const struct sw_error *err)
{
	if (m >= MANAGER_METHOD_COUNT)
		return false;
	if (cli_methods[m].routing == RPC_TO_LEADER_WITH_RETRY)
		return err->code == SW_EUNAVAIL || err->code == SW_EUNKNOWN ||
		       err->code == SW_ENOTLEADER;
	return err->code == SW_ENOTLEADER;
}

bool client_prepare_retry(struct client *c, enum cli_method m, struct retry *retry,
			  struct sw_error *err)
{
	struct sw_error ignored_err;

	if (!client_may_retry(m, err) || c->manager_channel == NULL || c->interrupted)
		return false;
	if (retry->deadline_ms == 0)
		*retry = (struct retry){.deadline_ms = sw_mono_ms() + RETRY_WINDOW_MS,
					.backoff = {.first_ms = 50, .max_ms = 1000}};
	if (sw_mono_ms() >= retry->deadline_ms)
		return false;
	batch_cancel_reads(&c->batch); /* they went to the same manager */
	client_backoff_sleep(&retry->backoff);
	if (c->is_remote) {
		struct rpc_channel *old_channel = c->manager_channel;

		c->manager_channel = NULL;
		if (connect_remote_manager(c, &ignored_err) == 0)
			rpc_channel_close(old_channel, NULL, NULL);
		else
			c->manager_channel = old_channel;
	}
	return true;
}

/* Failover must not choose the host that leaves, stops or takes over the cluster. */
int client_check_host_is_certain(const struct client *c, enum cli_method m, struct sw_error *err)
{
	static const bool changes_one_host[METHOD_COUNT] = {
		[METHOD_ClusterInit] = true,   [METHOD_ClusterJoin] = true,
		[METHOD_ClusterRejoin] = true, [METHOD_ClusterLeave] = true,
		[METHOD_ClusterUnlock] = true, [METHOD_Recover] = true,
		[METHOD_HostStop] = true,      [METHOD_HostStopTasks] = true,
	};

	if (changes_one_host[m] && context_uses_ssh(&c->context) && c->context.addresses[1] != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "this command acts on a single host: name it with --context "
			       "ssh://USER@HOST");
	return 0;
}

static int prepare_call(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			struct sw_error *err)
{
	bool to_manager = m < MANAGER_METHOD_COUNT;
	int rc = client_check_host_is_certain(c, m, err);

	if (rc == 0)
		rc = to_manager ? connect_manager(c, err) : connect_agent(c, err);
	if (rc == 0 && to_manager)
		rc = client_check_format(c, m, request, err);
	return rc;
}

static int run_call(struct client *c, enum cli_method m, const ProtobufCMessage *request,
		    const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	return client_run_call(c, m < MANAGER_METHOD_COUNT ? c->manager_channel : c->agent_channel,
			       m, request, ops, arg, err);
}

int client_call_streaming(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			  const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	return prepare_call(c, m, request, err) ?: run_call(c, m, request, ops, arg, err);
}

int client_call(struct client *c, enum cli_method m, const ProtobufCMessage *request, void *ret,
		struct sw_error *err)
{
	bool is_long_call = m == METHOD_ImagePrune || m == METHOD_NodeImages ||
			    m == METHOD_ImageRemove || m == METHOD_HostStop ||
			    m == METHOD_HostStopTasks || m == METHOD_ClusterInit ||
			    m == METHOD_ClusterJoin || m == METHOD_ClusterLeave ||
			    m == METHOD_ProjectPut || m == METHOD_BackupTargetTest ||
			    m == METHOD_VolumeBackups || m == METHOD_StackBackups;
	const struct client_stream_ops ops = {.on_message = client_save_first_reply,
					      .timeout_ms = is_long_call ? LONG_CALL_TIMEOUT_MS
									 : CALL_TIMEOUT_MS};
	ProtobufCMessage *reply = NULL;
	struct retry retry = {0};
	int rc = prepare_call(c, m, request, err);

	if (rc != 0)
		return rc;
	do {
		msg_free(reply);
		reply = NULL;
		rc = run_call(c, m, request, &ops, &reply, err);
	} while (rc != 0 && client_prepare_retry(c, m, &retry, err));
	if (rc == 0 && reply == NULL)
		rc = sw_fail(err, SW_EINTERNAL, "%s: empty reply", cli_methods[m].path);
	if (rc == 0 && m == METHOD_ClusterGet)
		client_note_format(c, (const Pb__ClusterReply *)reply);
	if (rc == 0)
		*(ProtobufCMessage **)ret = reply;
	else
		msg_free(reply);
	return rc;
}
