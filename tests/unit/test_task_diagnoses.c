// links: agent_diagnosis
// with: lib/transcript.c
/*
 * Tries each row of task_diagnoses.c on a container that has the slip, and on its innocent neighbor. A
 * scene makes an image's layer, a host's files, a config.json and a log, from which the facts are gathered.
 */
#include "agent/diagnosis/facts.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/condition/diagnoses.h"
#include "proto/msg.h"
#include "tests/lib/transcript.h"

#include <elf.h>
#include <linux/capability.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <time.h>

#include <cmocka.h>

/* A scene is `common`, followed by `slip` or `neighbor`. The slip's message must have `words`. */
static const struct example {
	const char *code, *words, *common, *slip, *neighbor;
} examples[] = {
	{"mount-hides-file", "has /app/start, but the mount at /app",
	 "image /app/start 755; host src/ 755; mount /app src; run /app/start; exit 1", "",
	 "host src/start 755"},
	{"mount-hides-file", "has /app/node_modules,",
	 "image /app/node_modules/ 755; host src/a.js 644; mount /app src; exit 1",
	 "log Error: Cannot find module 'express'", "log Error: bad password"},
	{"mount-hides-file", "has /etc/app/types,",
	 "host conf/main 644; mount /etc/app conf; exit 1;"
	 "log open() \"/etc/app/types\" failed (2: No such file or directory)",
	 "image /etc/app/types 644", ""},
	{"mounted-elsewhere", "names /etc/app.conf,",
	 "host app.conf 644; run app|/etc/app.conf; exit 1", "mount /opt/app.conf app.conf",
	 "mount /etc/app.conf app.conf"},
	{"windows-line-ends", "/init.d/a.sh", "log entry: running /init.d/a.sh; exit 2",
	 "image /init.d/a.sh 755 #!/bin/sh\r\ntrue", "image /init.d/a.sh 755 #!/bin/sh"},
	{"command-is-option", "", "exit 1", "run --port|80", "run app|--port|80"},
	{"command-is-one-word", "", "exit 1", "run app serve", "run app|serve it"},
	{"not-executable", "/entry.sh", "run /entry.sh; exit 1", "image /entry.sh 644 #!/bin/sh",
	 "image /entry.sh 755 #!/bin/sh"},
	{"not-executable", "/app/go.sh", "image /app/go.sh 644 #!/bin/sh; exit 126",
	 "run sh|-c|./go.sh; log sh: ./go.sh: Permission denied", "run sh|./go.sh"},
	{"windows-line-ends", "/entry.sh", "run /entry.sh; exit 1",
	 "image /entry.sh 755 #!/bin/sh\r\ntrue", "image /entry.sh 755 #!/bin/sh\ntrue\r\n"},
	{"windows-line-ends", "/s/go.sh", "run /dev/.swarm-init|init|--|sh|/s/go.sh; exit 2",
	 "host s/go.sh 644 set -e\r\ntrue; mount /s s", "host s/go.sh 644 set -e; mount /s s"},
	/* An absolute link in a mount leads into the container, and not to the host. */
	{"windows-line-ends", "/s/go", "link s/go /bin/go; mount /s s; run /s/go; exit 1",
	 "image /bin/go 755 #!/bin/sh\r\ntrue",
	 "host outside 755 #!/bin/sh\r\ntrue; link s/go @/outside"},
	{"no-interpreter-line", "/entry", "image /entry 755 true; run /entry; exit 1",
	 "log exec container process `/entry`: Exec format error", "log failed"},
	{"wrong-architecture", "built for aarch64, but this node is x86_64",
	 "run /main; exit 1; log exec /main: exec format error", "elf /main 183 /bin/sh",
	 "elf /main 62 /bin/sh"},
	{"no-interpreter", "asks for /bin/bash", "image /go 755 #!/bin/bash -e; run /go; exit 1",
	 "", "image /bin/bash 755"},
	{"no-interpreter", "asks for python",
	 "image /go 755 #!/usr/bin/env python; run /go; exit 1", "", "image /bin/python 755"},
	{"other-c-library", "needs /lib64/ld.so", "elf /main 62 /lib64/ld.so; run /main; exit 1",
	 "", "image /lib64/ld.so 755"},
	{"program-needs-capability", "[NET_BIND_SERVICE]", "set file-capability; exit 1",
	 "drop NET_BIND_SERVICE", ""},
	{"illegal-instruction", "", "", "exit 132", "exit 139"},
	{"no-command", "only sh,", "exit 0", "run /bin/sh", "run /bin/sh|-c|true"},

	{"ends-at-once", "", "exit 0", "set young", ""},

	{"check-has-no-program", "runs curl,", "check /bin/sh|-c|curl -sf x || exit 1", "",
	 "image /bin/curl 755"},
	{"check-has-no-program", "runs ping-it,", "", "check ping-it",
	 "check /bin/sh|-c|test -e x"},
	{"check-has-no-shell", "", "check /bin/sh|-c|app ping", "remove /bin/sh", ""},
	{"check-is-one-word", "", "", "check app ping", "check app|ping"},
	{"check-reaches-ipv6",
	 "calls localhost, which leads to IPv6, but the program listens on port 80",
	 "image /bin/wget 755; check wget|http://localhost/up; listen 4 any 80;"
	 "output wget: can't connect to remote host: Connection refused",
	 "", "listen 6 any 80"},
	{"check-reaches-ipv6", "port 3000", "check app|localhost:3000; listen 4 any 3000",
	 "output connect ECONNREFUSED ::1:3000", "output status 500"},
	{"check-misses-address", "port 3000", "check app|http://127.0.0.1:3000/",
	 "listen 4 own 3000", "listen 4 loopback 3000"},
	{"check-misses-port", "on port 81", "check app|localhost|80; set overdue",
	 "listen 4 any 81", ""},
	{"check-misses-port", "port 8080,", "check app|localhost:8080; listen 4 any 80",
	 "set overdue", ""},
	{"check-of-other-command", "port 8000,", "check app|localhost:8000; set overdue",
	 "set command", ""},
	{"check-misses-host-port", "port 8080,",
	 "check app|localhost:8080; set overdue; set host-network", "", "listen 4 any 8080"},
	{"unwritable-mount", "user 911,", "env PUID=911; env PGID=911; host d/ 755; mount /data d",
	 "", "set setting-up"},

	{"database-in-container", "database /app/db.sqlite3 is", "", "own /app/db.sqlite3 644 rows",
	 "own /app/cache/pages.db 644 rows; image /app/seed.db 644 rows"},

	{"stale-mount", "has been replaced", "host old 644; host new 644; set alive",
	 "mount @/old new", "mount @/old old"},
	{"stale-mount", "or removed", "host old 644; set alive", "mount @/old gone", ""},
	{"directory-for-file", "/etc/app.yml", "host app.yml/ 755", "mount /etc/app.yml app.yml",
	 "mount /etc/conf.d app.yml"},
	{"empty-mount", "at /www is", "image /www/index 644; host site/ 755; mount /www site ro",
	 "", "host site/index 644"},
	{"empty-mount", "at /www is",
	 "image /www/index 644; host site/ 755; mount /www site; exit 1", "log settings not found",
	 "log bad password"},
	{"mounted-file-replaced", "/app/config.json",
	 "host c/config.json 644; log mv: can't rename 'config.json': Device or resource busy",
	 "mount /app/config.json c/config.json", "mount /app c"},

	{"read-only-mount", "in /data,", "host d/x 644; mount /data d ro",
	 "log touch: /data/y: Read-only file system",
	 "log /go.sh: info: can not modify /data/x (read-only file system?)"},
	{"read-only-mount", "in /data,",
	 "host d/x 644; mount /data d ro; log chown: /data/x: Read-only file system", "exit 1", ""},
	{"read-only-root", "in /var/cache,",
	 "image /var/cache/ 755; log mkdir() \"/var/cache/web\" failed (30: Read-only file system)",
	 "set read-only", ""},
	{"unwritable-mount", "user 1500, who can't write to /data/app.db",
	 "user 1500; host d/ 777; volume /data d", "host d/app.db 644", "host d/app.db 666"},
	{"unwritable-mount", "chown SERVICE -R 1500 /data\"", "user 1500; host d/ 755",
	 "mount /data d", "mount /data d ro"},
	{"unwritable-mount", "write to /data:", "user 1500; host d/page.html 644; mount /data d",
	 "log mkdir: can't create directory '/data/tmp': Permission denied", ""},
	{"unwritable-mount", "write to /data/", "user 1500; host d/notes 644; mount /data d",
	 "log attempt to write a readonly database", "log GET /a: permission denied by policy"},
	{"unwritable-mount", "user 911,",
	 "host d/x 644; mount /data d; log EACCES: permission denied, open '/data/x'",
	 "env PUID=911; env PGID=911", ""},
	{"root-without-override", "/data belongs to", "host d/ 755; mount /data d",
	 "drop DAC_OVERRIDE; drop SETUID", ""},
	{"unreadable-file",
	 "can't read /key:", "user 1500; mount /key k ro; log open /key: permission denied",
	 "host k 600", "host k 644"},
	{"unwritable-image", "image's /var/run:",
	 "user 1500; log open() \"/var/run/web.pid\" failed (13: Permission denied)",
	 "image /var/run/ 755", "image /var/run/ 777"},
	{"unwritable-image",
	 "image's /app/state:", "user 1500; image /app/state 644; image /app/a.php 644",
	 "log fopen(/app/state): Permission denied in /app/a.php on line 3",
	 "log login: permission denied in /app/a.php on line 3"},
	{"no-home", "user 1500", "exit 1; env HOME=/; log Permission denied: '/.cache'",
	 "user 1500", ""},
	{"needs-group", "[44]", "set device", "user 1500", "user 44"},
	{"needs-group", "use /run/a.sock",
	 "user 1500; image /run/ 755; mount /run/a.sock s;"
	 "log dial unix /run/a.sock: connect: permission denied",
	 "socket s 660", "socket s 666"},
	{"tmpfs-forbids-programs", "/tmp:exec",
	 "log /go.sh: exec: line 2: /tmp/x: Permission denied; exit 126", "tmpfs /tmp noexec",
	 "tmpfs /tmp exec"},

	{"mount-has-fixed-owners", "in /data,",
	 "host d/x 644; mount /data d; exit 1;"
	 "log chown: changing ownership of '/data': Operation not permitted",
	 "set fixed-owners", ""},
	{"needs-root", "change its group, which it may not do as user 1500",
	 "user 1500; log su-exec: setgroups: Operation not permitted", "exit 1", ""},
	{"needs-capability", "[CHOWN,", "exit 1; log chown: /var: Operation not permitted",
	 "drop CHOWN", ""},
	{"needs-capability", "[NET_ADMIN]", "log RTNETLINK answers: Operation not permitted",
	 "exit 2", ""},
	{"privileged-port", "", "user 1500; exit 1; log listen tcp :80: bind: permission denied",
	 "set host-network", ""},

	{"process-limit", "limit of 20 ", "log RuntimeError: can't start new thread", "set pids",
	 ""},
	{"open-file-limit", "limit of 1024", "", "log accept: Too many open files",
	 "log accept: Connection aborted"},
	{"watch-limit", "", "", "log ENOSPC: System limit for number of file watchers reached",
	 "log ENOSPC: no space left on device, write"},
	{"shm-full", "of 64 MiB", "",
	 "log could not resize shared memory segment \"/Db.1\" to 8 bytes: No space left on device",
	 "log could not extend file \"base/1\": No space left on device"},
	{"tmpfs-full", "/tmp has run full at 2 MiB", "tmpfs /tmp size=2097152",
	 "log write /tmp/x: no space left on device", "log write /app/x: no space left on device"},

	{"calls-own-container", "port 5432", "exit 1", "log connect ECONNREFUSED 127.0.0.1:5432",
	 "log connect ECONNREFUSED 10.0.0.3:5432"},
	{"calls-own-container", "port 80 ", "exit 1; log localhost:80: Connection refused", "",
	 "set published"},
	{"no-way-out", "", "exit 1; log connect: Network is unreachable", "set internal", ""},
	{"no-zone-files", "", "env TZ=Asia/Tokyo", "", "image /usr/share/zoneinfo/Asia/Tokyo 644"},
	{"no-zone-files", "", "env TZ=Asia/Tokyo", "", "env JAVA_HOME=/opt/java"},
	{"no-zone-files", "", "", "env TZ=:Europe/Oslo", "env TZ=CET-1CEST,M3.5.0,M10.5.0/3"},
	{"unknown-zone", "", "image /usr/share/zoneinfo/Europe/Oslo 644", "env TZ=Europe/oslo",
	 "env TZ=Europe/Oslo"},
};

