// links: container
// with: lib/msg_text.c
/*
 * Tests the restrictions and process settings in a container's OCI configuration. A missing
 * restriction would go unnoticed until an attacker escaped from a container.
 */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/container/profile.h"
#include "runtime/container/seccomp_cache.h"
#include "runtime/container/spec.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cmocka.h>

#define ALL_CAPS UINT64_MAX
enum { N_KNOWN_CAPS = 41 }; /* from CAP_CHOWN to CAP_CHECKPOINT_RESTORE */

struct fixture {
	Pb__TaskSpec task;
	Pb__ContainerSpec container;
	struct img_config image;
	struct rt_user user;
	struct rt_config_input input;
};

static void fixture_init(struct fixture *f)
{
	static char *entrypoint[] = {(char *)"/entry", NULL}, *cmd[] = {(char *)"image-cmd", NULL};

	*f = (struct fixture){.image = {.entrypoint = entrypoint, .cmd = cmd},
			      .user = {.home = (char *)"/root"}};
	pb__task_spec__init(&f->task);
	pb__container_spec__init(&f->container);
	f->task.container = &f->container;
	f->input = (struct rt_config_input){.id = "id",
					    .hostname = "host",
					    .task = &f->task,
					    .image_config = &f->image,
					    .user = &f->user,
					    .rootfs = "/r",
					    .netns = "/ns",
					    .cgroup = "/c",
					    .etc_dir = "/e",
					    .shim_path = "/shim",
					    .has_cgroup_v2 = true,
					    .apparmor_profile = "docker-default",
					    .host_caps = ALL_CAPS,
					    .host_open_files_limit = 1 << 20};
}

static json_t *make_config(const struct fixture *f)
{
	struct sw_error err;
	char *text;
	json_t *config;

	if (rt_generate_config_json(&f->input, &text, &err) != 0)
		fail_msg("%s", err.msg);
	config = json_loads(text, 0, NULL);
	free(text);
	return config;
}

/* Looks up a dotted path, such as "linux.maskedPaths". */
static json_t *json_at(json_t *json, const char *path)
{
	char **parts = sw_strv_split(path, '.');

	for (char **p = parts; *p != NULL; p++)
		json = json_object_get(json, *p);
	sw_strv_free(parts);
	return json;
}

static void expect_json(json_t *config, const char *path, const char *expected_text)
{
	json_t *expected = json_loads(expected_text, JSON_DECODE_ANY, NULL),
	       *actual = json_at(config, path);

	assert_non_null(expected);
	if (!json_equal(expected, actual)) {
		char *text = json_dumps(actual, JSON_ENCODE_ANY);

		fail_msg("unexpected value of %s: %s", path, text);
	}
	json_decref(expected);
}

static const char docker_caps[] =
	"[\"CAP_CHOWN\", \"CAP_DAC_OVERRIDE\", \"CAP_FOWNER\", \"CAP_FSETID\", \"CAP_KILL\","
	" \"CAP_SETGID\", \"CAP_SETUID\", \"CAP_SETPCAP\", \"CAP_NET_BIND_SERVICE\","
	" \"CAP_NET_RAW\", \"CAP_SYS_CHROOT\", \"CAP_MKNOD\", \"CAP_AUDIT_WRITE\","
	" \"CAP_SETFCAP\"]";

