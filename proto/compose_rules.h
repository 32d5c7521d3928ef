/**
 * Marks a service with the rules that its file was read by: Compose's rules or mixed rules. Stack
 * rules set no label. docs/stacks.md defines all three.
 */
#pragma once

/** A service label, so it needs no format version, and setting it replaces no task. */
#define RULES_LABEL "swarm.rules"
/** Set by `up` and `--rules compose`: the service behaves as it would under Compose. */
#define RULES_COMPOSE "compose"
/**
 * Set by a plain `stack deploy` of a file without version 3.x. The service's network interfaces are
 * as under Compose, but its restarts and templates are those of a stack.
 */
#define RULES_MIXED "mixed"

/** On a service that another waits for to complete: its file says that it is not a job. */
#define NOT_A_JOB_LABEL "swarm.not-a-job"

/**
 * On the job that runs a `pre_start` hook: the name of the service that has the hook. The job's own
 * name is that name, PRE_START_INFIX, and the hook's index.
 */
#define PRE_START_LABEL "swarm.pre-start-of"
#define PRE_START_INFIX "-pre-start-"

/** On a secret or config: it is empty on purpose, as Compose allows, and has not lost its data. */
#define EMPTY_FILE_LABEL "swarm.empty"
