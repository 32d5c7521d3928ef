/**
 * A process that serves all calls from swarmctl, on manager.sock and agent.sock in a folder. It
 * records each request, and answers it as described in lib/canned.h. List and Watch calls return
 * the objects that the test has declared with lines such as
 *
 *     object SERVICE id: 5 spec { name: "web" }
 *
 * A canned refusal of a Watch is sent after the existing objects and a short delay. The other kinds
 * of lines are:
 *
 *     once ClusterGet self_id: 1     a one-time reply, which takes priority over "answer"
 *     later TASK id: 7               a change that Watch reports after the existing objects
 *     later -TASK id: 7              like "later", but reports a removal
 *     interrupt Watch                the test gets SIGINT instead of a reply
 *     refuse Watch:now SW_EFULL      an immediate refusal, before any object is sent
 */
#pragma once

#include "tests/lib/canned.h"

#include <sys/types.h>

#define FAKE_FAILURE "an injected failure"

/** Shared memory between the test and the server process. */
struct fake_manager {
	struct canned canned;   /* the test accesses this only between commands */
	unsigned calls;         /* counts the calls; the test resets it */
	unsigned failing_call;  /* number of the call that fails with FAKE_FAILURE, or 0 */
	char failed_method[64]; /* the method of that call */
	int port;               /* where the operator's API listens, on 127.0.0.1 */
	pid_t pid;
};

struct fake_manager *fake_manager_start(const char *dir);
void fake_manager_stop(struct fake_manager *f);