/* The rules of the seccomp profile are tested in test_seccomp_cache.c. */
static void a_container_has_the_same_restrictions_as_in_docker(void **state)
{
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	config = make_config(&f);
	expect_json(config, "linux.maskedPaths",
		    "[\"/proc/asound\", \"/proc/acpi\", \"/proc/interrupts\", \"/proc/kcore\", "
		    "\"/proc/keys\","
		    " \"/proc/latency_stats\", \"/proc/timer_list\", \"/proc/timer_stats\","
		    " \"/proc/sched_debug\", \"/proc/scsi\", \"/sys/firmware\","
		    " \"/sys/devices/virtual/powercap\"]");
	expect_json(config, "linux.readonlyPaths",
		    "[\"/proc/bus\", \"/proc/fs\", \"/proc/irq\", \"/proc/sys\", "
		    "\"/proc/sysrq-trigger\"]");
	expect_json(config, "linux.namespaces",
		    "[{\"type\": \"mount\"}, {\"type\": \"uts\"}, {\"type\": \"pid\"}, {\"type\": "
		    "\"ipc\"},"
		    " {\"type\": \"cgroup\"}, {\"type\": \"network\", \"path\": \"/ns\"}]");
	expect_json(config, "linux.devices", "[]");
	expect_json(config, "linux.resources.devices",
		    "[{\"allow\": false, \"access\": \"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"access\": \"m\"},"
		    " {\"allow\": true, \"type\": \"b\", \"access\": \"m\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 1, \"minor\": 3, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 1, \"minor\": 5, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 1, \"minor\": 7, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 1, \"minor\": 8, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 1, \"minor\": 9, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 5, \"minor\": 0, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 5, \"minor\": 1, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 5, \"minor\": 2, \"access\": "
		    "\"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 136, \"access\": \"rwm\"},"
		    " {\"allow\": true, \"type\": \"c\", \"major\": 10, \"minor\": 200, "
		    "\"access\": \"rwm\"}]");
	expect_json(config, "linux.seccomp.defaultAction", "\"SCMP_ACT_ERRNO\"");
	for (size_t i = 0; i < 3; i++) {
		static const char *const cap_set_paths[] = {"process.capabilities.bounding",
							    "process.capabilities.effective",
							    "process.capabilities.permitted"};

		expect_json(config, cap_set_paths[i], docker_caps);
	}
	assert_null(json_at(config, "process.capabilities.ambient"));
	/* The container must not inherit the agent's own OOM score adjustment of -900. */
	expect_json(config, "process.oomScoreAdj", "0");
	assert_null(json_at(config, "process.capabilities.inheritable"));
	expect_json(config, "process.apparmorProfile", "\"docker-default\"");
	expect_json(config, "root.readonly", "false");
	json_decref(config);
}

/* Returns the options of the mount at `target`, separated by commas. */
static const char *mount_options(json_t *config, const char *target, char text[200])
{
	size_t i, k;
	json_t *mount, *option;

	text[0] = 0;
	json_array_foreach (json_object_get(config, "mounts"), i, mount) {
		if (!sw_streq(json_string_value(json_object_get(mount, "destination")), target))
			continue;
		json_array_foreach (json_object_get(mount, "options"), k, option) {
			strcat(text, k > 0 ? "," : "");
			strcat(text, json_string_value(option));
		}
	}
	return text;
}

static void mounts_have_the_same_restrictions_as_in_docker(void **state)
{
	static const struct {
		const char *target, *options;
	} rows[] = {
		{"/proc", "nosuid,noexec,nodev"},
		{"/dev", "nosuid,strictatime,mode=755,size=65536k"},
		{"/dev/pts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5"},
		{"/sys", "nosuid,noexec,nodev,ro"},
		{"/sys/fs/cgroup", "ro,nosuid,noexec,nodev,relatime"},
		{"/dev/mqueue", "nosuid,noexec,nodev"},
		{"/dev/shm", "nosuid,noexec,nodev,mode=1777,size=67108864"},
		{"/etc/hostname", "rbind,rprivate,rw"},
		{"/read-only", "rbind,rprivate,ro"},
		{"/writable", "rbind,rprivate,rw"},
		{"/tmp", "nosuid,nodev,noexec,rprivate,mode=1777,ro"},
	};
	static const struct rt_mount binds[] = {
		{.source = (char *)"/a", .target = (char *)"/read-only", .read_only = true},
		{.source = (char *)"/b", .target = (char *)"/writable"}};
	Pb__Mount tmpfs_mount = PB__MOUNT__INIT, *mounts[] = {&tmpfs_mount};
	struct fixture f;
	char text[200];
	json_t *config;

	(void)state;
	fixture_init(&f);
	tmpfs_mount.type = PB__MOUNT_TYPE__MOUNT_TMPFS;
	tmpfs_mount.target = (char *)"/tmp";
	tmpfs_mount.read_only = true;
	f.container.mounts = mounts;
	f.container.n_mounts = 1;
	f.input.mounts = binds;
	f.input.n_mounts = SW_COUNT(binds);
	config = make_config(&f);
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_string_equal(mount_options(config, rows[i].target, text), rows[i].options);
	assert_int_equal(json_array_size(json_object_get(config, "mounts")), SW_COUNT(rows));
	json_decref(config);
}

