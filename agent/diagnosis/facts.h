/** What a node can see of a container. gather.c finds it out, and conditions.c judges it without I/O. */
#pragma once

#include "agent/diagnosis/complaints.h"
#include "agent/diagnosis/examiner.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/connections.h"

#include <jansson.h>

/** Where to look. */
struct subject {
	struct circumstances task;
	struct vol_store *volumes;
	char *dir, *log_path;
	pid_t pid;               /* 0 if the program is not running */
	char **check_argv;       /* NULL if there is no health check */
	char *const *layer_dirs; /* the image's */
	char *const *image_ports;
};

enum mount_kind { MOUNT_OF_HOST, MOUNT_OF_VOLUME, MOUNT_IN_MEMORY, MOUNT_OF_SWARM };

struct mount_facts {
	char *target;
	enum mount_kind kind;
	const Pb__Mount *spec; /* NULL unless the service asks for it */
	int fd;                /* of its source, or -1 if that can't be seen */
	bool is_read_only, forbids_programs;
	bool is_empty;         /* a directory without entries */
	bool hides_files;      /* it is empty, and the image has files there */
	bool is_stale;         /* the host's path leads elsewhere by now */
	bool has_fixed_owners; /* its type of file system may refuse chown even to root */
	bool is_full;          /* known only of a tmpfs, like the size */
	uint64_t size_bytes;
	Pb__OwnedFiles top;      /* the mode is 0 if it is not known */
	Pb__AccessFacts *owners; /* NULL unless it was searched */
};

enum presence { PATH_UNKNOWN, PATH_ABSENT, PATH_PRESENT };

struct path_facts {
	char *path; /* absolute; NULL if there is no such path to look at */
	enum presence presence;
	bool is_hidden;                  /* it is absent, but the image has it */
	const struct mount_facts *mount; /* NULL among the container's own files */
	/* The file, or else the last directory on the way to it. The example is its absolute path. */
	Pb__OwnedFiles nearest;
	Pb__OwnedFiles
		barrier; /* the first on that way that the user can't read; else its mode is 0 */
};

enum program_format { FORMAT_UNKNOWN, FORMAT_TEXT, FORMAT_SCRIPT, FORMAT_ELF };

struct program_facts {
	char *name; /* as in the command; NULL if it was not looked at */
	struct path_facts file;
	enum program_format format;
	bool has_carriage_return; /* at the end of its first line */
	uint16_t machine;         /* as in the ELF header */
	uint64_t capabilities; /* the bits of those without which the kernel won't run the file */
	char *missing_interpreter;
};

enum { MOUNTS_MAX = 128, DEVICES_MAX = 16, ARGUMENT_PATHS_MAX = 8 };

struct facts {
	const struct subject *subject;
	json_t *config; /* the OCI runtime's, which has no secret variables */
	char **args, **env, **capabilities;
	const char *workdir;
	bool is_read_only;
	int64_t open_files_limit;
	Pb__ProgramUser user; /* whom the program runs as, even if it starts as root */
	bool starts_as_root;
	bool overrides_modes; /* the user is root, with DAC_OVERRIDE */

	struct mount_facts mounts[MOUNTS_MAX];
	size_t n_mounts;
	Pb__OwnedFiles devices
		[DEVICES_MAX]; /* if the service lists any; the examples point into `config` */
	size_t n_devices;
	struct complaints complaints;
	struct path_facts complaint_paths[COMPLAINTS_MAX]; /* one for each complaint */
	enum presence zone, zone_directory;                /* unknown unless TZ names a zone */

	/* These are gathered only after a failure. */
	struct program_facts program;
	struct program_facts
		script; /* what `program` is given to run, if that is a shell or a wrapper */
	struct path_facts
		needed[ARGUMENT_PATHS_MAX]; /* other arguments, and folders of libraries */
	size_t n_needed;
	struct program_facts logged_script; /* the last that the program says it has run */
	struct program_facts check_program;

	/* These are gathered only while the program runs. */
	struct rt_sockets listeners;
	bool has_hit_process_limit;
};

/** Blocks. Returns NULL if the container was never configured. `subject` must outlive the result. */
struct facts *facts_gather(const struct subject *subject);
void facts_free(struct facts *f);
/** Returns the variable's value, or NULL. */
const char *facts_variable(const struct facts *f, const char *name);
/** Returns the topmost mount that has the clean path, or NULL. */
const struct mount_facts *facts_mount_at(const struct facts *f, const char *path);

/** Adds the diagnoses whose conditions hold, the likeliest cause first. */
void conditions_apply(const struct facts *f, Pb__TaskStatus *status);
/** Blocks. Adds the diagnosis of a database among the container's own files, which needs no other facts. */
void subject_find_database(const struct subject *subject, Pb__TaskStatus *status);