static char dir[] = "/tmp/test_task_diagnoses.XXXXXX";
static struct vol_store *volumes;

static struct scene {
	json_t *config, *process;
	Pb__Revision *revision;
	struct subject subject;
	struct rt_sockets listeners;
	char output[200];
	bool has_file_capability, has_fixed_owners;
} scene;

/* "@" stands for the host's directory. */
static char *expand(const char *path)
{
	return *path == '@' ? sw_asprintf("%s/now/host%s", dir, path + 1) : sw_strdup(path);
}

static char *prepare_path(const char *place, const char *name)
{
	char *path = sw_asprintf("%s/now/%s/%s", dir, place, name);
	sw_autofree char *parent = sw_path_resolve(path, "..");

	assert_int_equal(sw_mkdir_p(parent, 0755, NULL), 0);
	return path;
}

/* No scene's user owns the files. */
static void set_mode(const char *path, const char *mode)
{
	assert_int_equal(chown(path, getuid() ?: 1000, getgid() ?: 1000), 0);
	assert_int_equal(chmod(path, (mode_t)strtoul(mode, NULL, 8)), 0);
}

static void make_file(const char *place, char *args)
{
	sw_autofree char *path = prepare_path(place, transcript_next_word(&args));
	const char *mode = transcript_next_word(&args);

	if (sw_ends_with(path, "/"))
		assert_int_equal(sw_mkdir_p(path, 0755, NULL), 0);
	else
		assert_int_equal(sw_write_file_nosync(path, args, strlen(args), 0600, NULL), 0);
	set_mode(path, mode);
}

