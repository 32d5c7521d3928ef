/**
 * Internal declarations of swarm-shim, the parent process of a container. The shim is linked only
 * against musl, so nothing from base/ is used here.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum { PATH_BUF_SIZE = 4200 }; /* room for PATH_MAX bytes and a file name */

/* ---- forward.c: the log drivers syslog and journald ---- */

struct forwarder {
	/* "journald", or syslog's form of the time: "stamp", "rfc3339" or "micro". NULL = off. */
	const char *format;
	const char *address;   /* unix:PATH, tcp:IP:PORT or udp:IP:PORT */
	const char *header;    /* the journal's fields, or what follows the time in a syslog line */
	int facility;          /* times 8, as in <syslog.h> */
	int fd;                /* -1 while there is no connection */
	long long retry_at_ms; /* monotonic */
	char *queue;           /* messages, each after its length */
	size_t head, tail, n_bytes_sent;
	unsigned long n_dropped;
};

/** Queues a line, or drops it if the queue is full. Never blocks. */
void forward_line(struct forwarder *f, bool is_stderr, const char *line, size_t n);
/**
 * Sends what the receiver will take. If more is queued, returns the descriptor on which to wait for
 * room, or else sets *timeout_ms to the time until the next attempt to connect. Otherwise returns -1.
 */
int forward_flush(struct forwarder *f, int *timeout_ms);
/** Gives the receiver a moment to take the rest. */
void forward_finish(struct forwarder *f);

/* ---- logfile.c: the rotated log (docs/formats/container-log.md) ---- */

enum { LINE_MAX_BYTES = 16384 };

struct output_stream {    /* the container's standard output or standard error */
	int fd;           /* read end of the container's pipe, -1 after EOF */
	const char *name; /* "stdout" or "stderr" */
	size_t line_len;
	char line[LINE_MAX_BYTES]; /* the incomplete last line */
};

struct logfile {
	const char *path; /* if NULL, all output is discarded */
	int fd;
	long long size;     /* the current file's size, in bytes */
	long long max_size; /* the size limit for each file, in bytes */
	int max_files;      /* how many files to keep, including the current one */
	struct forwarder forwarder;
};

void log_open(struct logfile *l);
/** Appends output. Complete lines are written immediately, and the rest is buffered. */
void log_append_output(struct logfile *l, struct output_stream *s, const char *p, size_t n);
/** Writes the buffered line, even though it has no newline yet. */
void log_flush(struct logfile *l, struct output_stream *s);

/* ---- console.c: the container's terminal (see docs/terminals.md in runc's repository) ---- */

#define CONSOLE_SOCKET "console.sock"
/**
 * Creates the socket on which the OCI runtime sends the terminal's file descriptor. On failure,
 * returns -1 and sets errno.
 */
int console_listen(const char *dir);
/**
 * Accepts the runtime's connection, and returns the master side of the terminal, or -1 on failure.
 */
int console_receive(int listener);

/* ---- attach.c: forwarding the container's output to clients (runtime/shim/attach.h) ---- */

enum { ATTACH_CLIENTS_MAX = 16 };

struct attach_server {
	int socket; /* -1 if attaching is disabled */
	int n_clients;
	int pipes[ATTACH_CLIENTS_MAX][2]; /* each client's pipes for stdout and stderr */
};

/** Opens the socket in `dir`. Returns -1 and sets errno on failure. */
int attach_server_listen(struct attach_server *a, const char *dir);
/** Receives a new client's pipes on a->socket. */
void attach_server_accept(struct attach_server *a);
/**
 * Returns the descriptor of a pipe that has fewer than PIPE_BUF bytes free, or -1 if there is none.
 */
int attach_server_find_full_pipe(const struct attach_server *a);
/** Enlarges the clients' pipes to hold the remaining output of a container that has exited. */
void attach_server_enlarge_pipes(const struct attach_server *a);
/** Writes to all clients, and drops those that don't accept the data. */
void attach_server_write(struct attach_server *a, bool is_stderr, const char *p, size_t n);

/* ---- init.c: PID 1 in a container started with --init ---- */

/** Runs argv, forwards signals, reaps orphans, and returns the command's exit code. */
int container_init_main(char **argv);

/* ---- trial.c: the program of the host check's container (runtime/shim/trial.h) ---- */

/** Returns 0 on success. Otherwise prints what failed, and returns 1. */
int trial_main(void);

/* ---- freeze.c: pausing containers while their volumes are read ---- */

/**
 * Freezes the cgroups, writes one byte, and thaws them when the input ends or `limit` ms have passed.
 * Returns 0 if they were frozen until the input ended, 1 if the time ran out, and otherwise 2.
 */
int freeze_main(const char *limit, char **dirs);
int thaw_main(char **dirs);
/** The file is locked during a freeze. */
void wait_for_thaw(const char *lock_path);
