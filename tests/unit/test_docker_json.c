// links: cli
// with: lib/msg_text.c lib/transcript.c
/*
 * Tests each field's conversion to and from Docker's JSON. The tests are transcripts in
 * data/docker_json: text files of commands and their expected output. The commands are:
 *
 *     object TYPE FIELDS     creates an object, which becomes the current one
 *     edit FIELDS            changes the current object
 *     show [PATH...]         prints the current object as the Docker API returns it
 *     inspect [PATH...]      like `show`, but includes the fields that Docker does not have
 *     template [PATH...]     like `inspect`, but also includes unset fields
 *     summary [PATH...]      prints the Container object as it appears in a container list
 *     read TYPE JSON         converts a Docker request to our protobuf message, and prints it
 *     image JSON             sets the image that containers use
 *
 * Each PATH, such as Spec.Name, selects a part of the JSON to print.
 * The test keeps only the newest object of each type.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

enum {
	TEXT_MAX = 1 << 16,
	NOW_MS = 600000,
	LINE_WIDTH = 140,
	FAKE_IMAGE_COUNT = 7,
	FAKE_NODE_COUNT = 8
};
enum object_type {
	SERVICE,
	TASK,
	NODE,
	NETWORK,
	REVISION,
	CLUSTER,
	HOST_INFO,
	CONTAINER,
	IMAGE,
	EVENT,
	VOLUME,
	SECRET,
	N_TYPES
};

static const ProtobufCMessageDescriptor *const descriptors[N_TYPES] = {
	&pb__service__descriptor,    &pb__task__descriptor,      &pb__node__descriptor,
	&pb__network__descriptor,    &pb__revision__descriptor,  &pb__cluster_reply__descriptor,
	&pb__info_reply__descriptor, &pb__container__descriptor, &pb__image_summary__descriptor,
	&pb__event__descriptor,      &pb__volume__descriptor,    &pb__secret__descriptor,
};
static ProtobufCMessage *objects[N_TYPES];
static enum object_type current_type;
static json_t *image;
static struct transcript *current_transcript;

static void set_object(char *args)
{
	const char *type_name = transcript_next_word(&args);

	for (current_type = 0; !sw_streq(descriptors[current_type]->short_name, type_name);
	     current_type++)
		SW_ASSERT(current_type + 1 < N_TYPES);
	msg_free(objects[current_type]);
	objects[current_type] = msg_text_read(descriptors[current_type], args);
}

static void edit_object(char *args)
{
	msg_text_edit(objects[current_type], args);
}

/* ---- converting to JSON ---- */

/* `json_context` supplies the related objects and the output options. */
static json_t *current_object_to_json(const struct docker_json_context *json_context)
{
	const void *object = objects[current_type];

	switch (current_type) {
	case CLUSTER:
		return docker_cluster_json(json_context->cluster->cluster, json_context);
	case HOST_INFO:
		return json_pack(
			"{soso}", "info",
			docker_info_json(object, FAKE_IMAGE_COUNT, FAKE_NODE_COUNT, json_context),
			"version", docker_version_json(object));
	case CONTAINER:
		return docker_container_json(object, image, json_context);
	case IMAGE:
		return docker_image_summary(object);
	case EVENT:
		return docker_event_json(object);
	case VOLUME:
		return docker_volume_json(object, NULL);
	default:
		return docker_object_json(object, json_context);
	}
}

/*
 * Prints a value on one line. An object that is too long is printed one member at a time.
 */
static void print_value(const char *path, json_t *json)
{
	sw_autofree char *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY);
	sw_autofree char *label = sw_asprintf("%s%s", path, *path != 0 ? ": " : "");
	const char *key;
	json_t *value;

	if (!json_is_object(json) || strlen(text) <= LINE_WIDTH) {
		transcript_add_result(current_transcript, label, text ?: "absent");
		return;
	}
	json_object_foreach (json, key, value) {
		sw_autofree char *member_path =
			sw_asprintf("%s%s%s", path, *path != 0 ? "." : "", key);

		print_value(member_path, value);
	}
}

/* Prints the value at each of the space-separated paths, and releases the JSON. */
static void print_paths(json_t *owned_json, char *paths)
{
	do {
		const char *path = transcript_next_word(&paths);
		sw_autofree char *keys = sw_strdup(path);
		json_t *json = owned_json;

		for (char *rest = keys; !sw_is_empty(rest);)
			json = json_object_get(json, strsep(&rest, "."));
		print_value(path, json);
	} while (*paths != 0);
	json_decref(owned_json);
}