static void run_image(char *args)
{
	make_file("layer", args);
}

static void run_own(char *args)
{
	make_file("container/upper", args);
}

static void run_host(char *args)
{
	make_file("host", args);
}

static void run_remove(char *args)
{
	sw_autofree char *path = prepare_path("layer", args);

	assert_int_equal(unlink(path), 0);
}

static void run_link(char *args)
{
	sw_autofree char *path = prepare_path("host", transcript_next_word(&args));
	sw_autofree char *target = expand(args);

	unlink(path);
	assert_int_equal(symlink(target, path), 0);
}

static void run_socket(char *args)
{
	sw_autofree char *path = prepare_path("host", transcript_next_word(&args));

	assert_int_equal(mknod(path, S_IFSOCK, 0), 0);
	set_mode(path, args);
}

static void run_elf(char *args)
{
	sw_autofree char *path = prepare_path("layer", transcript_next_word(&args));
	struct program {
		Elf64_Ehdr header;
		Elf64_Phdr segment;
		char loader[32];
	} p = {{ELFMAG "\2", .e_machine = (uint16_t)strtoul(transcript_next_word(&args), NULL, 10),
		.e_phoff = offsetof(struct program, segment), .e_phnum = 1},
	       {PT_INTERP, .p_offset = offsetof(struct program, loader), .p_filesz = 32}};

	snprintf(p.loader, sizeof p.loader, "%s", args);
	assert_int_equal(sw_write_file_nosync(path, &p, sizeof p, 0755, NULL), 0);
}

