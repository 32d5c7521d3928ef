/* Gathers the facts about a container: from its config.json, its files, its log and /proc. */
#include "agent/diagnosis/facts.h"

#include "agent/diagnosis/files.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/record.h"
#include "base/str.h"
#include "proto/condition/diagnoses.h"
#include "proto/condition/task_diagnoses.h"
#include "proto/data/access.h"
#include "proto/msg.h"
#include "runtime/container/access.h"
#include "runtime/container/driver.h"
#include "runtime/container/loose_database.h"
#include "runtime/container/mounted.h"
#include "runtime/container/usage.h"
#include "runtime/log/reader.h"
#include "runtime/volume/exposed.h"
#include "runtime/volume/owners.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/param.h>
#include <sys/statfs.h>

enum {
	CONFIG_MAX_BYTES = 64 << 20,
	PROC_FILE_MAX_BYTES = 1 << 20,
	LOG_LINES = 60,
	LOG_LINE_MAX_BYTES = 1000,
	LOG_READS_MAX = 200,
	COMPLAINT_LIFETIME_MS = 10 * 60 * 1000,
	SEARCH_MS = 50, /* for each mount */
	ALL_SEARCHES_MS = 300,
	DATABASE_SEARCH_MS = 300,
	FULL_PERCENT = 98,
	GROUPS_MAX = 64,
};

/* ---- the process ---- */

static char **strings_of(const json_t *array)
{
	char **list = NULL;

	for (size_t i = 0; i < json_array_size(array); i++)
		list = sw_strv_add(list, json_string_value(json_array_get(array, i)) ?: "");
	return list;
}

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

static json_int_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static char *read_text_or_empty(const char *path)
{
	char *text = NULL;

	return sw_read_file(path, PROC_FILE_MAX_BYTES, &text, NULL, NULL) == 0 ? text
									       : sw_strdup("");
}

static void add_group(Pb__ProgramUser *u, uint32_t gid)
{
	if (u->n_gids < GROUPS_MAX)
		u->gids[u->n_gids++] = gid;
}

/* Many images start as root, and then become the user that PUID names, or one of their own. */
static void follow_change_of_user(struct facts *f)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/status", (int)f->subject->pid);
	sw_autofree char *status = f->subject->pid > 0 ? read_text_or_empty(path) : sw_strdup("");
	const char *uid = strstr(status, "\nUid:"), *gid = strstr(status, "\nGid:");
	const char *groups = strstr(status, "\nGroups:");
	uint64_t puid, pgid;

	if (uid != NULL && gid != NULL && groups != NULL)
		f->user.uid = (uint32_t)strtoul(uid + strlen("\nUid:"), NULL, 10);
	if (f->user.uid != 0 && gid != NULL && groups != NULL) {
		char *end;

		f->user.n_gids = 0;
		add_group(&f->user, (uint32_t)strtoul(gid + strlen("\nGid:"), NULL, 10));
		for (groups += strlen("\nGroups:");; groups = end) {
			const uint32_t group = (uint32_t)strtoul(groups, &end, 10);

			if (end == groups)
				break;
			add_group(&f->user, group);
		}
	} else if (sw_strv_has(f->capabilities, "CAP_SETUID") &&
		   sw_parse_u64(facts_variable(f, "PUID") ?: "", UINT32_MAX, &puid) &&
		   sw_parse_u64(facts_variable(f, "PGID") ?: "", UINT32_MAX, &pgid)) {
		f->user.uid = (uint32_t)puid;
		f->user.gids[0] = (uint32_t)pgid;
	}
}

