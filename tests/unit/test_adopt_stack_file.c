// links: cli_adopt
// with: lib/msg_text.c
/* Tests the stack files that `adopt` writes. The JSON here has single quotes, for readability. */
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/adopt/compare.h"
#include "cli/adopt/stack_file.h"
#include "cli/compose/compose.h"
#include "cli/map/map.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/cases.h"

#define OWN             "'com.docker.stack.namespace':'shop'"
#define CONTAINER(text) "{'TaskTemplate':{'ContainerSpec':{" text "}}}"
#define TASK(text)      "{'TaskTemplate':{" text "}}"
#define MOUNTS(text)    CONTAINER("'Mounts':[" text "]")

/* Each case is merged into this spec. */
static const char minimal_spec[] =
	"{'Name':'shop_web','Labels':{'com.docker.stack.image':'nginx:1'," OWN "},"
	"'Mode':{'Replicated':{'Replicas':1}},'EndpointSpec':{'Mode':'vip'},"
	"'TaskTemplate':{'ForceUpdate':0,'Runtime':'container','Resources':{},'Placement':{},"
	"'Networks':[{'Target':'shop_default','Aliases':['web']}],"
	"'ContainerSpec':{'Image':'nginx:1','Labels':{" OWN "},'Isolation':'default',"
	"'Privileges':{'CredentialSpec':null,'SELinuxContext':null}}}}";
static const char networks_json[] =
	"[{'Name':'shop_default','Id':'n1','Driver':'overlay','Scope':'swarm','Labels':{" OWN "},"
	"'Options':{'com.docker.network.driver.overlay.vxlanid_list':'4097'},"
	"'ConfigFrom':{'Network':''},"
	"'IPAM':{'Driver':'default','Config':[{'Subnet':'10.0.1.0/24','Gateway':'10.0.1.1'}]}},"
	"{'Name':'shop_back','Id':'n2','Driver':'overlay','Internal':true,'Attachable':true,"
	"'Options':{'encrypted':''},'Labels':{'a':'b'," OWN "},"
	"'IPAM':{'Config':[{'Subnet':'10.8.0.0/16'}]}},"
	"{'Name':'back','Id':'n3','Driver':'overlay'},{'Name':'host','Id':'n4','Driver':'host'},"
	"{'Name':'lan','Id':'n5','Driver':'macvlan'}]";
static const char nodes_json[] = "[{'ID':'id1','Description':{'Hostname':'one'}},"
				 "{'ID':'id2','Description':{'Hostname':'twin'}},"
				 "{'ID':'id3','Description':{'Hostname':'twin'}}]";

static struct sw_error err;