static void add_mount(Pb__MountType type, const char *target, const char *source,
		      json_t *owned_options)
{
	Pb__ContainerSpec *c = scene.revision->task->container;
	Pb__Mount *m = msg_new(&pb__mount__descriptor);

	m->type = type;
	m->target = expand(target);
	msg_set_str(&m->source, source);
	msg_add(&c->mounts, &c->n_mounts, m);
	json_array_append_new(json_object_get(scene.config, "mounts"),
			      json_pack("{ss ss ss so}", "destination", m->target, "source", source,
					"type", *source != 0 ? "bind" : "tmpfs", "options",
					owned_options));
}

static void add_bind(Pb__MountType type, char *args)
{
	const char *target = transcript_next_word(&args);
	sw_autofree char *source = prepare_path("host", transcript_next_word(&args));

	add_mount(type, target, source,
		  json_pack("[sss]", "rbind", "rprivate", *args != 0 ? args : "rw"));
}

static void run_mount(char *args)
{
	add_bind(PB__MOUNT_TYPE__MOUNT_BIND, args);
}

static void run_volume(char *args)
{
	add_bind(PB__MOUNT_TYPE__MOUNT_VOLUME, args);
}

static void run_tmpfs(char *args)
{
	const char *target = transcript_next_word(&args);

	add_mount(PB__MOUNT_TYPE__MOUNT_TMPFS, target, "", json_pack("[s]", args));
}

