/*
 * The problems that the managers find in the cluster's state. reported_rows.c has those that only a
 * node can see. docs/reference/problems.md is generated from both.
 *
 * A released code never changes. Before you reword a title, copy it to `key_title`.
 */
#include "proto/condition/problems.h"

#define SEVERITY(name) PB__PROBLEM_KIND__PROBLEM_##name

const struct problem_row problem_rows[N_PROBLEM_IDS] = {
	/* The findings of proto/condition/service.h. A service has at most one at a time. */
	[PROBLEM_UPDATE_PAUSED] = {"update-paused", ABOUT_SERVICE, SEVERITY(UPDATE), KEY_BY_SERVICE,
				   .title = "{SERVICE} cannot update",
				   .next_step = "swarmctl explain {SERVICE}",
				   .cause = "The new version has failed, and the update was paused "
					    "instead of rolled back.",
				   .remedy =
					   "Correct the release and deploy again, or roll it back.",
				   .is_told_by_deploy = true},
	[PROBLEM_ROLLBACK_PAUSED] =
		{"rollback-paused", ABOUT_SERVICE, SEVERITY(UPDATE), KEY_BY_SERVICE,
		 .title = "{SERVICE} cannot roll back", .next_step = "swarmctl explain {SERVICE}",
		 .cause = "The earlier version has failed too.",
		 .remedy = "Find out why from its output, and deploy a version that works.",
		 .is_told_by_deploy = true},
	[PROBLEM_RUN_LOST] =
		{"run-lost", ABOUT_SERVICE, SEVERITY(UPDATE), KEY_BY_SERVICE,
		 .title = "{SERVICE} cannot run again", .next_step = "swarmctl explain {SERVICE}",
		 .cause = "A migration waits for its earlier run, whose node is down.",
		 .remedy =
			 "Bring the node back, or give up that run with \"swarmctl compose kill\".",
		 .is_told_by_deploy = true},
	[PROBLEM_GAVE_UP] =
		{"gave-up", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
		 .title = "{SERVICE} has failed", .next_step = "swarmctl service logs {SERVICE}",
		 .cause = "A task has failed, and its restart policy allows no further attempt.",
		 .remedy = "Remove the cause, and deploy again.", .is_told_by_deploy = true},
	[PROBLEM_CRASH_LOOP] =
		{"crash-loop", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
		 .title = "{SERVICE} keeps failing", .next_step = "swarmctl service logs {SERVICE}",
		 .cause = "The program exits, or turns unhealthy, each time that it is started.",
		 .remedy = "Its last output usually names the cause. The problem ends once the "
			   "program has stayed up.",
		 .is_told_by_deploy = true},
	[PROBLEM_HOOK_FAILED] = {"hook-failed", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
				 .title = "{SERVICE} has failed",
				 .next_step = "swarmctl service logs {SERVICE}",
				 .cause = "One of the hooks of the service has failed.",
				 .remedy = "Correct the hook, and deploy again.",
				 .is_told_by_deploy = true},
	[PROBLEM_TASK_FAILED] =
		{"task-failed", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
		 .title = "{SERVICE} has failed", .next_step = "swarmctl service logs {SERVICE}",
		 .cause = "A task has failed or is unhealthy, and has not been replaced by one "
			  "that works.",
		 .remedy = "Read its output. If it never started, \"swarmctl explain\" says why.",
		 .is_told_by_deploy = true},
	[PROBLEM_NO_GRANT] =
		{"no-grant", ABOUT_SERVICE, SEVERITY(PLACEMENT), KEY_BY_SERVICE,
		 .title = "{SERVICE} has no suitable node for {COUNT}",
		 .next_step = "swarmctl explain {SERVICE}",
		 .cause = "The service needs a privilege that none of its possible nodes allows.",
		 .remedy =
			 "Add the line that \"swarmctl explain\" shows to the settings of a node.",
		 .is_told_by_deploy = true},
	[PROBLEM_NO_NODE] = {"no-node", ABOUT_SERVICE, SEVERITY(PLACEMENT), KEY_BY_SERVICE,
			     .title = "{SERVICE} has no suitable node for {COUNT}",
			     .next_step = "swarmctl explain {SERVICE}",
			     .cause = "No node meets the constraints and has room, or the node "
				      "with the data is not available.",
			     .remedy = "Loosen the constraints or the reservations, add a node, or "
				       "move the data.",
			     .is_told_by_deploy = true},
	[PROBLEM_SLOW_START] =
		{"slow-start", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
		 .title = "{SERVICE} is slow to start", .next_step = "swarmctl explain {SERVICE}",
		 .cause =
			 "A task has been at one step, such as the pull of its image, for minutes.",
		 .remedy = "The report names the step. Check what that step waits for.",
		 .is_told_by_deploy = true},
	[PROBLEM_PORT_CLOSED] = {"port-closed", ABOUT_SERVICE, SEVERITY(FAILING), KEY_BY_SERVICE,
				 .title = "{SERVICE} does not answer",
				 .next_step = "swarmctl explain {SERVICE}",
				 .cause = "The program runs, but does not listen on the port that "
					  "its route or its published port leads to.",
				 .remedy = "Make the port in the file agree with the program, "
					   "which must listen on all addresses.",
				 .is_told_by_deploy = true},
	[PROBLEM_ROUTE_UNSERVED] =
		{"route-unserved", ABOUT_SERVICE, SEVERITY(OUTAGE), KEY_BY_SERVICE,
		 .title = "{SERVICE} has a route, but has finished",
		 .next_step = "swarmctl explain {SERVICE}",
		 .cause = "The program has exited with 0, so nothing answers for its route.",
		 .remedy = "Give the route to a service that keeps running.",
		 .is_told_by_deploy = true},
	[PROBLEM_CONTAINER_PAUSED] =
		{"container-paused", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
		 .title = "{SERVICE} has a paused container",
		 .next_step = "swarmctl service ps {SERVICE}",
		 .cause = "Somebody has paused a container, which now does no work.",
		 .remedy = "Unpause it.", .is_told_by_deploy = true},
	[PROBLEM_OUT_OF_MEMORY] = {"out-of-memory", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
				   .title = "{SERVICE} ran out of memory",
				   .next_step = "swarmctl service ps {SERVICE}",
				   .cause = "Within the last hour, the kernel killed a process for "
					    "exceeding its memory limit.",
				   .remedy = "Raise the limit, or look for a leak.",
				   .is_told_by_deploy = true},
	[PROBLEM_ROLLED_BACK] =
		{"rolled-back", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
		 .title = "{SERVICE} was rolled back", .next_step = "swarmctl service ps {SERVICE}",
		 .cause = "Within the last hour, a new version failed, and the earlier one was put "
			  "back.",
		 .remedy = "Correct the release, and deploy again. That ends the problem.",
		 .is_told_by_deploy = true},
	[PROBLEM_RUN_FAILED] =
		{"run-failed", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
		 .title = "{SERVICE} failed in its last run",
		 .next_step = "swarmctl service ps {SERVICE}",
		 .cause = "The last run of a job failed within the last hour.",
		 .remedy = "Read the output of that run. A run that succeeds ends the problem.",
		 .is_told_by_deploy = true},
	[PROBLEM_RUN_MISSED] = {"run-missed", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
				.title = "{SERVICE} missed a run",
				.next_step = "swarmctl service ps {SERVICE}",
				.cause = "A scheduled run did not start, usually because the "
					 "previous one had not ended.",
				.remedy = "Make the job quicker, or its schedule wider.",
				.is_told_by_deploy = true},
	[PROBLEM_STOPPED_THROUGH_SOCKET] =
		{"stopped-through-socket", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_SERVICE,
		 .title = "{SERVICE} was stopped through the Docker socket",
		 .next_step = "swarmctl compose -p {PROJECT} start {KEY}",
		 .cause = "A client of the Docker socket, such as an image updater, stopped a "
			  "container and did not start it again.",
		 .remedy = "Start it. If it should stay stopped, say so with \"swarmctl compose "
			   "stop\".",
		 .is_told_by_deploy = true, .is_remark = true},

	/* The routes, ports and data of a service. */
	[PROBLEM_CERTIFICATE_NEEDED] = {"certificate-needed", ABOUT_SERVICE, SEVERITY(FAILING),
					KEY_BY_TITLE, .title = "{SERVICE} needs a certificate",
					.next_step = "swarmctl explain {SERVICE}",
					.cause = "The certificate of one of its host names is "
						 "missing or expires soon, and orders for it fail.",
					.remedy =
						"Make the name lead to the cluster, and open port "
						"80. The report has the answer of the authority."},
	[PROBLEM_ROUTE_REFUSED] = {"route-refused", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
				   .title = "{SERVICE} is not served as it asks",
				   .next_step = "swarmctl explain {SERVICE}",
				   .cause = "A route or a label of the service is invalid, "
					    "another service already has that host and path, or "
					    "its authenticator can't answer.",
				   .remedy = "Correct the route, and deploy again.",
				   .is_told_by_deploy = true},
	[PROBLEM_MAINTENANCE] =
		{"maintenance", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} is in maintenance",
		 .next_step = "swarmctl http maintenance off {SERVICE}",
		 .cause = "An operator has turned the maintenance page on, so visitors don't reach "
			  "the service.",
		 .remedy = "Turn the page off when the work is done. No deploy does that.",
		 .is_remark = true, .is_told_by_deploy = true},
	[PROBLEM_AWAY_FOR_RESTORE] =
		{"away-for-restore", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} shows the maintenance page for a restore",
		 .next_step = "swarmctl explain {SERVICE}",
		 .cause = "A restore or an undo has stopped the service, or one with its project's "
			  "data. This raises no alert.",
		 .remedy = "The page ends by itself when those services are back.",
		 .is_remark = true, .raises_no_alert = true, .is_told_by_deploy = true},
	[PROBLEM_PORT_KEPT] = {"port-kept", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
			       .title = "{SERVICE} does not get a published port everywhere",
			       .next_step = "swarmctl service inspect {SERVICE}",
			       .cause = "A program on a host already listens on a port that the "
					"service publishes.",
			       .remedy = "Stop that program, or publish another port or address."},
	[PROBLEM_PORT_OPEN] =
		{"port-open", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} has a port that anybody can reach",
		 .next_step = "swarmctl explain {SERVICE}",
		 .cause = "The port of a database is published without an address, or that of a "
			  "route with a guard on all addresses. This raises no alert.",
		 .remedy = "Remove the port, or publish it at 127.0.0.1. If a database is meant "
			   "to be public, publish it at 0.0.0.0.",
		 .is_remark = true, .raises_no_alert = true, .is_told_by_deploy = true},
	[PROBLEM_ORPHAN_ROUTE] =
		{"orphan-route", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} is no longer in its project, but still has a route",
		 .next_step = "swarmctl service rm {SERVICE}",
		 .cause = "The files of the last deploy do not define the service, and a deploy "
			  "removes none unless it is asked to. This raises no alert.",
		 .remedy = "Remove the service, which keeps its data, or define it in the files "
			   "again.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_UNUSED_GUARD] =
		{"unused-guard", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} has a guard that no router uses",
		 .next_step = "swarmctl http ls",
		 .cause = "One of its Traefik labels was meant to keep visitors out, but has no "
			  "effect.",
		 .remedy = "List the middleware in a router's labels, or remove the label.",
		 .is_told_by_deploy = true},
	[PROBLEM_SILENT_FAULT] =
		{"silent-fault", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} runs, but may not work as intended", .next_step = "",
		 .cause = "A node has seen something in one of its tasks that does harm without "
			  "making the task fail. This raises no alert.",
		 .remedy = "Follow the details, which are [diagnoses](diagnoses.md).",
		 .is_remark = true, .raises_no_alert = true, .is_told_by_deploy = true},
	[PROBLEM_MIGRATION_OWED] =
		{"migration-pending", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} has not run on the project's data", .next_step = "",
		 .cause = "A restore or an undo has brought data that lacks this migration, and "
			  "starts none by itself. This raises no alert.",
		 .remedy = "Deploy the project, which runs it, or roll back to the release that "
			   "wrote the data.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_DATA_LEFT_ON_NODE] = {"data-left-on-node", ABOUT_SERVICE, SEVERITY(NOTICE),
				       KEY_BY_TITLE, .title = "{SERVICE} left data behind",
				       .next_step = "swarmctl volume forget {VOLUME}",
				       .cause = "A task has moved to another node, and its files "
						"have stayed on the old one.",
				       .remedy = "Move the files if you need them. Otherwise "
						 "dismiss the problem, which deletes nothing."},
	[PROBLEM_DATA_HIDDEN] = {"data-hidden", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
				 .title = "{SERVICE} left data behind in {VOLUME}",
				 .next_step = "swarmctl stack data {PROJECT}",
				 .cause = "A deploy gave a mount another source, so the service no "
					  "longer sees its earlier files.",
				 .remedy = "Compare the two sets of data, and take one of the "
					   "choices that are listed.",
				 .is_told_by_deploy = true},
	[PROBLEM_DATA_UNUSED] =
		{"data-unused", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "{SERVICE} does not use the earlier data in {VOLUME}",
		 .next_step = "swarmctl stack data {PROJECT}",
		 .cause = "Data has lost its last user, but may not be missed: another program has "
			  "taken its service's place, or its successor has newer files.",
		 .remedy = "Compare the two sets of data, and take one of the choices that are "
			   "listed.",
		 .is_remark = true, .is_told_by_deploy = true},
	[PROBLEM_DATA_RIVAL] = {"data-rival", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
				.title = "{SERVICE} has other data",
				.next_step = "swarmctl explain {SERVICE}",
				.cause = "Two nodes have files under one name, and the service "
					 "uses only one of these copies.",
				.remedy = "Compare the copies, and remove or adopt the other one."},

	/* Volumes and directories. */
	[PROBLEM_VOLUME_WENT_BACK] =
		{"volume-went-back", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has gone back in time on {NODE}",
		 .next_step = "swarmctl volume promote {VOLUME}",
		 .cause = "The node has older data than it had before, as after a restore of its "
			  "disk.",
		 .remedy = "Choose between its data and the newer copy on the standby."},
	[PROBLEM_VOLUME_NEWER_ELSEWHERE] =
		{"volume-newer-elsewhere", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has newer data on {NODE}",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "The managers were restored from a state that is older than a move of "
			  "this data.",
		 .remedy = "Compare the copies, and promote or adopt the one that you want."},
	[PROBLEM_VOLUME_UNUSABLE] =
		{"volume-unusable", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} is not usable on {NODE}",
		 .next_step = "swarmctl volume backups {VOLUME}",
		 .cause = "The data is missing from its node, or the disk of that node has failed.",
		 .remedy = "Promote the standby, or restore a backup."},
	[PROBLEM_VOLUME_UNPROTECTED] =
		{"volume-unprotected", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} gets no backup or standby on {NODE}",
		 .next_step = "swarmctl volume ls",
		 .cause =
			 "The file asks for a backup or a standby, but this data cannot be copied.",
		 .remedy = "The report says what is in the way. Change that in the file."},
	[PROBLEM_VOLUME_LEFT_OUT] =
		{"volume-left-out", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has a {WHAT} that lacks some of its tasks' data",
		 .next_step = "swarmctl volume ls",
		 .cause = "Tasks that use this volume also write to data that is not copied with "
			  "it.",
		 .remedy = "Give that data a named volume, or mark it as a cache."},
	[PROBLEM_MIRROR_DIFFERED] = {"mirror-differed", ABOUT_VOLUME, SEVERITY(FAILING),
				     KEY_BY_PHRASE,
				     .title = "{VOLUME} differed from its mirror on {NODE}",
				     .next_step = "swarmctl volume ls",
				     .cause = "A comparison found files that differ although they "
					      "should not. A disk may be failing.",
				     .remedy = "Check the disks of both nodes."},
	[PROBLEM_STANDBY_MISSING] =
		{"standby-missing", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has no standby", .next_step = "swarmctl volume ls",
		 .cause = "No other node can take a copy of the data and run its tasks.",
		 .remedy = "Add a node, or loosen the constraints."},
	[PROBLEM_STANDBY_INCOMPLETE] =
		{"standby-incomplete", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has no complete standby on {NODE} yet",
		 .next_step = "swarmctl volume ls",
		 .cause = "The first copy is taking longer than three periods, or keeps failing.",
		 .remedy =
			 "Wait if the volume is large. Otherwise remove the error that the report "
			 "names."},
	[PROBLEM_STANDBY_LATE] =
		{"standby-late", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has a standby that is {AGE} old",
		 .next_step = "swarmctl volume ls",
		 .cause = "The standby has missed three updates, because a node is down or the "
			  "copy fails.",
		 .remedy = "Bring the node back. If the primary is lost, promote the standby."},
	[PROBLEM_STANDBY_LOST_TOO] =
		{"standby-lost-too", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} is out of reach, and so is its standby",
		 .next_step = "swarmctl node ls",
		 .cause = "The nodes of the volume and of its standby are both down.",
		 .remedy = "Bring one of them back, or restore a backup."},
	[PROBLEM_STANDBY_NOT_ONE_INSTANT] =
		{"standby-not-one-instant", ABOUT_PROJECT, SEVERITY(NOTICE), KEY_BY_PHRASE,
		 .title = "{PROJECT} has standbys that are not of one instant", .next_step = "",
		 .cause = "One instant needs a node that has none of the project's data, and that "
			  "could run all of its services with data.",
		 .remedy = "Add a node, loosen the constraints, or move the data together.",
		 .is_remark = true},
	[PROBLEM_BACKUP_LATE] =
		{"backup-late", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has had no backup for {AGE}",
		 .next_step = "swarmctl volume backup {VOLUME}",
		 .cause = "A scheduled backup has failed, or is more than an hour overdue.",
		 .remedy = "Remove the error that the report names, and back up by hand."},
	[PROBLEM_BACKUP_WARNING] =
		{"backup-warning", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has backups in {TARGET} that need attention",
		 .next_step = "swarmctl volume backups {VOLUME}",
		 .cause = "The backup was written, but a later step, such as the removal of old "
			  "backups, has failed.",
		 .remedy = "Follow the advice in the report. The next backup tries again."},
	[PROBLEM_BACKUP_IGNORED] =
		{"backup-ignored", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has an x-backup that is not followed",
		 .next_step = "swarmctl volume ls",
		 .cause = "Volumes that are backed up together ask for different backups.",
		 .remedy = "Keep only one of their x-backup keys."},
	[PROBLEM_BACKUP_NOT_ONE_INSTANT] =
		{"backup-not-one-instant", ABOUT_PROJECT, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{PROJECT} has a backup that is not of one instant",
		 .next_step = "swarmctl stack backup {PROJECT}",
		 .cause = "The volumes of the project could not be captured together.",
		 .remedy = "Remove the cause that the report names, and back up again."},
	[PROBLEM_BACKUP_INCOMPLETE] =
		{"backup-incomplete", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has an incomplete last backup",
		 .next_step = "swarmctl volume backup {VOLUME}",
		 .cause = "A service's x-swarm-before-backup has failed, so the backup has the "
			  "files, but may lack what was only in memory.",
		 .remedy = "Correct the command or raise its timeout, and back up again."},
	[PROBLEM_LONG_PAUSE] =
		{"long-pause", ABOUT_VOLUME, SEVERITY(NOTICE), KEY_BY_PHRASE,
		 .title = "{VOLUME} needs a long pause for each backup or standby update",
		 .next_step = "",
		 .cause = "Reading the files that keep changing takes more than half of "
			  "x-max-pause, or more than 2.5 s if that is not set. Once it takes "
			  "longer than a copy's limit, that copy can't be made.",
		 .remedy = "Raise x-max-pause, or move the node's data to xfs or btrfs, where the "
			   "pause does not grow with a file's size.",
		 .is_remark = true},

	/* Volumes with a synchronous standby. */
	[PROBLEM_SYNC_ONE_DISK] =
		{"sync-one-disk", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} is on one disk",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "The standby is disconnected or behind, so new writes exist only once.",
		 .remedy = "Bring its node back, or provide another node for it."},
	[PROBLEM_SYNC_NO_TAKEOVER] =
		{"sync-no-takeover", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} is out of service, and has not failed over",
		 .next_step = "swarmctl volume promote {VOLUME}",
		 .cause = "The primary is lost, and the standby may lack writes or cannot run the "
			  "tasks.",
		 .remedy = "Bring the primary back, promote the standby, or restore a backup."},
	[PROBLEM_SYNC_WENT_BACK] =
		{"sync-went-back", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} waits, because its disk has gone back in time",
		 .next_step = "swarmctl volume promote {VOLUME}",
		 .cause = "The primary has older data than it had before.",
		 .remedy = "Promote the standby, or adopt the older data."},
	[PROBLEM_SYNC_DIFFERED] =
		{"sync-differed", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} had two copies that differed",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "A comparison within the last day found a difference, so either copy may "
			  "be damaged.",
		 .remedy = "Check the data. The other copy is kept as another volume."},
	[PROBLEM_SYNC_CANNOT_TAKE_OVER] =
		{"sync-cannot-take-over", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has a standby that is not ready for a failover",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "The node of the standby could not run the tasks if the primary failed "
			  "now.",
		 .remedy = "Make room on that node, or loosen the constraints."},
	[PROBLEM_SYNC_ERROR] =
		{"sync-error", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} is on two disks, but has an error",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "The data is safe, but one of the two nodes reports an error.",
		 .remedy = "Remove the error that the report names."},
	[PROBLEM_SYNC_LACKS_IMAGE] =
		{"sync-lacks-image", ABOUT_VOLUME, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "{VOLUME} has a standby that lacks an image of its tasks",
		 .next_step = "swarmctl volume inspect {VOLUME}",
		 .cause = "The node of the standby could not get an image that a failover needs.",
		 .remedy = "Remove the error that the report names, which is often a login for the "
			   "registry."},
	[PROBLEM_SYNC_FEW_MANAGERS] = {"sync-few-managers", ABOUT_VOLUME, SEVERITY(FAILING),
				       KEY_BY_PHRASE, .title = "{VOLUME} needs three managers",
				       .next_step = "swarmctl node ls",
				       .cause = "With fewer than three managers, the loss of one "
						"node can stop all writes.",
				       .remedy = "Add managers with \"swarmctl node promote\"."},

	/* Backup targets. */
	[PROBLEM_TARGET_DAMAGED] =
		{"target-damaged", ABOUT_TARGET, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "The backup target {TARGET} is damaged",
		 .next_step = "swarmctl volume backup --to {TARGET} VOLUME",
		 .cause = "A check has found wrong or missing data in the repository.",
		 .remedy = "Repair it as the page on backups describes, and then back up by hand."},
	[PROBLEM_TARGET_APPEND_ONLY] =
		{"target-append-only", ABOUT_TARGET, SEVERITY(NOTICE), KEY_BY_PHRASE,
		 .title = "The backup target {TARGET} does not let its key delete", .next_step = "",
		 .cause = "Backups succeed, but old ones can't be removed. This raises no alert.",
		 .remedy = "If that is intended, remove old backups now and then with a key that "
			   "may delete.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_KEPT_STATE_FAILED] =
		{"kept-state-failed", ABOUT_TARGET, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "The backup target {TARGET} has not got the cluster's latest state",
		 .next_step = "swarmctl backup-target ls",
		 .cause = "The state of the cluster could not be written to a target that has "
			  "--keep-cluster.",
		 .remedy = "Remove the error that the report names. The managers keep trying."},
	[PROBLEM_KEPT_STATE_LATE] =
		{"kept-state-late", ABOUT_TARGET, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "The backup target {TARGET} is overdue for the cluster's state",
		 .next_step = "swarmctl backup-target ls",
		 .cause = "A save of the state has been due for over an hour.",
		 .remedy = "Wait if a long backup or large images are being sent. Otherwise check "
			   "the target."},
	[PROBLEM_KEPT_RELEASE_INCOMPLETE] =
		{"kept-release-incomplete", ABOUT_TARGET, SEVERITY(FAILING), KEY_BY_PHRASE,
		 .title = "The backup target {TARGET} lacks a part of a release",
		 .next_step = "swarmctl backup-target ls",
		 .cause = "An image or the files of a deployed project were on no node when the "
			  "state was saved.",
		 .remedy = "Deploy that project again."},
	[PROBLEM_TARGET_UNLISTED] =
		{"target-unlisted", ABOUT_TARGET, SEVERITY(UPDATE), KEY_BY_TITLE,
		 .title = "The backups in {TARGET} can't be listed",
		 .next_step = "swarmctl backup-target ls",
		 .cause = "A restored cluster cannot read the target, so it does not know whether "
			  "newer backups exist.",
		 .remedy = "Make the target reachable. The managers keep trying."},

	/* Projects. */
	[PROBLEM_PROJECT_HELD] =
		{"project-held", ABOUT_PROJECT, SEVERITY(UPDATE), KEY_BY_TITLE,
		 .title = "{PROJECT} is stopped, because its data is not back",
		 .next_step = "swarmctl stack backups {PROJECT}",
		 .cause = "The cluster was restored, but the data of this project was not.",
		 .remedy = "Restore the project, or start it with the data that is there."},
	[PROBLEM_NEWER_BACKUP] =
		{"newer-backup", ABOUT_PROJECT, SEVERITY(UPDATE), KEY_BY_TITLE,
		 .title = "{PROJECT} has a newer backup in {TARGET}",
		 .next_step = "swarmctl stack restore {PROJECT}",
		 .cause = "The cluster was restored from a state that is older than this backup.",
		 .remedy = "Restore the backup, or dismiss it with \"swarmctl volume forget\"."},
	[PROBLEM_ADOPTION_UNFINISHED] =
		{"adoption-unfinished", ABOUT_PROJECT, SEVERITY(FAILING), KEY_BY_TITLE,
		 .title = "The move of {PROJECT} is unfinished",
		 .next_step = "swarmctl adopt {PROJECT}",
		 .cause = "A move from Docker was interrupted, so the project may run on neither "
			  "side.",
		 .remedy = "Run the command again, or add --back to return the project to Docker."},
	[PROBLEM_DATA_CHANGING] =
		{"data-changing", ABOUT_PROJECT, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "The data of {PROJECT} is being replaced", .next_step = "",
		 .cause = "A restore, an undo or a promotion is under way. Until it has ended, all "
			  "other changes of the project are refused. This raises no alert.",
		 .remedy = "Wait for its end, or cancel it.", .is_remark = true,
		 .raises_no_alert = true},
	[PROBLEM_DATA_CHANGE_FAILED] = {"data-change-failed", ABOUT_PROJECT, SEVERITY(NOTICE),
					KEY_BY_TITLE,
					.title = "The data of {PROJECT} could not be replaced",
					.next_step = "",
					.cause = "A restore, an undo or a promotion has failed, so "
						 "the project has the data that it had before.",
					.remedy = "Remove the cause, and try again. Any later "
						  "change of the project ends the problem too.",
					.is_remark = true},
	[PROBLEM_NEWER_IMAGE] =
		{"newer-image", ABOUT_PROJECT, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "A newer image exists for {PROJECT}",
		 .next_step = "swarmctl up -p {PROJECT} --pull always --dry-run",
		 .cause =
			 "The daily check has found that a tag names another image in its registry "
			 "than the one that is deployed. This raises no alert.",
		 .remedy = "Read the plan, and deploy when it suits you. Swarm updates nothing by "
			   "itself.",
		 .is_remark = true, .raises_no_alert = true},

	/* Nodes. Those with the same problem share one entry. */
	[PROBLEM_NODE_DOWN] =
		{"node-down", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES, .title = "{NODE} is down",
		 .next_step = "swarmctl explain {NODE}",
		 .cause = "The node has stopped sending heartbeats, and is not drained.",
		 .remedy = "Start its host or its agent. If it is gone for good, remove the node.",
		 .plural = "{COUNT} nodes are down"},
	[PROBLEM_NODE_DISK_FAILED] =
		{"node-disk-failed", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
		 .title = "{NODE} cannot write to its disk", .next_step = "swarmctl explain {NODE}",
		 .cause = "The disk gives errors, hangs or has become read-only.",
		 .remedy =
			 "Repair or replace the disk. The log of the kernel (dmesg) may say more.",
		 .plural = "{COUNT} nodes cannot write to their disks"},
	[PROBLEM_NODE_NO_TASKS] =
		{"node-no-tasks", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
		 .title = "{NODE} cannot run tasks", .next_step = "swarmctl explain {NODE}",
		 .cause = "The disk is full, or the host lacks something that containers need.",
		 .remedy = "Follow the advice in the report.",
		 .plural = "{COUNT} nodes cannot run tasks"},
	[PROBLEM_NODE_NO_NETWORK] =
		{"node-no-network", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
		 .title = "{NODE} cannot set up its network",
		 .next_step = "swarmctl explain {NODE}",
		 .cause = "The kernel refuses the interfaces or the rules that containers need.",
		 .remedy = "Follow the advice in the report.",
		 .plural = "{COUNT} nodes cannot use their networks"},
	[PROBLEM_NODE_CUT_OFF] = {"node-cut-off", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
				  .title = "{NODE} is cut off from the containers on other nodes",
				  .next_step = "swarmctl explain {NODE}",
				  .cause = "Its container traffic reaches no other node, usually "
					   "because of a firewall.",
				  .remedy = "Open the UDP ports of the cluster, as with \"ufw "
					    "allow proto udp from NETWORK to any port 2378,4789\".",
				  .plural = "{COUNT} nodes cannot use their networks",
				  .key_title = "{NODE} cannot set up its network",
				  .phrase = "is cut off from the containers on other nodes"},
	[PROBLEM_NODE_NO_HTTP] = {"node-no-http", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
				  .title = "{NODE} does not answer HTTP",
				  .next_step = "swarmctl explain {NODE}",
				  .cause = "Its proxy does not run, often because another program "
					   "has port 80 or 443.",
				  .remedy = "Stop that program, or turn off HTTP on this node.",
				  .plural = "{COUNT} nodes do not answer HTTP"},
	[PROBLEM_NODE_CLONED] =
		{"node-cloned", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
		 .title = "{NODE} has been cloned", .next_step = "swarmctl explain {NODE}",
		 .cause = "A second host uses the identity of this node, as after a copy of its "
			  "disk.",
		 .remedy = "Make the copy leave the cluster, and join it as a new node.",
		 .plural = "{COUNT} nodes have been cloned"},
	[PROBLEM_NODE_UNREACHABLE] =
		{"node-unreachable", ABOUT_NODE, SEVERITY(NODE), KEY_BY_NODES,
		 .title = "{NODE} cannot be reached", .next_step = "swarmctl explain {NODE}",
		 .cause = "The node sends heartbeats, but connections to the port of its agent "
			  "fail. Logs, exec and transfers of images and data need that port.",
		 .remedy = "Open TCP port 2378 between the nodes, as with \"ufw allow proto tcp "
			   "from NETWORK to any port 2377,2378\".",
		 .plural = "{COUNT} nodes cannot be reached"},

	/* The managers, and the cluster as a whole. */
	[PROBLEM_NO_LEADER] =
		{"no-leader", ABOUT_CLUSTER, SEVERITY(QUORUM), KEY_BY_OUTAGE,
		 .title = "No leader: nothing can be changed now", .next_step = "",
		 .cause = "Fewer than a majority of the managers are running. Tasks keep running.",
		 .remedy = "Start the missing managers. If they are lost, see \"swarmctl cluster "
			   "recover --help\"."},
	[PROBLEM_NO_COMMITS] =
		{"no-commits", ABOUT_CLUSTER, SEVERITY(QUORUM), KEY_BY_OUTAGE,
		 .title = "Nothing can be changed now", .next_step = "",
		 .cause = "Too many managers cannot write their logs. Tasks keep running.",
		 .remedy = "Repair the disks that the report names."},
	[PROBLEM_MANAGER_FAULTY] =
		{"manager-faulty", ABOUT_NODE, SEVERITY(QUORUM), KEY_BY_TITLE,
		 .title = "{NODE} cannot store changes ({WHAT})",
		 .next_step = "swarmctl explain {NODE}",
		 .cause = "One manager cannot write its log, but the others continue.",
		 .remedy = "Follow the advice in the report before a second manager fails."},
	[PROBLEM_MANAGERS_UNREACHABLE] =
		{"managers-unreachable", ABOUT_CLUSTER, SEVERITY(QUORUM), KEY_BY_TITLE,
		 .title = "{COUNT} unreachable", .next_step = "swarmctl node ls",
		 .cause = "The leader hears nothing from some managers, but still has a majority.",
		 .remedy = "Start them, or demote and remove those that are lost."},
	[PROBLEM_UPGRADE_UNFINISHED] =
		{"upgrade-unfinished", ABOUT_CLUSTER, SEVERITY(UPDATE), KEY_BY_TITLE,
		 .title = "The cluster takes no changes until all nodes are upgraded",
		 .next_step = "swarmctl node ls",
		 .cause =
			 "An upgrade has skipped a release, and some nodes still have the old one.",
		 .remedy = "Run \"swarmctl cluster upgrade\", or remove the nodes that are gone."},
	[PROBLEM_CLUSTER_PAUSED] =
		{"cluster-paused", ABOUT_CLUSTER, SEVERITY(UPDATE), KEY_BY_TITLE,
		 .title = "This restored cluster is paused", .next_step = "swarmctl cluster resume",
		 .cause = "A restored cluster does nothing that could disturb the original.",
		 .remedy = "Resume it only if the original is gone for good."},
	[PROBLEM_WEBHOOK_FAILING] =
		{"webhook-failing", ABOUT_CLUSTER, SEVERITY(FAILING), KEY_BY_TITLE,
		 .title = "Webhook {COUNT} does not accept posts",
		 .next_step = "swarmctl update --webhook-test",
		 .cause = "The posts to a webhook fail. The leader keeps trying.",
		 .remedy = "Correct its URL, or remove it."},
	[PROBLEM_ENV_IN_IMAGE] =
		{"env-in-image", ABOUT_SERVICE, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "The image of {SERVICE} holds the project's env file", .next_step = "",
		 .cause = "Its Dockerfile copies a folder that has the file, so whoever gets the "
			  "image "
			  "can read the values. This raises no alert.",
		 .remedy = "Add the file to .dockerignore, deploy, and change the passwords in it. "
			   "If "
			   "the image needs the file, name it in a COPY instruction.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_LONE_KEY] =
		{"lone-key", ABOUT_CLUSTER, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "A key depends on one server", .next_step = "",
		 .cause =
			 "The key was issued before the other managers joined. An imported context "
			 "learns their addresses, but a file does not. This raises no alert.",
		 .remedy = "Run \"swarmctl operator renew\", and give the new file to the job that "
			   "uses the key.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_OUTDATED_CLIENT] =
		{"outdated-client", ABOUT_CLUSTER, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "An outdated swarmctl uses this cluster", .next_step = "",
		 .cause = "A key was last used by a swarmctl that is older than the cluster. Only "
			  "that "
			  "of the previous release works. This raises no alert.",
		 .remedy =
			 "Get the cluster's own swarmctl where the key is used, or remove the key.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_PREVIEW_STUCK] =
		{"preview-stuck", ABOUT_PROJECT, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "The preview {PROJECT} can't be removed", .next_step = "swarmctl node ls",
		 .cause = "A preview ended more than a day ago, but a node has not confirmed that "
			  "it has erased its part. This raises no alert.",
		 .remedy = "Bring the node back, or remove it if it is gone for good. The leader's "
			   "log says why a node that is up fails.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_NETWORK_UNENCRYPTED] =
		{"network-unencrypted", ABOUT_CLUSTER, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "Networks between public addresses are not encrypted", .next_step = "",
		 .cause = "A network is older than the cluster's first public address, or than "
			  "encryption by default. It does not switch by itself, because its MTU "
			  "would change.",
		 .remedy = "Set its option encrypted to true in its file, or to false if you trust "
			   "the path, and deploy again. No container is replaced.",
		 .is_remark = true},
	[PROBLEM_INGRESS_UNENCRYPTED] =
		{"ingress-unencrypted", ABOUT_CLUSTER, SEVERITY(NOTICE), KEY_BY_TITLE,
		 .title = "Visitors' traffic between public addresses is not encrypted",
		 .next_step = "swarmctl update --encrypt-ingress",
		 .cause = "Requests to routes and published ports cross from node to node in the "
			  "clear. This raises no alert.",
		 .remedy =
			 "Encrypt the ingress network, unless you trust the path. No container is "
			 "replaced.",
		 .is_remark = true, .raises_no_alert = true},
	[PROBLEM_ENTRY_PAUSED] = {"entry-paused", ABOUT_CLUSTER, SEVERITY(NODE), KEY_BY_TITLE,
				  .title = "The entry hook is paused",
				  .next_step = "swarmctl update --entry-pause off",
				  .cause = "The hook was paused by hand or by a restore, so it "
					   "would not move visitors to another node.",
				  .remedy = "Resume it if this cluster is to get the visitors."},
	[PROBLEM_ENTRY_MISSING] =
		{"entry-missing", ABOUT_CLUSTER, SEVERITY(NODE), KEY_BY_TITLE,
		 .title = "The entry hook does not exist",
		 .next_step = "swarmctl update --entry-hook ''",
		 .cause = "The service that is set as the entry hook has been removed.",
		 .remedy = "Deploy it again, or do without it."},
	[PROBLEM_ENTRY_NO_NODE] =
		{"entry-no-node", ABOUT_CLUSTER, SEVERITY(NODE), KEY_BY_TITLE,
		 .title = "No node can take the visitors", .next_step = "swarmctl node ls",
		 .cause = "No active node answers for the routes and can run the entry hook.",
		 .remedy = "Repair or activate a node."},
	[PROBLEM_ENTRY_FAILING] = {"entry-failing", ABOUT_CLUSTER, SEVERITY(NODE), KEY_BY_TITLE,
				   .title = "The entry hook fails", .next_step = "",
				   .cause = "The last run of the entry hook has failed.",
				   .remedy = "Correct the hook. The leader keeps trying."},

	/* What a node or the leader reports in words that have no row, as one of a later release may. */
	[PROBLEM_NODE_OTHER] = {"node-other", ABOUT_NODE, SEVERITY(NODE), KEY_BY_TROUBLE,
				.title = "{NODE} {WHAT}", .next_step = "swarmctl explain {NODE}",
				.cause = "A program of another release has reported something that "
					 "has no code in this one.",
				.remedy = "Follow the advice in the report."},
	[PROBLEM_SERVICE_OTHER] = {"service-other", ABOUT_SERVICE, SEVERITY(FAILING),
				   KEY_BY_TROUBLE, .title = "{SERVICE} {WHAT}",
				   .next_step = "swarmctl top --since 12h {SERVICE}",
				   .cause = "A program of another release has reported something "
					    "that has no code in this one.",
				   .remedy = "Follow the advice in the report."},
	[PROBLEM_ROUTE_OTHER] = {"route-other", ABOUT_ROUTE, SEVERITY(FAILING), KEY_BY_TROUBLE,
				 .title = "{ROUTE} {WHAT}",
				 .next_step = "swarmctl service logs --since 10m {SERVICE}",
				 .cause = "A program of another release has reported something "
					  "that has no code in this one.",
				 .remedy = "Follow the advice in the report."},
	[PROBLEM_LEADER_OTHER] = {"leader-other", ABOUT_LEADER, SEVERITY(QUORUM), KEY_BY_TITLE,
				  .title = "The leader {WHAT}", .next_step = "",
				  .cause = "A program of another release has reported something "
					   "that has no code in this one.",
				  .remedy = "Follow the advice in the report."},
};
