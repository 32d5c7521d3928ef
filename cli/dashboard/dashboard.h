/**
 * The server behind `swarmctl dashboard`. It serves a web page, receives the page's calls over a
 * WebSocket, and relays them to a manager (docs/protocols/dashboard.md). It listens on the loopback
 * address only, and runs until the process exits.
 */
#pragma once

#include "base/buf.h"
#include "cli/compose/compose.h"
#include "proto/control.pb-c.h"
#include "proto/rpc/rpc.h"

struct dashboard;

/** A deploy of files that the page has uploaded. */
struct dashboard_deploy {
	struct compose_options files;
	bool prunes;
	/* The results, which the dashboard frees: */
	Pb__StackApplyRequest *request; /* NULL if the files have errors */
	char *messages;                 /* those errors, and any warnings */
};
/** Refuses files that need their real directory. */
int dashboard_check_upload(const struct compose_result *loaded, struct sw_error *err) SW_MUST_CHECK;

/** An undo of one entry of a project's history, or only its plan. */
struct dashboard_undo {
	const char *stack;
	uint64_t number;
	uint64_t confirmed_key; /* that of the plan which the user has seen; 0 asks for a plan */
	/* The results. The dashboard frees the text. */
	char *text; /* what `stack undo` prints */
	uint64_t key;
	uint64_t new_number; /* of the entry that the undo has made */
};

/** The settings and callbacks that the caller provides. */
struct dashboard_config {
	uv_loop_t *loop;
	unsigned port;                    /* 0 selects any free port */
	bool allow_writes;                /* the page may change the cluster */
	const struct rpc_method *methods; /* the methods of the Control service */
	size_t n_methods;
	/**
	 * Opens a channel to a manager, and stores the manager's display name in *ret_name. The
	 * dashboard closes the channel and frees the name. The dashboard increments `attempt` when
	 * it wants to try the next manager.
	 */
	struct rpc_channel *(*connect)(void *arg, size_t attempt, char **ret_name);
	/**
	 * Loads a stack's files by the rules that suit the cluster, calls dashboard_check_upload,
	 * and prepares the request for their deploy. Runs on a dedicated thread.
	 */
	int (*prepare_deploy)(void *arg, struct dashboard_deploy *deploy, struct sw_error *err);
	/** Sets the request's `risk_terms`, with the facts that its plan needs. Runs on such a thread too. */
	int (*prepare_rollback)(void *arg, Pb__StackRollbackRequest *request, struct sw_error *err);
	/** Fails with SW_ECONFLICT if the plan no longer has the confirmed key. Runs on such a thread too. */
	int (*undo)(void *arg, struct dashboard_undo *undo, struct sw_error *err);
	void *arg;
};

/** Copies `config` and starts the server. Returns NULL if the port is unavailable. */
struct dashboard *dashboard_start(const struct dashboard_config *config, struct sw_error *err);
/**
 * Returns the page's URL, which the caller frees. The URL includes the access key, a random
 * secret that the page must present to the server.
 */
char *dashboard_url(const struct dashboard *d);
