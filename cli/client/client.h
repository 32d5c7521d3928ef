/**
 * A blocking RPC client with its own event loop. By default, calls go over this host's Unix
 * sockets. If a context is selected, calls go over TLS or ssh to a remote cluster instead. A context is a
 * file that holds the managers' addresses and an operator's credentials (see context.h). If one
 * manager is down, the client tries the next.
 */
#pragma once

#include "base/backoff.h"
#include "cli/client/methods.h"
#include "proto/control.pb-c.h"
#include "proto/store.pb-c.h"

struct client;

struct client_options {
	const char *run_dir; /* the directory that contains agent.sock and manager.sock */
	const char *context; /* if empty or NULL, this host is used */
};

int client_new(const struct client_options *o, struct client **ret,
	       struct sw_error *err) SW_MUST_CHECK;
void client_free(struct client *c);
/** Returns what another client needs in order to reach the same cluster. `c` owns the strings. */
struct client_options client_get_options(const struct client *c);
/** Whether calls go to a context's managers, and not to this host's daemons. */
bool client_is_remote(const struct client *c);

/** Fails if the method changes one host, and the context names several. Every call checks that too. */
int client_check_host_is_certain(const struct client *c, enum cli_method m,
				 struct sw_error *err) SW_MUST_CHECK;
/**
 * Sends one request and waits for the reply. The reply is stored in *ret, so `ret` must have a type
 * such as Pb__InfoReply **. The caller frees the reply with msg_free.
 */
int client_call(struct client *c, enum cli_method m, const ProtobufCMessage *request, void *ret,
		struct sw_error *err) SW_MUST_CHECK;

/** Gets the cluster's format version. That takes a call only if no reply has shown it yet. */
int client_get_format(struct client *c, uint32_t *ret, struct sw_error *err) SW_MUST_CHECK;

enum { CLIENT_ANY_ERROR = 1 };

/** A call that only reads, and so may be made twice, as a part of client_read_all. */
struct client_read {
	enum cli_method method;
	const ProtobufCMessage *request;
	void *ret;          /* as for client_call, or for METHOD_List as for client_list */
	int harmless_error; /* a code that only leaves *ret as it is, CLIENT_ANY_ERROR, or 0 */
	struct rpc_stream *stream; /* for the client's own use */
};
/** Makes all the calls in one round trip. The caller frees their results, even after an error. */
int client_read_all(struct client *c, struct client_read *reads, size_t n,
		    struct sw_error *err) SW_MUST_CHECK;

/** The return values of client_stream_ops.next. */
enum {
	CLIENT_NEXT_END = 0,       /* there are no more messages */
	CLIENT_NEXT_MESSAGE = 1,   /* *ret is the next message */
	CLIENT_NEXT_NOT_READY = 2, /* there is nothing to send yet; ask again shortly */
};

struct client_stream_ops {
	void (*on_message)(const ProtobufCMessage *m, void *arg);
	/**
	 * Called every `tick_ms` milliseconds during the call, or every millisecond if `next` is
	 * set. May be NULL.
	 */
	void (*on_tick)(void *arg);
	uint64_t tick_ms;
	/** Called for Ctrl-C and SIGTERM. If this is NULL, the signal terminates the program. */
	void (*on_interrupt)(void *arg);
	/**
	 * For bidirectional calls: supplies the next message to send, which must stay valid until
	 * this callback is called again. Returns one of the CLIENT_NEXT_* values. To make the call
	 * fail, set *err and return its code.
	 */
	int (*next)(ProtobufCMessage **ret, void *arg, struct sw_error *err);
	uint64_t timeout_ms; /* relative to the start of the call; 0 means no deadline */
};
/**
 * Makes a streaming call, and blocks until it ends. `request` is NULL if ops->next supplies the
 * messages. Any callback may end the call with client_cancel_call. Returns the status of the call,
 * or 0 after client_cancel_call.
 */
int client_call_streaming(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			  const struct client_stream_ops *ops, void *arg,
			  struct sw_error *err) SW_MUST_CHECK;
/** Cancels the call in progress. */
void client_cancel_call(struct client *c);
/** Whether a call that failed with `err` is both safe to retry and worth retrying. */
bool client_may_retry(enum cli_method m, const struct sw_error *err);
/** Sleeps for the next backoff delay. */
void client_backoff_sleep(struct sw_backoff *b);

/**
 * Connects to a manager, and returns the channel and the client's loop. This is for callers that
 * run the loop themselves, so that they can do other I/O while a call is in progress. The client
 * owns the channel and the loop.
 */
int client_connect_manager(struct client *c, struct rpc_channel **ret, uv_loop_t **ret_loop,
			   struct sw_error *err) SW_MUST_CHECK;

/**
 * Opens another channel on the client's loop. Without a context, the channel connects to this
 * host's manager. With a context, `attempt` selects one of the listed managers; increment it to try
 * the next. Calls fail immediately while the chosen manager is down. *ret_name is set to the
 * manager's name, for use in messages. The caller closes the channel and frees the name.
 */
struct rpc_channel *client_new_channel(struct client *c, size_t attempt, char **ret_name);
/** Whether the context is limited to some projects. Only the managers know which ones. */
bool client_is_scoped(const struct client *c);
/** Fails once the manager has refused the context, as expired or revoked. `c` may be NULL. */
int client_check_admitted(const struct client *c, struct sw_error *err) SW_MUST_CHECK;

/** Connects to this host's DAEMON.sock, for a caller that speaks the protocol itself. */
int client_open_local_socket(struct client *c, const char *daemon, int *ret_fd,
			     struct sw_error *err) SW_MUST_CHECK;

/** A list of objects of one kind, in the order of their IDs. */
struct object_list {
	ProtobufCMessage **items;
	size_t n_items;
};
/** Fetches the objects that match `request`. Free *ret with object_list_fini. */
int client_list(struct client *c, const Pb__ListRequest *request, struct object_list *ret,
		struct sw_error *err) SW_MUST_CHECK;
/**
 * Fetches the object whose name or ID is `ref`. The object is stored in *ret, so `ret` must have a
 * type such as Pb__Node **. The caller frees the object with msg_free.
 */
int client_get(struct client *c, Pb__Kind kind, const char *ref, void *ret,
	       struct sw_error *err) SW_MUST_CHECK;
/** Fetches all objects of a kind. */
int client_list_all(struct client *c, Pb__Kind kind, struct object_list *ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** The same, but limited to a stack, service or node. An ID of 0 disables that filter. */
int client_list_filtered(struct client *c, Pb__Kind kind, uint64_t stack_id, uint64_t service_id,
			 uint64_t node_id, struct object_list *ret,
			 struct sw_error *err) SW_MUST_CHECK;
void object_list_fini(struct object_list *list);
/** Returns the object with this ID, or NULL. The list must be sorted by ID. */
void *cli_find_by_id(const struct object_list *list, uint64_t id);
/** Whether calls to a host's agent are possible. With a certificate, only managers can be called. */
bool client_has_host(const struct client *c);
/**
 * Appends the objects in `page` to `list`, whose allocated capacity is *cap. Returns
 * false if an object can't be decoded or the list grows too long.
 */
bool object_list_add_page(struct object_list *list, size_t *cap,
			  const ProtobufCMessageDescriptor *descriptor, const Pb__ListReply *page);
/** Returns the message descriptor for `kind`, or NULL if that kind is never listed. */
const ProtobufCMessageDescriptor *client_descriptor_for_kind(Pb__Kind kind);
