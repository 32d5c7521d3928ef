// links: cli_adopt
// seeds: samples json_edits
// seeds: matches tests/data/adopt/recorded.json (".{2,40}?")
// mutations: 300
/*
 * Fuzzes the writer of stack files. Each line of the input changes a valid answer of Docker: its
 * first byte selects a value, and the rest replaces that value, or becomes a key in it. A file that
 * is written must be valid YAML, in which no text has become a variable or a key of the service.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/adopt/stack_file.h"
#include "cli/compose/compose.h"
#include "cli/map/map.h"

#include <yaml.h>

/* Single quotes stand for double quotes. */
static const char sample_json[] =
	"{'nodes':[{'ID':'i','Description':{'Hostname':'h'}}],"
	"'networks':[{'Id':'n','Name':'s_n','Driver':'overlay','Options':{'encrypted':''},"
	"'Labels':{'com.docker.stack.namespace':'s'},'IPAM':{'Config':[{'Subnet':'10.0.0.0/9'}]}}],"
	"'services':[{'Spec':{'Name':'s_a','Labels':{'a':'b'},'Mode':{'Replicated':{'Replicas':2}},"
	"'UpdateConfig':{'Monitor':1,'MaxFailureRatio':0.5},"
	"'EndpointSpec':{'Ports':[{'TargetPort':1,'Protocol':'udp'}]},"
	"'TaskTemplate':{'Networks':[{'Target':'n','Aliases':['b']}],"
	"'Placement':{'Constraints':['node.id==i']},"
	"'Resources':{'Limits':{'NanoCPUs':1,'MemoryBytes':1024}},"
	"'ContainerSpec':{'Image':'i','Args':['a'],'Env':['A=b','B=','C'],'Hosts':['::1 a b'],"
	"'Privileges':{'NoNewPrivileges':true,'Seccomp':{'Mode':'unconfined'}},"
	"'Ulimits':[{'Name':'core','Soft':0,'Hard':1}],"
	"'Mounts':[{'Type':'bind','Source':'/s','Target':'/b'},"
	"{'Type':'volume','Source':'v','Target':'/v','VolumeOptions':"
	"{'Labels':{'a':'b'},'DriverConfig':{'Options':{'o':'bind','device':'/d'}}}}],"
	"'Configs':[{'File':{'Name':'f','Mode':1},'ConfigName':'c'}]}}}}]}";

/* Returns the value that is *countdown steps into a depth-first walk, after changing it. */
static json_t *change_nth(json_t *j, int *countdown, const char *text)
{
	const char *key;
	json_t *member;

	if ((*countdown)-- == 0) {
		json_t *parsed = json_loads(text, JSON_DECODE_ANY, NULL);

		if (parsed != NULL || !json_is_object(j))
			return parsed ?: sanitized_json_string(text);
		json_object_set_new(j, text, sanitized_json_string(text));
	}
	for (size_t i = 0; i < json_array_size(j); i++)
		json_array_set_new(j, i, change_nth(json_array_get(j, i), countdown, text));
	json_object_foreach (j, key, member)
		json_object_set_new(j, key, change_nth(member, countdown, text));
	return json_incref(j);
}

static bool is_yaml(const char *file)
{
	yaml_parser_t parser;
	yaml_document_t document;
	bool is_valid;

	yaml_parser_initialize(&parser);
	yaml_parser_set_input_string(&parser, (const unsigned char *)file, strlen(file));
	is_valid = yaml_parser_load(&parser, &document);
	if (is_valid)
		yaml_document_delete(&document);
	yaml_parser_delete(&parser);
	return is_valid;
}

static int read_file(void *file, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	(void)max_bytes;
	if (sw_ends_with(path, "/.env"))
		return sw_fail(err, SW_ENOTFOUND, "no such file");
	SW_ASSERT(sw_ends_with(path, "stack.yml"));
	*ret = sw_strdup(file);
	*ret_len = strlen(file);
	return 0;
}

/* The loader may read only its own variables. */
static const char *get_variable(void *arg, const char *name)
{
	(void)arg;
	SW_ASSERT(sw_skip_prefix(name, "COMPOSE_") != NULL);
	return NULL;
}

static void check_file(char *file)
{
	struct compose_options options = {.files = (const char *[]){"stack.yml"},
					  .n_files = 1,
					  .name = "s",
					  .working_dir = "/project",
					  .getenv = get_variable,
					  .read = read_file,
					  .arg = file};
	struct compose_result result;

	SW_ASSERT(is_yaml(file));
	if (compose_load(&options, &result) == 0)
		SW_ASSERT(sw_strv_len(result.project_paths) == 0);
	else
		SW_ASSERT(strstr(result.diagnostics, ": unknown key") == NULL ||
			  strstr(file, "unknown key") != NULL);
	compose_result_fini(&result);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autofree char *lines = sw_strndup((const char *)data, n), *file = NULL;
	sw_autofree char *sample = sw_strdup(sample_json);
	struct sw_error err;

	for (char *p = sample; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	sw_autojson json_t *j = json_loads(sample, 0, NULL);

	for (char *rest, *line = strtok_r(lines, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest))
		json_decref(change_nth(j, &(int){1 + (*line & 127)}, line + 1));
	struct docker_stack stack = {"s", json_object_get(j, "services"),
				     json_object_get(j, "networks"), json_object_get(j, "nodes")};

	if (stack_file_write(&stack, &file, &err) == 0)
		check_file(file);
	else
		SW_ASSERT(n > 0);
	return 0;
}