static void run_run(char *args)
{
	sw_autostrv char **words = sw_strv_split(args, '|');

	json_object_set_new(scene.process, "args",
			    sw_json_strings((const char *const *)words, sw_strv_len(words)));
}

static void run_user(char *args)
{
	const json_int_t id = strtol(args, NULL, 10);

	json_object_set_new(scene.process, "user", json_pack("{sI sI}", "uid", id, "gid", id));
}

static void run_env(char *args)
{
	json_array_append_new(json_object_get(scene.process, "env"), json_string(args));
}

static void run_drop(char *args)
{
	json_t *list = json_object_get(json_object_get(scene.process, "capabilities"), "bounding");

	for (size_t i = 0; i < json_array_size(list); i++)
		if (sw_ends_with(json_string_value(json_array_get(list, i)), args))
			json_array_remove(list, i);
}

static void run_log(char *args)
{
	const time_t now = time(NULL);
	char stamp[32];

	strftime(stamp, sizeof stamp, "%FT%T", gmtime(&now));
	sw_autofree char *line = sw_asprintf("%s.000000000Z stderr F %s\n", stamp, args);

	assert_int_equal(
		sw_write_file_nosync(scene.subject.log_path, line, strlen(line), 0600, NULL), 0);
}

static void run_exit(char *args)
{
	scene.subject.task.occasion = OCCASION_FAILURE;
	scene.subject.task.exit_code = (int)strtol(args, NULL, 10);
}

/* What follows a shell's "||" is of no account. */
static void run_check(char *args)
{
	*(strstr(args, " ||") ?: strchr(args, 0)) = 0;
	scene.subject.task.occasion = OCCASION_FAILED_CHECK;
	scene.subject.check_argv = sw_strv_split(args, '|');
}

static void run_output(char *args)
{
	snprintf(scene.output, sizeof scene.output, "%s", args);
}

static void run_listen(char *args)
{
	const bool is_ipv4 = sw_streq(transcript_next_word(&args), "4");
	const char *address = transcript_next_word(&args);

	scene.listeners.items[scene.listeners.n++] =
		(struct rt_socket){(uint32_t)strtoul(args, NULL, 10), is_ipv4,
				   sw_streq(address, "loopback"), sw_streq(address, "any")};
}