/* Combines the transcript's objects and the given output options into a context. */
static const struct docker_json_context *make_json_context(bool include_extensions,
							   bool include_unset)
{
	static struct docker_json_context json_context;

	json_context = (struct docker_json_context){
		.networks = {&objects[NETWORK], objects[NETWORK] != NULL},
		.revisions = {&objects[REVISION], objects[REVISION] != NULL},
		.cluster = (Pb__ClusterReply *)objects[CLUSTER],
		.include_extensions = include_extensions,
		.include_unset = include_unset};
	return &json_context;
}

static void print_api_json(char *args)
{
	print_paths(current_object_to_json(make_json_context(false, false)), args);
}

static void print_inspect_json(char *args)
{
	print_paths(current_object_to_json(make_json_context(true, false)), args);
}

static void print_template_json(char *args)
{
	print_paths(current_object_to_json(make_json_context(true, true)), args);
}

static void print_container_summary(char *args)
{
	print_paths(docker_container_summary((Pb__Container *)objects[CONTAINER], image, NOW_MS,
					     make_json_context(false, false)),
		    args);
}

static void set_image(char *args)
{
	json_decref(image);
	image = docker_image_json(args);
	print_paths(json_incref(image), (char[]){"RepoTags RepoDigests"});
}

/* ---- converting from JSON ---- */

static ProtobufCMessage *convert_request(const char *type, const json_t *json, json_t *warnings,
					 struct sw_error *err)
{
	const Pb__Service *stored_service = (Pb__Service *)objects[SERVICE];
	const char *container_name = sw_skip_prefix(type, "container:");
	Pb__ServiceSpec *spec = NULL;
	void *m = NULL;
	int rc;

	if (container_name != NULL) {
		rc = docker_parse_container(
			json, &(struct docker_create_context){container_name, image, 1, warnings},
			&spec, err);
	} else if (sw_streq(type, "service") || sw_streq(type, "update")) {
		rc = docker_parse_service(json,
					  sw_streq(type, "update") ? stored_service->spec : NULL,
					  make_json_context(false, false), &spec, err);
	} else if (sw_streq(type, "cluster")) {
		m = msg_clone(&((Pb__ClusterReply *)objects[CLUSTER])->cluster->base);
		rc = docker_parse_cluster_spec(json, m, err);
	} else {
		m = msg_new(sw_streq(type, "network")  ? &pb__network_spec__descriptor
			    : sw_streq(type, "volume") ? &pb__volume_spec__descriptor
						       : &pb__secret_spec__descriptor);
		rc = docker_parse_object_spec(json, m, err);
	}
	SW_ASSERT(rc == err->code);
	return m ?: spec;
}

static void read_request(char *args)
{
	const char *type = transcript_next_word(&args);
	sw_autojson json_t *json = json_loads(args, 0, NULL), *warnings = json_array();
	struct sw_error err = {0};
	sw_automsg ProtobufCMessage *m = convert_request(type, json, warnings, &err);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEXT_MAX);

	if (err.code != 0)
		sw_buf_addf(&b, "! %s %s", sw_code_name(err.code), err.msg);
	else
		msg_text_append(m, &b);
	transcript_add_result(current_transcript, "", sw_buf_str(&b) + (*sw_buf_str(&b) == ' '));
	for (size_t i = 0; i < json_array_size(warnings); i++)
		print_value("warning", json_array_get(warnings, i));
}

static void run_line(struct transcript *t, const char *line)
{
	static const struct transcript_command commands[] = {
		{"object", set_object},
		{"edit", edit_object},
		{"image", set_image},
		{"show", print_api_json},
		{"inspect", print_inspect_json},
		{"template", print_template_json},
		{"summary", print_container_summary},
		{"read", read_request},
	};

	current_transcript = t;
	transcript_run_commands(line, commands, SW_COUNT(commands));
}

static void free_objects(void)
{
	for (size_t i = 0; i < N_TYPES; i++)
		msg_free(take_ptr(&objects[i]));
	json_decref(take_ptr(&image));
}

int main(void)
{
	static const struct transcript_ops ops = {.run = run_line, .end = free_objects};

	return transcript_replay_dir("docker_json", &ops) != 0;
}