static void gather_process(struct facts *f)
{
	const json_t *process = json_object_get(f->config, "process");
	const json_t *user = json_object_get(process, "user");
	const json_t *groups = json_object_get(user, "additionalGids");
	const json_t *limits = json_object_get(process, "rlimits");

	f->args = strings_of(json_object_get(process, "args"));
	f->env = strings_of(json_object_get(process, "env"));
	f->capabilities =
		strings_of(json_object_get(json_object_get(process, "capabilities"), "bounding"));
	f->workdir = *text_of(process, "cwd") == '/' ? text_of(process, "cwd") : "/";
	f->is_read_only =
		json_is_true(json_object_get(json_object_get(f->config, "root"), "readonly"));
	for (size_t i = 0; i < json_array_size(limits); i++)
		if (sw_streq(text_of(json_array_get(limits, i), "type"), "RLIMIT_NOFILE"))
			f->open_files_limit = number_of(json_array_get(limits, i), "soft");
	f->user.uid = (uint32_t)number_of(user, "uid");
	f->user.gids = sw_new_n(uint32_t, GROUPS_MAX);
	add_group(&f->user, (uint32_t)number_of(user, "gid"));
	for (size_t i = 0; i < json_array_size(groups); i++)
		add_group(&f->user, (uint32_t)json_integer_value(json_array_get(groups, i)));
	f->starts_as_root = f->user.uid == 0;
	if (f->starts_as_root)
		follow_change_of_user(f);
	f->overrides_modes = f->user.uid == 0 && sw_strv_has(f->capabilities, "CAP_DAC_OVERRIDE");
}

static bool has_hit_process_limit(pid_t pid)
{
	sw_autofree char *dir = rt_cgroup_path(pid, "pids");
	sw_autofree char *path = sw_asprintf("%s/pids.events", dir ?: "");
	sw_autofree char *events = dir != NULL ? read_text_or_empty(path) : NULL;

	return events != NULL && rt_usage_parse_field(events, "max") > 0;
}

/* ---- mounts ---- */

static const Pb__Mount *find_spec(const struct facts *f, const char *target)
{
	const Pb__ContainerSpec *c = f->subject->task.revision->task->container;

	for (size_t i = c->n_mounts; i-- > 0;)
		if (sw_path_equal(c->mounts[i]->target, target))
			return c->mounts[i];
	return NULL;
}

static bool has_fixed_owners(int fd)
{
	/* NFS, CIFS, SMB 2, FAT, exFAT, NTFS, FUSE and 9P */
	static const uint32_t types[] = {0x6969,     0xff534d42, 0xfe534d42, 0x4d44,
					 0x2011bab0, 0x7366746e, 0x65735546, 0x01021997};
	struct statfs fs;

	if (fstatfs(fd, &fs) != 0)
		return false;
	for (size_t i = 0; i < SW_COUNT(types); i++)
		if ((uint32_t)fs.f_type == types[i])
			return true;
	return false;
}

/* Another container may be able to swap a host's path for a link, which vol_open_exposed refuses. */
static int open_source(const struct subject *s, const Pb__Mount *mounted)
{
	sw_autofree char *path = rt_mounted_path(s->volumes, mounted);
	struct sw_error ignored;
	int fd = -1;

	if (sw_path_is_within(path, s->dir)) /* a mount point that is in use only at the creation */
		return -1;
	if (mounted->type == PB__MOUNT_TYPE__MOUNT_BIND &&
	    vol_open_exposed(s->volumes, path, false, &fd, &ignored) != 0)
		return -1;
	return fd >= 0 ? fd : open(path, O_PATH | O_CLOEXEC);
}

/* Swarm renews a project's files and its own sockets by itself, and the kernel's files come and go. */
static bool is_stale(const struct mount_facts *m, const char *source, int live_fd)
{
	struct stat mounted, current;

	if (m->kind != MOUNT_OF_HOST || m->spec->project != NULL ||
	    !sw_path_equal(m->spec->source, source) || sw_path_is_within(source, "/proc") ||
	    sw_path_is_within(source, "/sys") || fstat(live_fd, &mounted) != 0)
		return false;
	if (m->fd < 0)
		return sw_path_is_absent(source);
	return fstat(m->fd, &current) == 0 &&
	       (mounted.st_dev != current.st_dev || mounted.st_ino != current.st_ino);
}

static void look_at_source(const struct facts *f, const Pb__Mount *mounted, int live_fd,
			   struct mount_facts *m)
{
	if (mounted->type == PB__MOUNT_TYPE__MOUNT_VOLUME ||
	    (m->spec != NULL && m->spec->type == PB__MOUNT_TYPE__MOUNT_VOLUME))
		m->kind = MOUNT_OF_VOLUME;
	else if (m->spec != NULL && m->spec->type == PB__MOUNT_TYPE__MOUNT_BIND)
		m->kind = MOUNT_OF_HOST;
	m->fd = open_source(f->subject, mounted);
	m->is_stale = live_fd >= 0 && is_stale(m, mounted->source, live_fd);
	if (m->fd < 0)
		return;
	sw_autofree char *path = sw_asprintf("/proc/self/fd/%d", m->fd);