static void run_set(char *flag)
{
	Pb__TaskSpec *spec = scene.revision->task;

	scene.has_file_capability |= sw_streq(flag, "file-capability");
	scene.has_fixed_owners |= sw_streq(flag, "fixed-owners");
	scene.subject.task.is_young |= sw_streq(flag, "young");
	scene.subject.task.may_be_setting_up |= sw_streq(flag, "setting-up");
	if (sw_streq(flag, "command"))
		msg_add_str(&spec->container->command, &spec->container->n_command, "work");
	scene.subject.task.is_check_overdue |= sw_streq(flag, "overdue");
	scene.subject.task.has_egress &= !sw_streq(flag, "internal");
	if (sw_streq(flag, "alive")) /* this process stands in, so targets are the host's paths */
		scene.subject.pid = getpid();
	if (sw_streq(flag, "read-only"))
		json_object_set_new(scene.config, "root", json_pack("{sb}", "readonly", true));
	if (sw_streq(flag, "host-network"))
		msg_set_str(&spec->network_mode, "host");
	if (sw_streq(flag, "device")) {
		msg_add(&spec->container->devices, &spec->container->n_devices,
			msg_new(&pb__device__descriptor));
		json_object_set_new(scene.config, "linux",
				    json_pack("{s[{ss si si}]}", "devices", "path",
					      "/dev/dri/card0", "gid", 44, "fileMode", 0660));
	}
	if (sw_streq(flag, "pids")) {
		spec->limits = msg_new(&pb__resources__descriptor);
		spec->limits->pids = 20;
	}
	if (sw_streq(flag, "published")) {
		Pb__PortConfig *port = msg_new(&pb__port_config__descriptor);

		port->published = 8080;
		port->target = 80;
		msg_add(&scene.revision->ports, &scene.revision->n_ports, port);
	}
}

static void play(const char *line)
{
	static const struct transcript_command commands[] = {
		{"image", run_image}, {"host", run_host},     {"remove", run_remove},
		{"link", run_link},   {"socket", run_socket}, {"elf", run_elf},
		{"mount", run_mount}, {"volume", run_volume}, {"tmpfs", run_tmpfs},
		{"run", run_run},     {"user", run_user},     {"env", run_env},
		{"drop", run_drop},   {"log", run_log},       {"exit", run_exit},
		{"check", run_check}, {"output", run_output}, {"listen", run_listen},
		{"set", run_set},     {"own", run_own},
	};

	if (*line != 0)
		transcript_run_commands(line, commands, SW_COUNT(commands));
}

static void begin_scene(void)
{
	static const char config[] =
		"{\"process\": {\"args\": [\"app\"], \"env\": [\"PATH=/sbin:/bin\"], \"cwd\": "
		"\"/app\","
		"  \"rlimits\": [{\"type\": \"RLIMIT_NOFILE\", \"soft\": 1024}],"
		"  \"capabilities\": {\"bounding\": [\"CAP_CHOWN\", \"CAP_DAC_OVERRIDE\","
		"    \"CAP_SETUID\", \"CAP_SETGID\", \"CAP_NET_BIND_SERVICE\"]}},"
		" \"mounts\": [{\"destination\": \"/dev/shm\", \"type\": \"tmpfs\","
		"    \"options\": [\"size=67108864\"]}]}";

	scene = (struct scene){.config = json_loads(config, 0, NULL),
			       .revision = msg_new(&pb__revision__descriptor)};
	scene.process = json_object_get(scene.config, "process");
	scene.revision->task = msg_new(&pb__task_spec__descriptor);
	scene.revision->task->container = msg_new(&pb__container_spec__descriptor);
	scene.subject = (struct subject){{.revision = scene.revision,
					  .arch = "x86_64",
					  .error = "",
					  .probe_output = scene.output,
					  .has_egress = true,
					  .searches_mounts = true},
					 volumes,
					 sw_asprintf("%s/now/container", dir),
					 prepare_path("container", "log")};
	play("image /bin/sh 755; image /bin/app 755; image /app/ 755");
}