static json_t *parse_json(const char *text)
{
	sw_autofree char *s = sw_strdup(text);
	json_t *json;

	for (char *p = s; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	json = json_loads(s, 0, NULL);
	assert_non_null(json);
	return json;
}

static json_t *spec_with(const char *changes_json)
{
	sw_autojson json_t *changes = parse_json(changes_json);
	json_t *spec = parse_json(minimal_spec);

	if (json_object_get(changes, "Mode") != NULL)
		json_object_del(spec, "Mode");
	json_object_update_recursive(spec, changes);
	return spec;
}

/* Returns NULL after an error. */
static char *write_file(const char *changes)
{
	sw_autojson json_t *services = json_pack("[{so}]", "Spec", spec_with(changes)),
			   *networks = parse_json(networks_json), *nodes = parse_json(nodes_json);
	struct docker_stack stack = {"shop", services, networks, nodes};
	char *file = NULL;

	return stack_file_write(&stack, &file, &err) == 0 ? file : NULL;
}

static int read_file(void *file, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *error)
{
	(void)max_bytes;
	if (!sw_ends_with(path, "shop.yml"))
		return sw_fail(error, SW_ENOTFOUND, "no such file");
	*ret = sw_strdup(file);
	*ret_len = strlen(file);
	return 0;
}

static const char *get_variable(void *arg, const char *name)
{
	(void)arg;
	return sw_skip_prefix(name, "HOME") != NULL ? "/from/the/user" : NULL;
}

static void assert_is_not_refused(const Pb__ServiceSpec *loaded, const char *changes)
{
	sw_autojson json_t *json = spec_with(changes);
	sw_autostrv char **differences = compare_with_service(loaded, json);

	if (differences != NULL)
		fail_msg("%s: %s", changes, differences[0]);
	set_json_text_at_path(json, "TaskTemplate.ContainerSpec.User", "another");
	differences = compare_with_service(loaded, json);
	assert_int_equal(sw_strv_len(differences), 1);
}

/* Checks that the file for `changes` loads as the service that Docker's API has for `expected`. */
static void assert_loads_as(const char *changes, const char *expected)
{
	sw_autofree char *file = write_file(changes);
	sw_autojson json_t *json = spec_with(expected);
	sw_automsg Pb__ServiceSpec *spec = NULL;
	sw_auto(sw_buf) struct sw_buf difference = SW_BUF_INIT(1 << 16);
	struct compose_options options = {.files = (const char *[]){"shop.yml"},
					  .n_files = 1,
					  .name = "shop",
					  .working_dir = "/project",
					  .getenv = get_variable,
					  .read = read_file,
					  .arg = file};
	struct compose_result result;

	if (file == NULL)
		fail_msg("%s", err.msg);
	if (compose_load(&options, &result) != 0)
		fail_msg("%s%s", file, result.diagnostics);
	assert_int_equal(
		docker_parse_service(json, NULL, &(struct docker_json_context){0}, &spec, &err), 0);
	msg_set_str(&spec->written, ""); /* only serves to answer Docker's clients */
	msg_text_append_diff(&spec->base, &result.spec->services[0]->base, &difference);
	assert_string_equal(sw_buf_str(&difference), "");
	assert_is_not_refused(result.spec->services[0], changes);
	compose_result_fini(&result);
}

static void a_service_survives_the_round_trip(void **state)
{
	static const char *const cases[] = {
		"{}",
		CONTAINER("'Command':['sh','-c'],'Args':['echo $HOME ${A:?} $$','','no','1.0'],"
			  "'Env':['A=$HOME','B=1.50','C=a=b','HOME='],'Dir':'/w','User':'1:2',"
			  "'Groups':['7'],'Hostname':'{{.Node.Hostname}}','Init':false,'TTY':true,"
			  "'OpenStdin':true,'ReadOnly':true,'StopSignal':'SIGINT',"
			  "'StopGracePeriod':0,'OomScoreAdj':-5"),
		CONTAINER("'Healthcheck':{'Test':['CMD-SHELL','test $A'],'Interval':90000000000,"
			  "'Timeout':1500000000,'Retries':3,'StartPeriod':1000000,"
			  "'StartInterval':2000000}"),
		CONTAINER("'Healthcheck':{'Test':['NONE']}"),
		CONTAINER("'Hosts':['10.0.0.1 a b','::1 c'],'Sysctls':{'net.core.somaxconn':'9'},"
			  "'DNSConfig':{'Nameservers':['10.0.0.2'],'Search':['s'],"
			  "'Options':['ndots:2']},'CapabilityAdd':['CAP_NET_ADMIN'],"
			  "'CapabilityDrop':['ALL'],'Ulimits':[{'Name':'core','Soft':0,'Hard':-1}],"
			  "'Privileges':{'NoNewPrivileges':true,'Seccomp':{'Mode':'unconfined'},"
			  "'AppArmor':{'Mode':'disabled'}}"),
		CONTAINER("'Privileges':{'Seccomp':{'Mode':'default'}}"),
		CONTAINER("'Secrets':[{'SecretID':'s','SecretName':'shop_key',"
			  "'File':{'Name':'k','UID':'5','GID':'6','Mode':256}},"
			  "{'SecretName':'key','File':{'Name':'/k','UID':'0','GID':'0','Mode':0}}],"
			  "'Configs':[{'ConfigID':'c','ConfigName':'conf',"
			  "'File':{'Name':'/etc/c','UID':'0','GID':'0','Mode':292}}]"),
		MOUNTS("{'Type':'bind','Source':'/a "
		       "$B','Target':'/a','ReadOnly':true,'BindOptions':"
		       "{'Propagation':'rslave','NonRecursive':true,'CreateMountpoint':true}},"
		       "{'Type':'tmpfs','Target':'/"
		       "t','TmpfsOptions':{'SizeBytes':3072,'Mode':1023}},"
		       "{'Type':'image','Source':'a:1','Target':'/"
		       "i','ImageOptions':{'Subpath':'s'}},"
		       "{'Type':'volume','Target':'/"
		       "anonymous','VolumeOptions':{'Labels':{'a':'b'}}}"),
		MOUNTS("{'Type':'volume','Source':'data','Target':'/external'},"
		       "{'Type':'volume','Source':'shop_data','Target':'/own','VolumeOptions':"
		       "{'NoCopy':true,'Subpath':'s','Labels':{'a':'b'," OWN "},'DriverConfig':"
		       "{'Name':'local','Options':{'device':':/x','type':'nfs'}}}},"
		       "{'Type':'volume','Source':'v{{.Task.Slot}}','Target':'/slot',"
		       "'VolumeOptions':{'Labels':{" OWN "}}}"),
		TASK("'Networks':[{'Target':'back','Aliases':['web']},"
		     "{'Target':'shop_back','Aliases':['www','web']}]"),
		TASK("'LogDriver':{'Name':'json-file','Options':{'max-file':'3'}},"
		     "'RestartPolicy':{'Condition':'on-failure','Delay':0,'MaxAttempts':2,"
		     "'Window':1000000000},"
		     "'Placement':{'Constraints':['node.role == manager'],'MaxReplicas':2,"
		     "'Preferences':[{'Spread':{'SpreadDescriptor':'node.labels.zone'}}]},"
		     "'Resources':{'Limits':{'NanoCPUs':1234567891,'MemoryBytes':1073741824,"
		     "'Pids':9},'Reservations':{'NanoCPUs':1000000,'MemoryBytes':5000001,"
		     "'GenericResources':[{'DiscreteResourceSpec':{'Kind':'gpu','Value':2}}]}}"),
		("{'UpdateConfig':{'Parallelism':0,'Delay':1000000000,'FailureAction':'rollback',"
		 "'Monitor':2000000000,'MaxFailureRatio':0.1,'Order':'start-first'},"
		 "'RollbackConfig':{'Parallelism':1,'FailureAction':'pause','MaxFailureRatio':0}}"),
		("{'EndpointSpec':{'Ports':[{'Protocol':'tcp','TargetPort':80,'PublishedPort':81},"
		 "{'Name':'dns','Protocol':'udp','TargetPort':53,'PublishMode':'host'}]}}"),
		"{'Mode':{'Global':{}},'EndpointSpec':{'Mode':'dnsrr'}}",
		"{'Mode':{'GlobalJob':{}}}",
		"{'Mode':{'Replicated':{'Replicas':0}}}",
		"{'Mode':{'ReplicatedJob':{'MaxConcurrent':2,'TotalCompletions':5}}}",
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		assert_loads_as(cases[i], cases[i]);
}

static void text_stays_text(void **state)
{
	static const char *const texts[] = {"a\\nprivileged: true",
					    "\\'\\\\",
					    "${HOME}",
					    "<<",
					    "*a",
					    "!reset",
					    "null",
					    "~",
					    "0x10",
					    "inf",
					    " # ",
					    "\\r\\t\\u007f\\u0085 \\u2028 \\ufeff\\uffff",
					    "é😀"};
	char long_text[2000] = {0};

	(void)state;
	memset(long_text, 'k', sizeof long_text - 1);
	for (size_t i = 0; i <= SW_COUNT(texts); i++) {
		const char *text = i < SW_COUNT(texts) ? texts[i] : long_text;
		sw_autofree char *changes = sw_asprintf(
			CONTAINER("'Args':['%s'],'Env':['%s=%s'],'Sysctls':{'%s':'%s'}"), text,
			text, text, text, text);

		assert_loads_as(changes, changes);
	}
}

static void the_differences_are_known(void **state)
{
	static const char *const cases[][2] = {
		{TASK("'ForceUpdate':3,'Placement':{'Platforms':[{'OS':'linux'}]}"), "{}"},
		{TASK("'Networks':[{'Target':'n1'}]"), "{}"},
		{TASK("'Networks':[{'Target':'bridge'}]"),
		 TASK("'Networks':[{'Target':'shop_bridge','Aliases':['web']}]")},
		{TASK("'Networks':[{'Target':'n4'}]"), TASK("'Networks':[{'Target':'host'}]")},
		{TASK("'Placement':{'Constraints':['Node.ID!=id1']}"),
		 TASK("'Placement':{'Constraints':['node.hostname != one']}")},
		{CONTAINER("'Env':['B=','B=2','A=1','HOME']"), CONTAINER("'Env':['A=1','B=2']")},
		{CONTAINER("'Configs':[{'ConfigName':'c','File':{'Name':'c','Mode':1}}]"),
		 CONTAINER("'Configs':[{'ConfigName':'c',"
			   "'File':{'Name':'/c','UID':'0','GID':'0','Mode':1}}]")},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		assert_loads_as(cases[i][0], cases[i][1]);
}

static void the_file_is_short_and_keeps_only_a_chosen_subnet(void **state)
{
	sw_autofree char *file =
		write_file(TASK("'Networks':[{'Target':'n1'},{'Target':'n2'},{'Target':'n3'}],"
				"'ContainerSpec':{'Image':'a:1@sha256:0f','Env':['A'],"
				"'Privileges':{'SELinuxContext':{'Disable':true,'User':''}}}"));

	(void)state;
	assert_string_equal(file,
			    "version: \"3.8\"\n\n"
			    "services:\n"
			    "  web:\n"
			    "    image: \"a:1@sha256:0f\"\n"
			    "    x-unset-in-docker:\n      - A\n"
			    "    networks:\n      default: {}\n      back: {}\n      back-3: {}\n"
			    "    security_opt:\n      - \"label=disable\"\n"
			    "    deploy:\n      replicas: 1\n\n"
			    "networks:\n"
			    "  default: {}\n"
			    "  back:\n"
			    "    driver_opts:\n      encrypted: \"\"\n"
			    "    internal: true\n"
			    "    attachable: true\n"
			    "    ipam:\n      config:\n        - subnet: \"10.8.0.0/16\"\n"
			    "    labels:\n      a: b\n"
			    "  back-3:\n    name: back\n    external: true\n");
}

static void what_a_file_cannot_say_is_named(void **state)
{
	static const char *const cases[][2] = {
		{CONTAINER("'New':1"), "service shop_web: TaskTemplate.ContainerSpec.New: a stack"},
		{"{'TaskTemplate.ForceUpdate':1}", "has no such setting"},
		{"{'\\u001b[2J':1}", ": \\x1b[2J: "},
		{CONTAINER("'Privileges':{'CredentialSpec':{'File':'f'}}"), ".CredentialSpec: "},
		{CONTAINER("'Privileges':{'Seccomp':{'Mode':'custom'}}"), "Mode: \"custom\""},
		{CONTAINER("'Args':[1]"), "Args: expected a list of type string"},
		{CONTAINER("'Image':''"), "has no image"},
		{CONTAINER("'Hosts':['a']"), "expected \"ADDRESS NAME\""},
		{CONTAINER("'Configs':[{'ConfigName':'c','Runtime':{}}]"), "expected a File"},
		{TASK("'Runtime':'plugin'"), "Runtime: expected \"container\""},
		{TASK("'Networks':[]"), "has no network"},
		{TASK("'Networks':[{'Target':'n5'}]"), "lan is of network driver macvlan"},
		{TASK("'Networks':[{'Target':'n9'}]"), "lists no network n9"},
		{TASK("'Placement':{'Constraints':['node.id==id2']}"), "id2 is not a node with"},
		{TASK("'Placement':{'Constraints':['node.id==id9']}"), "id9 is not a node with"},
		{MOUNTS("{'Type':'bind','Source':'~/.ssh','Target':'/a'}"), "an absolute path"},
		{MOUNTS("{'Type':'volume','Source':'v','VolumeOptions':"
			"{'DriverConfig':{'Options':{'o':'bind','device':'.'}}}}"),
		 "an absolute path"},
		{MOUNTS("{'Type':'volume','Source':'v','VolumeOptions':"
			"{'DriverConfig':{'Name':'rexray'}}}"),
		 "v is of volume driver rexray"},
		{MOUNTS("{'Type':'volume','VolumeOptions':{'DriverConfig':{'Options':{'a':'b'}}}}"),
		 "only a named volume"},
		{MOUNTS("{'Type':'volume','Source':'v','VolumeOptions':{'Labels':{" OWN "}}},"
			"{'Type':'volume','Source':'v','VolumeOptions':{'Labels':{'a':''," OWN
			"}}}"),
		 "v has other options elsewhere"},
		{"{'Mode':{'Global':{},'GlobalJob':{}}}", "Mode: expected one of"},
		{"{'Name':'web'}", "begins with \"shop_\""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *file = write_file(cases[i][0]);

		if (file != NULL || strstr(err.msg, cases[i][1]) == NULL)
			fail_msg("%s: %s", cases[i][0], file ?: err.msg);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_service_survives_the_round_trip),
		cmocka_unit_test(text_stays_text),
		cmocka_unit_test(the_differences_are_known),
		cmocka_unit_test(the_file_is_short_and_keeps_only_a_chosen_subnet),
		cmocka_unit_test(what_a_file_cannot_say_is_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
