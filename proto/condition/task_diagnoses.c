/* The rows of diagnoses.h for what a node sees in a task. agent/diagnosis/conditions.c has their conditions. */
#include "proto/condition/diagnoses.h"

const struct diagnosis_row task_diagnosis_rows[] = {
	/* the command */
	{"mount-hides-file", "The image has {2}, but the mount at {1} hides it.",
	 "Mount only the files or folders that you need, or put the missing one into the mount."},
	{"mounted-elsewhere",
	 "The command names {1}, which does not exist, while a file of that name is mounted at "
	 "{2}.",
	 "Use one path in both places."},
	{"command-is-option",
	 "The command begins with an option, but the image has no entrypoint that would take it.",
	 "Put the program's name first in \"command\", which replaces the image's whole command."},
	{"command-is-one-word",
	 "The command's first item has spaces, and all of it is taken for the name of a program.",
	 "Make each word an item of the list."},
	{"not-executable", "The file {1} is to be run, but is not executable.",
	 "Run \"chmod +x\" on its original, and deploy again."},
	{"windows-line-ends",
	 "The script {1} has Windows line ends, so each line's last word has a carriage return "
	 "in it.",
	 "Save it with Unix line ends (LF), and add \"*.sh text eol=lf\" to .gitattributes."},
	{"no-interpreter-line", "The script {1} does not begin with \"#!\".",
	 "Make \"#!/bin/sh\" its first line, with no empty line or byte order mark before that."},
	{"wrong-architecture", "The program {1} was built for {2}, but this node is {3}.",
	 "Use an image or a build for {3}."},
	{"no-interpreter", "The first line of {1} asks for {2}, which the image lacks.",
	 "Install that in the image, or name one that the image has, such as /bin/sh."},
	{"other-c-library",
	 "The program {1} was built for another C library: it needs {2}, which the image lacks.",
	 "Build it on the same base image, or link it statically."},
	{"program-needs-capability",
	 "The file {1} asks for the capability {2}, and the kernel won't run it without that.",
	 "Add \"cap_add: [{2}]\"."},
	{"illegal-instruction",
	 "The program ended with an illegal instruction, so it probably needs one that this "
	 "node's processor lacks, such as AVX.",
	 "Use a version for older processors, or give a virtual machine its host's type of "
	 "processor."},
	{"no-command", "The container's command is only {1}, which ends at once without input.",
	 "Set \"command\" to the program that the service should run."},

	{"ends-at-once", "The program ends at once without an error, and is then started again.",
	 "If it goes into the background, keep it in the foreground. If its work is done, set "
	 "\"restart: no\"."},

	/* the health check */
	{"check-has-no-program", "The health check runs {1}, which the image lacks.",
	 "Check with a program that the image has, or install this one."},
	{"check-has-no-shell", "The health check is run by {1}, which the image lacks.",
	 "Write its test as a list that begins with \"CMD\"."},
	{"check-is-one-word",
	 "The health check's item after \"CMD\" has spaces, and all of it is taken for the name "
	 "of a program.",
	 "Write \"CMD-SHELL\" instead, or make each word an item."},
	{"check-reaches-ipv6",
	 "The health check calls {1}, which leads to IPv6, but the program listens on port {2} "
	 "only for IPv4.",
	 "Write 127.0.0.1 in the check."},
	{"check-misses-address",
	 "The health check calls {1}, but the program listens on port {2} only at the "
	 "container's network address.",
	 "Have it listen on 0.0.0.0; if it goes by the variable HOSTNAME, set that to 0.0.0.0."},
	{"check-misses-port",
	 "The health check calls port {1}, where nothing listens, while the program listens on "
	 "port {2}.",
	 "Name the port inside the container in the check."},
	{"check-of-other-command",
	 "The image's health check calls port {1}, but this service runs another command, which "
	 "listens on no port.",
	 "Give the service its own \"healthcheck\", or one with \"disable: true\"."},
	{"check-misses-host-port",
	 "The health check calls port {1}, where nothing listens on the node.",
	 "If the program has been given another port, name that in the check too."},

	/* mounts */
	{"stale-mount",
	 "The host's {2} has been replaced or removed, but the container still has the old one "
	 "at {1}.",
	 "Restart the service. To follow such changes, mount the folder around it instead.",
	 .is_ongoing = true},
	{"directory-for-file",
	 "The mount at {1} is named like a file, but is an empty folder, as is made for a source "
	 "that is missing.",
	 "Correct the source's path, or put the file in that folder's place.", .is_ongoing = true},
	{"empty-mount",
	 "The folder that is mounted at {1} is empty, and hides the image's files there.",
	 "Correct the source's path, or copy the image's files into that folder first."},
	{"mounted-file-replaced",
	 "The program tried to replace {1}, which can't be done to a file that is mounted by "
	 "itself.",
	 "Mount the folder around it instead.", .is_ongoing = true},

	/* access to files */
	{"read-only-mount", "The program tried to write in {1}, which is mounted read-only.",
	 "Remove \"ro\" from that mount, or have the program write elsewhere.", .is_ongoing = true},
	{"read-only-root", "The program tried to write in {1}, but the service has \"read_only\".",
	 "Give it a tmpfs or a volume for what it writes there.", .is_ongoing = true},
	{"unwritable-mount",
	 "The program runs as user {1}, who can't write to {2}: that belongs to {3}.",
	 "Run the program as that owner, or give it the files with \"swarmctl compose run --rm "
	 "--no-deps -u 0 --entrypoint chown SERVICE {4}\", with its name for SERVICE. If it only "
	 "reads there, mark the "
	 "mount \"ro\".",
	 .is_ongoing = true},
	{"root-without-override",
	 "The program runs as root, but \"cap_drop\" makes it obey the modes of files, and {1} "
	 "belongs to {2}.",
	 "Set \"user\" to that owner, or add \"cap_add: [DAC_OVERRIDE]\".", .is_ongoing = true},
	{"unreadable-file",
	 "The program runs as user {1}, who can't read {2}: that belongs to {3}.",
	 "Change its owner or its mode, or run the program as the owner.", .is_ongoing = true},
	{"unwritable-image",
	 "The program runs as user {1}, who can't write to the image's {2}: that belongs to {3}.",
	 "Run it as the user that the image was made for, or mount a folder of user {1} where it "
	 "writes."},
	{"no-home",
	 "The image has no home folder for user {1}, so the program tried to write to \"/\".",
	 "Set the variable HOME to a folder that it can write to, such as /tmp."},
	{"needs-group", "The program runs as user {1}, who may not use {2}: that belongs to {3}.",
	 "Add \"group_add: [{4}]\".", .is_ongoing = true},
	{"tmpfs-forbids-programs",
	 "The program tried to run code from {1}, which a tmpfs forbids by default.",
	 "Add the option \"exec\", as in \"tmpfs: {1}:exec\"."},

	/* privileges */
	{"mount-has-fixed-owners",
	 "The program tried to change an owner or a mode in {1}, whose file system refuses that.",
	 "Set \"user\" to the files' owner, or keep this data on a local Linux file system."},
	{"needs-root", "The program tried to {1}, which it may not do as user {2}.",
	 "Let it start as root, and choose its user in the image's own way, such as PUID."},
	{"needs-capability", "The program tried to {1}, but lacks the capability for that.",
	 "Add \"cap_add: [{2}]\"."},
	{"privileged-port",
	 "The program was denied a port. On the host's network, those below 1024 are only for a "
	 "root with NET_BIND_SERVICE.",
	 "Use a higher port, or publish the port instead of using \"network_mode: host\"."},

	/* limits */
	{"process-limit", "The container has reached its limit of {1} processes and threads.",
	 "Raise \"pids_limit\".", .is_ongoing = true},
	{"open-file-limit", "The program ran out of open files; it starts with a limit of {1}.",
	 "Raise \"nofile\" under \"ulimits\".", .is_ongoing = true},
	{"watch-limit", "The program could not watch more files, which the host limits.",
	 "Raise fs.inotify.max_user_watches and fs.inotify.max_user_instances on the node.",
	 .is_ongoing = true},
	{"shm-full", "The container's shared memory of {1} has run full.", "Raise \"shm_size\".",
	 .is_ongoing = true},
	{"tmpfs-full", "The tmpfs at {1} has run full at {2}.",
	 "Raise its size, or use a volume there.", .is_ongoing = true},

	/* the network, and variables */
	{"calls-own-container",
	 "The program was refused at port {1} of localhost, which is its own container.",
	 "If it is meant to reach another service, set that service's name as the host."},
	{"no-way-out",
	 "The program could not reach an address, and all of the service's networks are "
	 "internal.",
	 "Add a network without \"internal: true\"."},
	{"no-zone-files",
	 "TZ names a time zone, but the image has no zone files, so most programs stay on UTC.",
	 "Install tzdata in the image, or mount the host's /usr/share/zoneinfo."},
	{"unknown-zone",
	 "TZ names a time zone that the image does not know, so the clock shows UTC.",
	 "Correct its spelling and capitals, as in America/New_York."},

	/* the container's own files; manager/data/loose_data.c makes a risk of this */
	{"database-in-container",
	 "The database {1} is in the container itself, and is discarded with it.",
	 "Unless it is a cache, move it to a volume; the next update says how.",
	 .needs_edit = true},
	{0},
};
