/**
 * Runs shell commands as root on another host, with the system's ssh. Commands for one host share
 * a login, which ssh keeps open for a minute after the last of them.
 */
#pragma once

#include "base/buf.h"
#include "cli/tunnel/destination.h"

#include <sys/types.h>

struct ssh {
	struct ssh_destination destination;
	char *program; /* the value of --ssh or its default, with absolute paths */
	char **argv;   /* everything before the remote command */
	/* How the name of the shared login's socket begins; empty if logins are not shared. */
	char socket_prefix[9];
	/*
	 * If set, an ssh_run with an `output` calls this once, as soon as a login is open that other commands can use
	 * without prompting. It is not called if logins are not shared, or if the command ends first.
	 */
	void (*on_login)(void *arg);
	/* If set, ssh_run calls this once a second, except while ssh asks for a password. */
	void (*on_wait)(void *arg);
	void *arg;
};

/** `program` is the value of --ssh. If it is NULL, the one saved for this host is used, or ssh. */
int ssh_init(struct ssh *s, const char *destination, const char *program,
	     struct sw_error *err) SW_MUST_CHECK;
void ssh_fini(struct ssh *s);

/**
 * Runs `command`, whose $1 is the value of SSH_CONNECTION, and waits for it. ssh may prompt on the
 * terminal for as long as the user needs; it gives up by itself on a silent host. `input_fd` may
 * be -1. If `output` is NULL, the command writes to our standard output. Returns SW_EIO if the
 * connection failed, in which case the command may have run.
 */
int ssh_run(const struct ssh *s, const char *command, int input_fd, struct sw_buf *output,
	    struct sw_error *err) SW_MUST_CHECK;
/**
 * Starts `command` with `fd` as its input and output. It is detached from the terminal, so Ctrl-C
 * does not end it, and it can't prompt: log in with ssh_run first.
 */
int ssh_start(const struct ssh *s, const char *command, int fd, pid_t *ret_pid,
	      struct sw_error *err) SW_MUST_CHECK;

/** Appends a space and `word`, quoted for the shell. */
void ssh_append_quoted(struct sw_buf *script, const char *word);
