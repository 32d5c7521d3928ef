/** The work of a build's thread. */
#pragma once

#include "cli/buildkit/session.h"
#include "proto/local.pb-c.h"

struct solve {
	Bk__SolveRequest *request;
	Bk__GatewaySolveRequest *gateway_request; /* NULL if `request` names the frontend */
	struct client_link *client;
	const char *run_dir, *builds_dir;
	/* One of these is the result. */
	Pb__ImageSummary *image;
	struct sw_error err;
};

void solve_run(struct solve *s);

/* ---- options.c, which does no I/O ---- */

/** The frontend's options, wherever the client has put them. */
struct solve_options {
	Bk__Pair *const *pairs;
	size_t n;
};

struct solve_options options_of(const struct solve *s);
/** Returns the value of the option whose key is `prefix` followed by `name`, or NULL. */
const char *options_get(struct solve_options o, const char *prefix, const char *name);
/** Fills in all but the contexts, secrets and logins. Adds to the string vector *warnings. */
int options_apply(const struct solve *s, Pb__BuildStart *start, char ***warnings,
		  struct sw_error *err) SW_MUST_CHECK;
/** The IDs of the secrets that the Dockerfile mounts, as a string vector. */
char **options_secret_ids(const Pb__BuildStart *start);
/** The same for ssh agents. "default" is always among them, since git sources use it. */
char **options_ssh_ids(const Pb__BuildStart *start);
/** The registries that the build may pull from, as a string vector. */
char **options_registry_hosts(const Pb__BuildStart *start);

/* ---- transfer.c ---- */

struct transfer {
	struct client_link *client;
	const char *session, *name; /* the client's name for the directory */
	char **only;                /* if not NULL, the paths that are wanted */
	char **excluded;            /* the patterns of a .dockerignore file */
};

/** Copies one of the client's directories into `dir`, which is created. Nothing lands outside. */
int transfer_directory(const struct transfer *t, const char *dir,
		       struct sw_error *err) SW_MUST_CHECK;

/* ---- progress.c ---- */

/** Warnings are shown with this step, which must come first. */
#define PROGRESS_FIRST_STEP "[internal] load build definition"

struct progress {
	struct rpc_blocking *call;
	const char *ref;
	int64_t *started_ms; /* by step number */
	size_t n_steps;
};

void progress_fini(struct progress *p);
void progress_report(struct progress *p, const Pb__BuildStepEvent *event);
/** Reports a step of our own, which has just ended, and which failed if `err` is not NULL. */
void progress_report_own(struct progress *p, const char *name, int64_t started_ms,
			 const struct sw_error *err);