	files_describe(m->fd, &m->top);
	m->has_fixed_owners = has_fixed_owners(m->fd);
	m->is_empty = S_ISDIR(m->top.mode) && vol_dir_is_empty(path);
	m->hides_files = m->is_empty && files_image_has_any_in(f, m->target);
}

static void look_at_tmpfs(char *const *options, int live_fd, struct mount_facts *m)
{
	struct sw_disk_space space;

	m->kind = MOUNT_IN_MEMORY;
	for (; options != NULL && *options != NULL; options++)
		if (sw_skip_prefix(*options, "size=") != NULL)
			(void)!sw_parse_u64(*options + strlen("size="), UINT64_MAX, &m->size_bytes);
	if (live_fd < 0 || !sw_disk_space_of(live_fd, &space))
		return;
	m->size_bytes = space.total_bytes;
	m->is_full = sw_disk_used_percent(&space) >= FULL_PERCENT;
}

static void gather_mounts(struct facts *f)
{
	const struct open_how how = {.flags = O_PATH | O_CLOEXEC,
				     .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
	const struct subject *s = f->subject;
	const json_t *list = json_object_get(f->config, "mounts");
	sw_automsg Pb__ContainerSpec *binds = rt_mounted_load(s->volumes, s->dir);
	sw_autofree char *root = sw_asprintf("/proc/%d/root", (int)s->pid);
	sw_autofree char *table_path = sw_asprintf("/proc/%d/mounts", (int)s->pid);
	sw_autofree char *table = read_text_or_empty(table_path);
	sw_autoclose int root_fd = s->pid > 0 ? open(root, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;

	for (size_t i = 0; i < json_array_size(list) && f->n_mounts < MOUNTS_MAX; i++) {
		const json_t *entry = json_array_get(list, i);
		sw_autostrv char **options = strings_of(json_object_get(entry, "options"));
		char *target = sw_path_clean_absolute(text_of(entry, "destination"));
		const Pb__Mount *bind = rt_mounted_at(binds, target);
		/* A file server may hang, which only a task in trouble is worth. */
		const bool is_left_alone = s->task.occasion == OCCASION_ROUTINE && bind != NULL &&
					   rt_path_locality(target, table) == RT_PATH_REMOTE;
		sw_autoclose int live_fd =
			root_fd >= 0 && !is_left_alone ? sw_openat2(root_fd, target, &how) : -1;
		struct mount_facts *m = &f->mounts[f->n_mounts++];

		*m = (struct mount_facts){target,
					  MOUNT_OF_SWARM,
					  find_spec(f, target),
					  .fd = -1,
					  .is_read_only = sw_strv_has(options, "ro"),
					  .forbids_programs = sw_strv_has(options, "noexec")};
		if (bind != NULL && !is_left_alone)
			look_at_source(f, bind, live_fd, m);
		else if (sw_streq(text_of(entry, "type"), "tmpfs") &&
			 (m->spec != NULL || sw_streq(target, "/dev/shm")))
			look_at_tmpfs(options, live_fd, m);
	}
}

static void search_mounts(struct facts *f)
{
	const uint64_t deadline_ms = sw_mono_ms() + ALL_SEARCHES_MS;

	for (struct mount_facts *m = f->mounts; m < f->mounts + f->n_mounts; m++) {
		if (m->kind > MOUNT_OF_VOLUME || m->is_read_only || m->has_fixed_owners ||
		    m->fd < 0)
			continue;
		m->owners = msg_new(&pb__access_facts__descriptor);
		vol_list_owners(m->fd, MIN(sw_mono_ms() + SEARCH_MS, deadline_ms), m->owners);
	}
}

static void gather_devices(struct facts *f)
{
	const json_t *list = json_object_get(json_object_get(f->config, "linux"), "devices");
	const Pb__ContainerSpec *c = f->subject->task.revision->task->container;

	for (size_t i = 0;
	     c->n_devices > 0 && !c->privileged && i < MIN(json_array_size(list), DEVICES_MAX);
	     i++) {
		const json_t *device = json_array_get(list, i);

		f->devices[f->n_devices++] =
			(Pb__OwnedFiles){.uid = (uint32_t)number_of(device, "uid"),
					 .gid = (uint32_t)number_of(device, "gid"),
					 .mode = (uint32_t)number_of(device, "fileMode") & ALLPERMS,
					 .example = (char *)text_of(device, "path")};
	}
}

/* ---- the log ---- */

/* Entry scripts announce those that they run for the user, with "running" and a path. */
static void note_script(const char *line, char **path)
{
	const char *word = strrchr(line, ' ');

	if (word == NULL || word[1] != '/' ||
	    !text_mentions(line, "running /|sourcing /|launching /"))
		return;
	sw_autofree char *name = sw_strndup(word + 1, strcspn(word + 1, "\r\n"));

	if (!sw_ends_with(name, ".sh"))
		return;
	free(*path);
	*path = take_ptr(&name);
}

static void read_log(struct facts *f)
{
	const int64_t since_ms =
		MAX(f->subject->task.started_ms - 500, sw_wall_ms() - COMPLAINT_LIFETIME_MS);
	const struct log_options options = {.since_ns = since_ms * 1000000, .tail = LOG_LINES};
	struct log_reader *reader = log_reader_open(f->subject->log_path, NULL, &options);
	sw_autofree char *script = NULL;
	struct log_record record;
	struct sw_error ignored;

	for (int i = 0; i < LOG_READS_MAX; i++) {
		const int result = log_reader_next(reader, &record, &ignored);

		if (result != LOG_RECORD && result != LOG_AGAIN)
			break;
		if (result == LOG_RECORD) {
			sw_autofree char *line =
				sw_strndup(record.text, MIN(record.len, LOG_LINE_MAX_BYTES));

			complaints_read_line(&f->complaints, line);
			note_script(line, &script);
		}
	}
	log_reader_close(reader);
	if (script != NULL && f->subject->task.occasion == OCCASION_FAILURE)
		files_look_at_program(f, script, &f->logged_script);
}

/* Returns whether the program has been denied something. */
static bool gather_complaints(struct facts *f)
{
	bool was_denied = false;

	read_log(f);
	complaints_read_line(&f->complaints, f->subject->task.error);
	for (size_t i = 0; i < f->complaints.n; i++) {
		const struct complaint *c = &f->complaints.items[i];

		was_denied |= c->kind == COMPLAINT_DENIED;
		if (c->path != NULL)
			files_look_at_path(f, c->path, &f->complaint_paths[i]);
	}
	return was_denied;
}

/* ---- files that the command and the variables name ---- */

/* A value with a comma is a rule, which needs no file. */
static void gather_zone(struct facts *f)
{
	const char *zone = facts_variable(f, "TZ") ?: "";
	const char *dir = facts_variable(f, "TZDIR") ?: "/usr/share/zoneinfo";

	zone += *zone == ':';
	if (strchr(zone, '/') == NULL || *zone == '/' || strchr(zone, ',') != NULL ||
	    sw_streq(zone, "Etc/UTC") || sw_streq(zone, "Etc/GMT"))
		return;
	sw_autofree char *path = sw_asprintf("%s/%s", dir, zone);
	sw_autofree char *continent = sw_asprintf("%s/Europe", dir);

	f->zone = files_find(f, path);
	f->zone_directory = files_find(f, continent);
}

static void add_needed(struct facts *f, const char *path)
{
	if (f->n_needed < ARGUMENT_PATHS_MAX)
		files_look_at_path(f, path, &f->needed[f->n_needed++]);
}

static void gather_command(struct facts *f)
{
	static const char *const library_dirs[] = {"node_modules", "vendor", ".venv"};
	char *const *args = f->args;

	if (sw_strv_len(args) > 3 && sw_ends_with(args[0], "/.swarm-init"))
		args += 3;
	if (args == NULL)
		return;
	files_look_at_program(f, args[0], &f->program);
	for (args++; *args != NULL; args++) {
		/* A shell's command line has its program in front. */
		sw_autofree char *word = sw_strndup(*args, strcspn(*args, " ;"));
		sw_autofree char *path = sw_path_resolve(f->workdir, word);

		if (*word == '-' || strpbrk(word, "/.") == NULL)
			continue;
		if (f->script.name == NULL && sw_ends_with(word, ".sh"))
			files_look_at_program(f, path, &f->script);
		add_needed(f, path);
	}
	for (size_t i = 0; i < SW_COUNT(library_dirs); i++)
		add_needed(f, library_dirs[i]);
}

/* A shell's own commands are no files, so only the usual clients are looked for behind it. */
static void gather_check_program(struct facts *f)
{
	char *const *argv = f->subject->check_argv;

	if (argv == NULL)
		return;
	files_look_at_program(f, argv[0], &f->check_program);
	if (sw_strv_len(argv) != 3 || !sw_streq(argv[1], "-c") ||
	    f->check_program.file.presence != PATH_PRESENT)
		return;
	sw_autofree char *first = sw_strndup(argv[2], strcspn(argv[2], " "));
	sw_autofree char *complaint = sw_asprintf("%s: not found|%s: command not", first, first);

	if (sw_streq(first, "curl") || sw_streq(first, "wget") || sw_streq(first, "nc") ||
	    text_mentions(f->subject->task.probe_output, complaint)) {
		program_facts_fini(&f->check_program);
		files_look_at_program(f, first, &f->check_program);
	}
}

struct facts *facts_gather(const struct subject *s)
{
	sw_autofree char *path = sw_asprintf("%s/config.json", s->dir);
	const Pb__Resources *limits = s->task.revision->task->limits;
	struct sw_error ignored;
	json_t *config;

	SW_WARN_IF_ON_LOOP_THREAD();
	if (sw_record_read_json(path, CONFIG_MAX_BYTES, &config, &ignored) != 0 || config == NULL)
		return NULL;
	struct facts *f = sw_new(struct facts);

	f->subject = s;
	f->config = config;
	gather_process(f);
	gather_mounts(f);
	gather_devices(f);
	gather_zone(f);
	const bool was_denied = gather_complaints(f);

	if (!f->overrides_modes &&
	    (was_denied || s->task.searches_mounts || s->task.occasion != OCCASION_ROUTINE))
		search_mounts(f);
	if (s->task.occasion == OCCASION_FAILURE)
		gather_command(f);
	if (s->task.occasion == OCCASION_FAILED_CHECK)
		gather_check_program(f);
	if (s->pid > 0 && s->task.occasion != OCCASION_ROUTINE)
		rt_list_listeners(s->pid, &f->listeners);
	if (s->pid > 0 && limits != NULL && limits->pids > 0)
		f->has_hit_process_limit = has_hit_process_limit(s->pid);
	return f;
}

void subject_find_database(const struct subject *s, Pb__TaskStatus *status)
{
	sw_autostrv char **paths = rt_files_find_databases(&(struct rt_files){.dir = s->dir},
							   TASK_DIAGNOSES_MAX - status->n_diagnoses,
							   sw_mono_ms() + DATABASE_SEARCH_MS);

	for (size_t i = 0; i < sw_strv_len(paths); i++)
		msg_add(&status->diagnoses, &status->n_diagnoses,
			DIAGNOSIS("database-in-container", access_example_is_plain(paths[i])
								   ? paths[i]
								   : ACCESS_UNNAMED_EXAMPLE));
}

void facts_free(struct facts *f)
{
	if (f == NULL)
		return;
	for (struct mount_facts *m = f->mounts; m < f->mounts + f->n_mounts; m++) {
		free(m->target);
		sw_close_fd(&m->fd);
		msg_cleanup(&m->owners);
	}
	for (size_t i = 0; i < f->complaints.n; i++)
		path_facts_fini(&f->complaint_paths[i]);
	for (size_t i = 0; i < f->n_needed; i++)
		path_facts_fini(&f->needed[i]);
	complaints_fini(&f->complaints);
	program_facts_fini(&f->program);
	program_facts_fini(&f->script);
	program_facts_fini(&f->logged_script);
	program_facts_fini(&f->check_program);
	sw_strv_free(f->args);
	sw_strv_free(f->env);
	sw_strv_free(f->capabilities);
	free(f->user.gids);
	json_decref(f->config);
	free(f);
}

const char *facts_variable(const struct facts *f, const char *name)
{
	for (char **entry = f->env; entry != NULL && *entry != NULL; entry++) {
		const char *rest = sw_skip_prefix(*entry, name);

		if (rest != NULL && *rest == '=')
			return rest + 1;
	}
	return NULL;
}

const struct mount_facts *facts_mount_at(const struct facts *f, const char *path)
{
	for (size_t i = f->n_mounts; i-- > 0;)
		if (sw_path_is_within(path, f->mounts[i].target))
			return &f->mounts[i];
	return NULL;
}
