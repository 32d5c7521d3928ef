/** What the commands in cmd_volume_move.c and cmd_volume_backup.c share with others. */
#pragma once

#include "cli/backup/joint_follow.h"
#include "cli/client/volume_usage.h"
#include "cli/cmd/cmd.h"

/** Appends the JSON of `volume inspect` for each of the names, which end with NULL. */
int volumes_describe(struct cli *cli, char *const *names, json_t *results,
		     struct sw_error *err) SW_MUST_CHECK;
/** Call this before an operation starts. It does nothing if the command will not wait. */
int volume_note_routes(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
/** Shows the progress of a move, a promotion or a restore, and then waits for its services. */
int volume_follow_operation(struct cli *cli, const Pb__VolumeReply *started,
			    struct sw_error *err) SW_MUST_CHECK;
/** For joint_follow_run, with the command's connection, output and --timeout. */
struct joint_follow volume_make_follower(struct cli *cli, uint64_t group_id, uint64_t operation_id);
/** Waits until the group has its copy of `original`, which is a name for messages. */
int volume_await_copy(struct cli *cli, const char *original, uint64_t group_id,
		      struct sw_error *err) SW_MUST_CHECK;
/** Prints the size and age of each node's data under the names, and how to choose a copy. */
int volume_compare_copies(struct cli *cli, char **names, size_t n,
			  struct sw_error *err) SW_MUST_CHECK;
/** Moves a volume's group and follows that. If `node` is empty, the managers choose. */
int volume_move(struct cli *cli, const char *volume, const char *node,
		struct sw_error *err) SW_MUST_CHECK;
/** Moves all of the node's data that tasks use. Moves nothing if some of it would be stranded. */
int volume_move_all_from(struct cli *cli, const char *node, struct sw_error *err) SW_MUST_CHECK;
/**
 * Asks the nodes about the host paths that the node's tasks only read, and marks an item as stranded
 * if such a task could start somewhere without its files.
 */
void node_judge_read_paths(struct cli *cli, const Pb__DataListReply *list);
/** Reads --at, and says what it means. Without that option, sets *ret_ms to INT64_MAX. */
int volume_read_time_limit(const struct cli *cli, int64_t *ret_ms,
			   struct sw_error *err) SW_MUST_CHECK;
/** Call this before an operation starts, so that a bad --timeout changes nothing. */
int volume_check_timeout(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
/**
 * Names the files that `node retire` would list, and returns how many things that is. It prints
 * nothing if the managers can't say, because a node must be able to go without them.
 */
size_t node_warn_of_sole_copies(struct client *c, const char *node, bool omits_data_in_use);
/** Reads the files that --password-file, --credentials, --ssh-key and --known-hosts name. */
int backup_target_read_secrets(const struct cli *cli, Pb__BackupTargetSpec *spec,
			       struct sw_error *err) SW_MUST_CHECK;
/** Waits for the services of a stack whose data has been replaced, unless it is down. */
int volume_await_stack(struct cli *cli, const char *name, struct sw_error *err) SW_MUST_CHECK;