static void bind_mounts_are_validated_and_sorted_by_depth(void **state)
{
	struct rt_mount binds[] = {{.source = "/1", .target = "/a/b"},
				   {.source = "/2", .target = "//a", .propagation = "slave"}};
	struct sw_error err;
	json_t *config, *mounts;
	struct fixture f;
	char *text;

	(void)state;
	fixture_init(&f);
	f.input.mounts = binds;
	f.input.n_mounts = SW_COUNT(binds);
	config = make_config(&f);
	mounts = json_at(config, "mounts");
	expect_json(json_array_get(mounts, json_array_size(mounts) - 1), "source", "\"/1\"");
	expect_json(config, "linux.rootfsPropagation", "\"rslave\"");
	json_decref(config);
	binds[1].target = "/\xe9";
	assert_int_equal(rt_generate_config_json(&f.input, &text, &err), SW_EINVAL);
	assert_string_equal(err.msg, "a mount's target is not valid UTF-8");
	binds[1].source = "/\xe9";
	assert_int_equal(rt_generate_config_json(&f.input, &text, &err), SW_EINVAL);
	assert_string_equal(err.msg, "a mount's source is not valid UTF-8");
}

static const char *fake_machine_type; /* if set, uname reports this machine type */

int uname(struct utsname *ret)
{
	int rc = (int)syscall(SYS_uname, ret);

	if (fake_machine_type != NULL)
		strcpy(ret->machine, fake_machine_type);
	return rc;
}

static void the_seccomp_profile_covers_every_abi_of_the_machine(void **state)
{
	static const char *const rows[][2] = {
		{"x86_64", "[\"SCMP_ARCH_X86_64\", \"SCMP_ARCH_X86\", \"SCMP_ARCH_X32\"]"},
		{"aarch64", "[\"SCMP_ARCH_AARCH64\", \"SCMP_ARCH_ARM\"]"},
		{"riscv64", NULL},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		json_t *profile;

		fake_machine_type = rows[i][0];
		profile = rt_seccomp_profile(NULL);
		fake_machine_type = NULL;
		if (rows[i][1] != NULL)
			expect_json(profile, "architectures", rows[i][1]);
		else
			assert_null(json_at(profile, "architectures"));
		json_decref(profile);
	}
}

/* AF_ALG is 38, and AF_VSOCK is 40. */
static void all_socket_families_except_af_alg_and_af_vsock_are_allowed(void **state)
{
	sw_auto(sw_buf) struct sw_buf allowed = SW_BUF_INIT(200);
	json_t *profile = rt_seccomp_profile(NULL), *rules = json_at(profile, "syscalls");

	(void)state;
	for (size_t i = 0; i < json_array_size(rules); i++) {
		json_t *rule = json_array_get(rules, i),
		       *arg = json_array_get(json_at(rule, "args"), 0);

		if (sw_streq(json_string_value(json_array_get(json_at(rule, "names"), 0)),
			     "socket"))
			sw_buf_addf(&allowed, "%s %d;", json_string_value(json_at(arg, "op")),
				    (int)json_integer_value(json_at(arg, "value")));
	}
	assert_string_equal(sw_buf_str(&allowed), "SCMP_CMP_LT 38;SCMP_CMP_EQ 39;SCMP_CMP_GT 40;");
	json_decref(profile);
}

static void only_a_confined_container_gets_a_compiled_seccomp_filter(void **state)
{
	sw_autofree char *compiled_filter = NULL;
	struct rt_seccomp_cache *filter_cache = rt_seccomp_cache_new();
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	config = make_config(&f);
	compiled_filter = rt_seccomp_cache_get(filter_cache, json_at(config, "linux.seccomp"));
	json_decref(config);
	f.input.seccomp_cache = filter_cache;
	config = make_config(&f);
	assert_string_equal(json_string_value(json_object_get(json_at(config, "annotations"),
							      RT_SECCOMP_BPF_ANNOTATION)),
			    compiled_filter);
	/* A runtime that overlooked the compiled filter would refuse every call. */
	expect_json(config, "linux.seccomp.defaultAction", "\"SCMP_ACT_ERRNO\"");
	assert_null(json_at(config, "linux.seccomp.syscalls"));
	json_decref(config);
	f.container.privileged = true;
	config = make_config(&f);
	assert_null(json_at(config, "annotations"));
	json_decref(config);
	rt_seccomp_cache_free(filter_cache);
}

