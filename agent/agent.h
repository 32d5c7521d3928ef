/**
 * The agent runs a node's tasks, serves the local API and maintains a session with a manager, all
 * on one event loop.
 */
#pragma once

#include "base/error.h"
#include "base/stall_detector.h"

#include <uv.h>

struct agent;

struct agent_options {
	const char *state_dir; /* /var/lib/swarm */
	const char *run_dir;   /* /run/swarm: sockets and namespaces */
	/* The address or interface to advertise. Defaults to the one given to `init` or `join`. */
	const char *advertise;
	char *const *managers;            /* addresses to try if no known manager answers */
	const char *listen;               /* where the manager on this node listens */
	const char *runtime;              /* OCI runtime */
	const char *shim;                 /* path of swarm-shim */
	const char *managerd;             /* path of swarm-managerd */
	const char *manager_user;         /* user that the manager runs as */
	const char *hostname;             /* overrides the host's name; may be NULL */
	const char *egress_subnet;        /* subnet for outbound traffic; NULL means automatic */
	bool serve_docker_api;            /* listen on docker.sock and docker-ro.sock */
	bool serve_http;                  /* answer for the routes of x-http */
	const char *docker_group;         /* group that may use the Docker API; NULL: only root */
	const char *docker_engine;        /* socket of a Docker to adopt projects from, or NULL */
	char *const *mirrors;             /* registry mirrors, "REGISTRY=URL" */
	char *const *insecure_registries; /* registries that may be used without verified HTTPS */
	char *const *registry_certs;      /* directories laid out like Docker's certs.d */
	char *const *credential_helpers;  /* "REGISTRY=PROGRAM" */
	/*
	 * Unused images are removed when disk usage exceeds this percentage. A value of 0 disables
	 * the cleanup.
	 */
	unsigned disk_watermark_percent;
	int64_t log_max_age_ms;          /* how long a service's logs are kept */
	int64_t log_max_bytes;           /* how much of them */
	unsigned peer_port;              /* port for calls from other nodes, or 0 to disable */
	char *const *labels;             /* engine labels, "key=value" */
	char *const *allowed_privileges; /* privileges that containers may request */
	char *const *generic_resources;  /* generic resources, "kind=number" or "kind=name" */
	char *const *cdi_dirs;           /* where devices are described; later ones win */
	uint64_t reserved_nano_cpus;     /* CPU reserved for the host, unavailable to tasks */
	uint64_t reserved_memory;        /* bytes of memory reserved for the host */
	const char *metrics_addr;        /* where /metrics is served, or "off" */
	uint32_t history_interval_ms;    /* for tests; 0 means a minute */
	const struct sw_stall_detector *stall_detector; /* detects stalls of the event loop */
	struct watchdog *watchdog;
};

/** Creates the agent and starts it on `loop`. If this fails, the program must exit. */
int agent_new(uv_loop_t *loop, const struct agent_options *o, struct agent **ret,
	      struct sw_error *err) SW_MUST_CHECK;
/** Exits immediately. Containers, networks and the manager keep running. */
_Noreturn void agent_exit(struct agent *a);