static Pb__TaskStatus *examine(const char *common, const char *variant)
{
	sw_autofree char *top = sw_asprintf("%s/now", dir), *layer = sw_asprintf("%s/layer", top);
	char *const layers[] = {layer, NULL};
	Pb__TaskStatus *found = msg_new(&pb__task_status__descriptor);

	begin_scene();
	play(common);
	play(variant);
	sw_autofree char *path = prepare_path("container", "config.json");

	assert_int_equal(json_dump_file(scene.config, path, 0), 0);
	scene.subject.layer_dirs = layers;
	struct facts *f = facts_gather(&scene.subject);

	/* These would need root, or a network. */
	f->listeners = scene.listeners;
	f->program.capabilities = (uint64_t)scene.has_file_capability << CAP_NET_BIND_SERVICE;
	f->mounts[f->n_mounts - 1].has_fixed_owners = scene.has_fixed_owners;
	conditions_apply(f, found);
	subject_find_database(&scene.subject, found);
	facts_free(f);
	json_decref(scene.config);
	msg_free(&scene.revision->base);
	sw_strv_free(scene.subject.check_argv);
	free(scene.subject.dir);
	free(scene.subject.log_path);
	assert_int_equal(sw_remove_tree(top, NULL), 0);
	return found;
}

static void test_slips_are_named(void **state)
{
	unsigned n_wrong = 0;

	(void)state;
	for (const struct example *e = examples; e < examples + SW_COUNT(examples); e++) {
		sw_automsg Pb__TaskStatus *found = examine(e->common, e->slip);
		sw_autofree char *text =
			found->n_diagnoses > 0 ? diagnosis_describe(found->diagnoses[0]) : NULL;

		if (found->n_diagnoses == 1 && sw_streq(found->diagnoses[0]->code, e->code) &&
		    strstr(text, e->words) != NULL && strchr(text, '?') == NULL)
			continue;
		print_error("%s (%s; %s): %s\n", e->code, e->common, e->slip, text ?: "nothing");
		n_wrong++;
	}
	assert_int_equal(n_wrong, 0);
}

static void test_neighbors_are_left_alone(void **state)
{
	unsigned n_wrong = 0;

	(void)state;
	for (const struct example *e = examples; e < examples + SW_COUNT(examples); e++) {
		sw_automsg Pb__TaskStatus *found = examine(e->common, e->neighbor);

		if (found->n_diagnoses == 0)
			continue;
		print_error("%s (%s; %s): %s\n", e->code, e->common, e->neighbor,
			    found->diagnoses[0]->code);
		n_wrong++;
	}
	assert_int_equal(n_wrong, 0);
}

static void test_each_row_has_an_example(void **state)
{
	(void)state;
	for (const struct diagnosis_row *row = task_diagnosis_rows; row->code != NULL; row++) {
		size_t i = 0;

		while (i < SW_COUNT(examples) && !sw_streq(examples[i].code, row->code))
			i++;
		if (i == SW_COUNT(examples))
			fail_msg("%s has no example", row->code);
		assert_ptr_equal(diagnosis_find_row(row->code), row);
	}
}

static void test_only_the_latest_complaints_are_kept(void **state)
{
	sw_auto(complaints) struct complaints c = {0};

	(void)state;
	for (int i = 0; i < 3 * COMPLAINTS_MAX; i++) {
		sw_autofree char *line =
			sw_asprintf("2027/01/09 open /d/%d: permission denied", i / 2);

		complaints_read_line(&c, line);
	}
	assert_int_equal(c.n, COMPLAINTS_MAX);
	assert_string_equal(c.items[0].path, "/d/23");
	assert_string_equal(c.items[COMPLAINTS_MAX - 1].path, "/d/8");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_slips_are_named),
		cmocka_unit_test(test_neighbors_are_left_alone),
		cmocka_unit_test(test_each_row_has_an_example),
		cmocka_unit_test(test_only_the_latest_complaints_are_kept),
	};

	umask(022);
	if (mkdtemp(dir) == NULL || vol_store_open(dir, &volumes, NULL) != 0)
		return 1;
	const int n_failed = cmocka_run_group_tests(tests, NULL, NULL);

	vol_store_close(volumes);
	return sw_remove_tree(dir, NULL) != 0 || n_failed != 0;
}