static void each_security_option_affects_only_its_own_restriction(void **state)
{
	static const struct {
		const char *option;
		bool privileged, has_masked_paths, has_seccomp, has_apparmor, no_new_privileges;
	} rows[] = {
		{"", false, true, true, true, false},
		{"systempaths=unconfined", false, false, true, true, false},
		{"seccomp=unconfined", false, true, false, true, false},
		{"seccomp:unconfined", false, true, false, true, false},
		{"selinux=unconfined", false, true, true, true, false},
		{"apparmor=unconfined", false, true, true, false, false},
		{"no-new-privileges", false, true, true, true, true},
		{"no-new-privileges:true", false, true, true, true, true},
		{"no-new-privileges=false", false, true, true, true, false},
		{"", true, false, false, false, false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		char *options[] = {(char *)rows[i].option}, text[200];
		struct fixture f;
		json_t *config;

		fixture_init(&f);
		f.container.security_opt = options;
		f.container.n_security_opt = rows[i].option[0] != 0;
		f.container.privileged = rows[i].privileged;
		config = make_config(&f);
		assert_int_equal(json_at(config, "linux.maskedPaths") != NULL,
				 rows[i].has_masked_paths);
		assert_int_equal(json_at(config, "linux.readonlyPaths") != NULL,
				 rows[i].has_masked_paths);
		assert_int_equal(json_at(config, "linux.seccomp") != NULL, rows[i].has_seccomp);
		assert_int_equal(json_at(config, "process.apparmorProfile") != NULL,
				 rows[i].has_apparmor);
		assert_int_equal(json_is_true(json_at(config, "process.noNewPrivileges")),
				 rows[i].no_new_privileges);
		assert_int_equal(
			json_is_true(json_at(
				json_array_get(json_at(config, "linux.resources.devices"), 0),
				"allow")),
			rows[i].privileged);
		assert_string_equal(mount_options(config, "/sys", text),
				    rows[i].privileged ? "nosuid,noexec,nodev"
						       : "nosuid,noexec,nodev,ro");
		json_decref(config);
	}
}

static void a_non_root_user_starts_without_capabilities(void **state)
{
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	f.user.uid = 1000;
	config = make_config(&f);
	expect_json(config, "process.capabilities.bounding", docker_caps);
	assert_null(json_at(config, "process.capabilities.effective"));
	assert_null(json_at(config, "process.capabilities.permitted"));
	expect_json(config, "process.user", "{\"uid\": 1000, \"gid\": 0, \"additionalGids\": []}");
	json_decref(config);
}

/* As in Docker, the image's command is used only with the image's own entrypoint. */
static void a_custom_entrypoint_clears_the_image_command(void **state)
{
	static char *entrypoint[] = {(char *)"own"}, *command[] = {(char *)"arg"};
	static const struct {
		bool has_entrypoint, has_command, has_init;
		const char *args;
	} rows[] = {
		{false, false, false, "[\"/entry\", \"image-cmd\"]"},
		{false, true, false, "[\"/entry\", \"arg\"]"},
		{true, false, false, "[\"own\"]"},
		{true, true, false, "[\"own\", \"arg\"]"},
		{true, false, true, "[\"/dev/.swarm-init\", \"init\", \"--\", \"own\"]"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct fixture f;
		json_t *config;

		fixture_init(&f);
		f.container.entrypoint = entrypoint;
		f.container.n_entrypoint = rows[i].has_entrypoint;
		f.container.command = command;
		f.container.n_command = rows[i].has_command;
		f.container._init_case = rows[i].has_init ? PB__CONTAINER_SPEC___INIT_INIT
							  : PB__CONTAINER_SPEC___INIT__NOT_SET;
		f.container.init = rows[i].has_init;
		config = make_config(&f);
		expect_json(config, "process.args", rows[i].args);
		json_decref(config);
	}
}

static void resource_limits_are_set(void **state)
{
	Pb__Resources limits = PB__RESOURCES__INIT;
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	limits.memory = 64 << 20;
	limits.nano_cpus = 500000000;
	limits.pids = 7;
	f.task.limits = &limits;
	config = make_config(&f);
	expect_json(config, "linux.resources.memory", "{\"limit\": 67108864}");
	expect_json(config, "linux.resources.cpu", "{\"quota\": 50000, \"period\": 100000}");
	expect_json(config, "linux.resources.pids", "{\"limit\": 7}");
	json_decref(config);
	limits.nano_cpus = 0;
	config = make_config(&f);
	assert_null(json_at(config, "linux.resources.cpu"));
	assert_null(json_at(config, "domainname"));
	json_decref(config);
}

/* A container must not inherit the agent's high limit on open files. */
static void open_files_are_limited_as_in_docker(void **state)
{
	static const struct {
		uint64_t host_limit;
		const char *ulimit_name, *expected;
	} rows[] = {
		{1 << 20, NULL,
		 "[{\"type\": \"RLIMIT_NOFILE\", \"soft\": 1024, \"hard\": 524288}]"},
		{4096, NULL, "[{\"type\": \"RLIMIT_NOFILE\", \"soft\": 1024, \"hard\": 4096}]"},
		{512, NULL, "[{\"type\": \"RLIMIT_NOFILE\", \"soft\": 512, \"hard\": 512}]"},
		{1 << 20, "nofile", "[{\"type\": \"RLIMIT_NOFILE\", \"soft\": 5, \"hard\": 6}]"},
		{1 << 20, "nproc",
		 "[{\"type\": \"RLIMIT_NPROC\", \"soft\": 5, \"hard\": 6},"
		 " {\"type\": \"RLIMIT_NOFILE\", \"soft\": 1024, \"hard\": 524288}]"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		Pb__Ulimit ulimit = PB__ULIMIT__INIT, *ulimits[] = {&ulimit};
		struct fixture f;
		json_t *config;

		fixture_init(&f);
		f.input.host_open_files_limit = rows[i].host_limit;
		ulimit.name = (char *)rows[i].ulimit_name;
		ulimit.soft = 5;
		ulimit.hard = 6;
		f.container.ulimits = ulimits;
		f.container.n_ulimits = rows[i].ulimit_name != NULL;
		config = make_config(&f);
		expect_json(config, "process.rlimits", rows[i].expected);
		json_decref(config);
	}
}

static void a_service_can_override_or_remove_env_variables_set_by_its_image(void **state)
{
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	f.image.env = (char *[]){"PATH=/bin", "A=image", "B=image", "BB=image", NULL};
	f.container.env = (char *[]){"A=service", "B", "HOME=/srv"};
	f.container.n_env = 3;
	f.container.tty = true;
	config = make_config(&f);
	expect_json(
		config, "process.env",
		"[\"PATH=/bin\", \"HOSTNAME=host\", \"TERM=xterm\", \"A=service\", \"BB=image\", "
		"\"HOME=/srv\"]");
	json_decref(config);
}

static void a_device_is_validated_and_gets_only_the_requested_permissions(void **state)
{
	Pb__Device device = PB__DEVICE__INIT;
	struct sw_error err;
	json_t *config, *rules;
	struct fixture f;
	char *text;

	(void)state;
	fixture_init(&f);
	f.container.devices = (Pb__Device *[]){&device};
	f.container.n_devices = 1;
	device.source = "/dev/null";
	device.target = "/dev/other";
	device.permissions = "r";
	config = make_config(&f);
	rules = json_at(config, "linux.resources.devices");
	expect_json(json_array_get(json_at(config, "linux.devices"), 0), "path", "\"/dev/other\"");
	expect_json(json_array_get(rules, json_array_size(rules) - 1), "access", "\"r\"");
	expect_json(json_array_get(rules, json_array_size(rules) - 1), "minor", "3");
	json_decref(config);
	device.target = "";
	config = make_config(&f);
	expect_json(json_array_get(json_at(config, "linux.devices"), 0), "path", "\"/dev/null\"");
	json_decref(config);
	device.source = "/dev/no-such-device";
	assert_int_equal(rt_generate_config_json(&f.input, &text, &err), SW_ENOTFOUND);
	device.permissions = "x";
	assert_int_equal(rt_generate_config_json(&f.input, &text, &err), SW_EINVAL);
	device.permissions = "";
	device.source = "/";
	assert_int_equal(rt_generate_config_json(&f.input, &text, &err), SW_ENOTFOUND);
}

static void a_block_device_keeps_its_attributes(void **state)
{
	char dir[] = "/tmp/test_oci_config.XXXXXX";
	sw_autofree char *path = sw_asprintf("%s/disk", mkdtemp(dir));
	bool created = mknod(path, S_IFBLK | 0600, makedev(7, 9)) == 0 && chown(path, 5, 6) == 0;
	Pb__Device device = PB__DEVICE__INIT;
	struct fixture f;
	json_t *config;

	(void)state;
	fixture_init(&f);
	f.container.devices = (Pb__Device *[]){&device};
	f.container.n_devices = 1;
	device.source = path;
	device.target = "/dev/disk";
	config = created ? make_config(&f) : NULL;
	unlink(path);
	rmdir(dir);
	if (!created) {
		free(take_ptr(&path));
		skip();
	}
	expect_json(config, "linux.devices",
		    "[{\"path\": \"/dev/disk\", \"type\": \"b\", \"major\": 7, \"minor\": 9,"
		    " \"fileMode\": 384, \"uid\": 5, \"gid\": 6}]");
	json_decref(config);
}

static void setting_a_namespace_mode_to_host_shares_only_that_namespace(void **state)
{
	static const char *const namespace_types[] = {"\"pid\"", "\"ipc\"", "\"cgroup\""};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(namespace_types); i++) {
		struct fixture f;
		char **modes[] = {&f.container.pid_mode, &f.container.ipc_mode,
				  &f.container.cgroupns_mode};
		sw_autofree char *text = NULL;
		json_t *config;

		fixture_init(&f);
		*modes[i] = (char *)"host";
		config = make_config(&f);
		text = json_dumps(json_at(config, "linux.namespaces"), 0);
		for (size_t k = 0; k < SW_COUNT(namespace_types); k++)
			assert_int_equal(strstr(text, namespace_types[k]) == NULL, k == i);
		json_decref(config);
	}
}

static void settings_are_applied_on_a_host_with_swap_and_cgroup_v1(void **state)
{
	static const struct {
		const char *netns, *task_text, *json_path, *expected;
	} rows[] = {
		{"", "container { sysctls { key: a value: 1 } sysctls { key: b value: 2 } }",
		 "linux.sysctl", "{\"a\": \"1\", \"b\": \"2\"}"},
		{"none", "container {}", "linux.sysctl",
		 "{\"net.ipv4.ip_unprivileged_port_start\": \"0\", \"net.ipv4.ping_group_range\": "
		 "\"0 2147483647\"}"},
		{"none", "container { pid_mode: host ipc_mode: host }", "linux.namespaces",
		 "[{\"type\": \"mount\"}, {\"type\": \"uts\"}, {\"type\": \"network\"}]"},
		{"", "container { pid_mode: host ipc_mode: host cgroupns_mode: private }",
		 "linux.namespaces",
		 "[{\"type\": \"mount\"}, {\"type\": \"uts\"}, {\"type\": \"cgroup\"}]"},
		{"", "container {} limits { memory: 100 }", "linux.resources.memory",
		 "{\"limit\": 100, \"swap\": 200}"},
		{"", "container { command_set: true }", "process.args", "[\"/entry\"]"},
		{"", "container { entrypoint: a entrypoint: b command: c command: d }",
		 "process.args", "[\"a\", \"b\", \"c\", \"d\"]"},
		{"", "container { security_opt: other security_opt: no-new-privileges }",
		 "process.noNewPrivileges", "true"},
		{"",
		 "container { ulimits { name: core soft: 1 hard: 2 } ulimits { name: nofile soft: "
		 "3 hard: 4 } }",
		 "process.rlimits",
		 "[{\"type\": \"RLIMIT_CORE\", \"soft\": 1, \"hard\": 2}, {\"type\": "
		 "\"RLIMIT_NOFILE\", \"soft\": 3, \"hard\": 4}]"},
		{"",
		 "container { privileged: true devices { source: \"/dev/null\" } devices { source: "
		 "\"/dev/zero\" } }",
		 "linux.resources.devices", "[{\"allow\": true, \"access\": \"rwm\"}]"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		Pb__TaskSpec *task = msg_text_read(&pb__task_spec__descriptor, rows[i].task_text);
		struct fixture f;
		json_t *config;

		fixture_init(&f);
		f.input.task = task;
		f.input.netns = rows[i].netns;
		f.input.has_swap = true;
		f.input.has_cgroup_v2 = false;
		config = make_config(&f);
		expect_json(config, rows[i].json_path, rows[i].expected);
		json_decref(config);
		msg_free(&task->base);
	}
}

static void a_privileged_container_has_all_capabilities_and_writable_cgroups(void **state)
{
	struct fixture f;
	char text[200];
	json_t *config;

	(void)state;
	fixture_init(&f);
	f.container.privileged = true;
	config = make_config(&f);
	assert_int_equal(json_array_size(json_at(config, "process.capabilities.effective")),
			 N_KNOWN_CAPS);
	assert_string_equal(mount_options(config, "/sys/fs/cgroup", text),
			    "rw,nosuid,noexec,nodev,relatime");
	json_decref(config);
}

static void text_that_is_not_utf8_is_refused(void **state)
{
	/* The % in each spec is replaced by a byte that is not valid UTF-8. */
	static const struct {
		const char *spec, *invalid_field;
	} rows[] = {
		{"command: a command: \"b%\"", "argument 2 of the command"},
		{"entrypoint: \"%\"", "argument 1 of the entrypoint"},
		{"env: \"A=secret%\"", "variable A"},
		{"env: \"%=secret\"", "a variable's name"},
		{"workdir: \"/%\"", "the working directory"},
		{"domainname: \"%\"", "the domain name"},
		{"mounts { type: MOUNT_TMPFS target: \"/%\" }", "a mount's target"},
		{"devices { source: \"/%\" }", "a device's source"},
		{"devices { source: \"/dev/null\" target: \"/%\" }", "a device's target"},
		{"sysctls { key: \"%\" value: a }", "a sysctl's name"},
		{"sysctls { key: a value: \"%\" }", "a sysctl's value"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *spec = sw_strdup(rows[i].spec), *text = NULL;
		sw_autofree char *expected =
			sw_asprintf("%s is not valid UTF-8", rows[i].invalid_field);
		struct sw_error err = {0};
		struct fixture f;
		int rc;

		*strchr(spec, '%') = '\xe9';
		fixture_init(&f);
		f.task.container = msg_text_read(&pb__container_spec__descriptor, spec);
		rc = rt_generate_config_json(&f.input, &text, &err);
		msg_free(&f.task.container->base);
		assert_int_equal(rc, SW_EINVAL);
		assert_string_equal(err.msg, expected);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_container_has_the_same_restrictions_as_in_docker),
		cmocka_unit_test(mounts_have_the_same_restrictions_as_in_docker),
		cmocka_unit_test(bind_mounts_are_validated_and_sorted_by_depth),
		cmocka_unit_test(the_seccomp_profile_covers_every_abi_of_the_machine),
		cmocka_unit_test(all_socket_families_except_af_alg_and_af_vsock_are_allowed),
		cmocka_unit_test(only_a_confined_container_gets_a_compiled_seccomp_filter),
		cmocka_unit_test(each_security_option_affects_only_its_own_restriction),
		cmocka_unit_test(a_non_root_user_starts_without_capabilities),
		cmocka_unit_test(a_custom_entrypoint_clears_the_image_command),
		cmocka_unit_test(resource_limits_are_set),
		cmocka_unit_test(open_files_are_limited_as_in_docker),
		cmocka_unit_test(a_service_can_override_or_remove_env_variables_set_by_its_image),
		cmocka_unit_test(a_device_is_validated_and_gets_only_the_requested_permissions),
		cmocka_unit_test(a_block_device_keeps_its_attributes),
		cmocka_unit_test(setting_a_namespace_mode_to_host_shares_only_that_namespace),
		cmocka_unit_test(settings_are_applied_on_a_host_with_swap_and_cgroup_v1),
		cmocka_unit_test(a_privileged_container_has_all_capabilities_and_writable_cgroups),
		cmocka_unit_test(text_that_is_not_utf8_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
