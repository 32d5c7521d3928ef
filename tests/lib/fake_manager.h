/**
 * A process that listens on manager.sock and agent.sock in a given directory, and serves all calls
 * from swarmctl. It records each request, and responds according to the test's "answer" and
 * "refuse" lines (see tests/lib/canned.h). The List and Watch methods return the objects that the
 * test has declared with lines such as
 *
 *     object SERVICE id: 5 spec { name: "web" }
 *
 * If a "refuse" line names Watch, the process sends the existing objects, and then fails the call.
 * The test can also supply these lines:
 *
 *     once ClusterGet self_id: 1     a one-time reply, which takes priority over "answer"
 *     later TASK id: 7               a change that Watch reports after the existing objects
 *     later -TASK id: 7              a removal that Watch reports after the existing objects
 *     interrupt Watch                sends SIGINT to the test instead of replying
 *     round of 3                     answers none of the next 3 calls until all have arrived, which
 *                                    proves that they take one round trip; only the last may upload
 *     refuse Watch:now SW_EFULL      an immediate refusal, before any object is sent
 */
#pragma once

#include "tests/lib/canned.h"

#include <sys/types.h>

/** The error message for a failure that the test injects by setting `failing_call_number`. */
#define INJECTED_FAILURE_MESSAGE "an injected failure"

/** Memory that the test shares with the server process. */
struct fake_manager {
	struct canned_state canned;   /* use this only while no call is in progress */
	unsigned n_calls;             /* calls so far; the test resets it */
	unsigned failing_call_number; /* which call fails, counting from 1; 0 for none */
	char failed_method[64];       /* the method of the call that failed */
	int port;                     /* the TLS port for remote operators, on 127.0.0.1 */
	pid_t pid;
};

struct fake_manager *fake_manager_start(const char *dir);
void fake_manager_stop(struct fake_manager *f);
