// links: proto base
/* Tests how template placeholders are expanded in container specs, secrets and configs. */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/expand.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static Pb__KeyValue tier_label = {PROTOBUF_C_MESSAGE_INIT(&pb__key_value__descriptor),
				  (char *)"tier", (char *)"front"};
static Pb__KeyValue *const labels[] = {&tier_label};
static const struct placeholder_values example_values = {
	.service_id = 1,
	.task_id = 2,
	.node_id = 3,
	.service_name = "shop_web",
	.node_hostname = "n1",
	.os = "linux",
	.arch = "x86_64",
	.service_labels = labels,
	.n_service_labels = 1,
	.slot = 4,
};

static Pb__ContainerSpec *make_container_spec(void)
{
	Pb__ContainerSpec *c = sw_new(Pb__ContainerSpec);
	Pb__Mount *m = sw_new(Pb__Mount);

	pb__container_spec__init(c);
	pb__mount__init(m);
	msg_set_str(&m->target, "/data");
	msg_add(&c->mounts, &c->n_mounts, m);
	return c;
}

static void each_placeholder_expands_to_its_value(void **state)
{
	Pb__ContainerSpec *c = make_container_spec();
	json_t *template_data = template_data_new(&example_values);
	sw_autofree char *task_id = sw_strdup(sw_id_format(2).text),
			 *service_id = sw_strdup(sw_id_format(1).text);
	sw_autofree char *node_id = sw_strdup(sw_id_format(3).text);
	sw_autofree char *expected =
		sw_asprintf("A=%s shop_web front|%s shop_web.4.%s 4|%s n1 linux x86_64", service_id,
			    task_id, task_id, node_id);
	struct sw_error err = {0};

	(void)state;
	msg_add_str(&c->env, &c->n_env,
		    "A={{.Service.ID}} {{.Service.Name}} {{.Service.Labels.tier}}|{{.Task.ID}} "
		    "{{.Task.Name}} {{.Task.Slot}}|{{.Node.ID}} {{.Node.Hostname}} "
		    "{{.Node.Platform.OS}} {{.Node.Platform.Architecture}}");
	msg_add_str(&c->env, &c->n_env, "B={no template}");
	msg_set_str(&c->hostname, "web-{{.Task.Slot}}");
	msg_set_str(&c->mounts[0]->source, "{{.Service.Name}}-{{.Task.Slot}}");
	msg_set_str(&c->mounts[0]->target, "/data/{{.Node.Hostname}}");
	assert_int_equal(check_container_templates(c, &err), 0);
	assert_string_equal(c->hostname, "web-{{.Task.Slot}}"); /* still unexpanded */
	assert_int_equal(expand_container_templates(c, template_data, &err), 0);
	assert_string_equal(c->env[0], expected);
	assert_string_equal(c->env[1], "B={no template}");
	assert_string_equal(c->hostname, "web-4");
	assert_string_equal(c->mounts[0]->source, "shop_web-4");
	assert_string_equal(c->mounts[0]->target, "/data/n1");
	json_decref(template_data);
	msg_free(&c->base);
}

/* A slot is a replica number. A global service has one task per node, and no replica numbers. */
static void the_slot_of_a_global_task_is_its_node_id(void **state)
{
	struct placeholder_values global_values = example_values;
	Pb__ContainerSpec *c = make_container_spec();
	sw_autofree char *expected = sw_strdup(sw_id_format(3).text);
	struct sw_error err = {0};
	json_t *template_data;

	(void)state;
	global_values.slot = 0;
	template_data = template_data_new(&global_values);
	msg_set_str(&c->hostname, "{{.Task.Slot}}");
	assert_int_equal(expand_container_templates(c, template_data, &err), 0);
	assert_string_equal(c->hostname, expected);
	json_decref(template_data);
	msg_free(&c->base);
}

static void errors_say_which_setting_is_wrong(void **state)
{
	Pb__ContainerSpec *c = make_container_spec();
	json_t *template_data = template_data_new(&example_values);
	struct sw_error err = {0};

	(void)state;
	msg_add_str(&c->env, &c->n_env, "A={{.Service.Nope}}");
	assert_int_equal(check_container_templates(c, &err), SW_EINVAL);
	assert_string_equal(err.msg,
			    "environment variable A: template:1:13: can't evaluate field Nope");
	msg_set_str(&c->env[0], "A={{secret \"x\"}}"); /* allowed only inside secrets and configs */
	assert_int_equal(check_container_templates(c, &err), SW_EINVAL);
	assert_string_equal(
		err.msg, "environment variable A: template:1:5: function \"secret\" not defined");
	/* A missing label cannot be detected until the container starts. */
	msg_set_str(&c->env[0], "A={{.Service.Labels.none}}");
	assert_int_equal(check_container_templates(c, &err), 0);
	assert_int_equal(expand_container_templates(c, template_data, &err), SW_EINVAL);
	msg_set_str(&c->env[0], "A=1");
	msg_set_str(&c->mounts[0]->target, "{{.Service.Name}}");
	assert_int_equal(expand_container_templates(c, template_data, &err), SW_EINVAL);
	assert_string_equal(err.msg,
			    "target of mount {{.Service.Name}} expands to \"shop_web\", which is "
			    "not an absolute path");
	json_decref(template_data);
	msg_free(&c->base);
}

static void long_hostnames_are_refused(void **state)
{
	Pb__ContainerSpec *c = make_container_spec();
	json_t *template_data = template_data_new(&example_values);
	struct sw_error err = {0};

	(void)state;
	msg_set_str(&c->hostname, "{{printf \"%065d\" 1}}");
	assert_int_equal(expand_container_templates(c, template_data, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "which has 65 characters; at most 64 are allowed"));
	json_decref(template_data);
	msg_free(&c->base);
}

/* ---- the contents of secrets and configs ---- */

/*
 * Returns the content of a secret or config. For the name "pending", returns NULL, as if the
 * content had not arrived from the manager yet.
 */
static const ProtobufCBinaryData *get_fake_file_data(void *arg, const Pb__FileRef *ref,
						     bool is_secret)
{
	static const ProtobufCBinaryData binary_content = {3, (uint8_t *)"a\0\xff"};
	static const ProtobufCBinaryData password = {3, (uint8_t *)"pw\n"};

	(void)arg;
	if (sw_streq(ref->name, "pending"))
		return NULL;
	return is_secret ? &password : &binary_content;
}

static Pb__FileRef *make_ref(const char *name, const char *target)
{
	Pb__FileRef *r = sw_new(Pb__FileRef);

	pb__file_ref__init(r);
	msg_set_str(&r->name, name);
	msg_set_str(&r->target, target);
	return r;
}

static int render(const char *text, char **ret, size_t *ret_len, struct sw_error *err)
{
	Pb__ContainerSpec *c = make_container_spec();
	const struct template_sources sources = {c, get_fake_file_data, NULL};
	const ProtobufCBinaryData content = {strlen(text), (uint8_t *)text};
	json_t *template_data = template_data_new(&example_values);
	int rc;

	msg_add_str(&c->env, &c->n_env, "PORT=overridden");
	msg_add_str(&c->env, &c->n_env, "PORT=80");
	msg_add_str(&c->env, &c->n_env, "PORTS=90");
	msg_add(&c->secrets, &c->n_secrets, make_ref("shop_pw", "pw"));
	msg_add(&c->secrets, &c->n_secrets, make_ref("pending", "pending"));
	msg_add(&c->configs, &c->n_configs, make_ref("shop_bin", "/etc/bin"));
	msg_add(&c->configs, &c->n_configs, make_ref("pending", "/pending"));
	msg_add(&c->configs, &c->n_configs, make_ref("other", "pending"));
	rc = expand_content(&content, &sources, template_data, ret, ret_len, err);
	json_decref(template_data);
	msg_free(&c->base);
	return rc;
}

static void assert_renders_as(const char *text, const char *expected, size_t expected_len)
{
	const ProtobufCBinaryData content = {strlen(text), (uint8_t *)text};
	struct sw_error err = {0};
	char *actual;
	size_t actual_len;

	assert_int_equal(check_content_templates(&content, &err), 0);
	assert_int_equal(render(text, &actual, &actual_len, &err), 0);
	assert_int_equal(actual_len, expected_len);
	assert_memory_equal(actual, expected, expected_len);
	free(actual);
}

static void templates_can_read_env_variables_secrets_and_configs(void **state)
{
	(void)state;
	assert_renders_as("p={{env \"PORT\"}}{{env \"NONE\"}}", "p=80", 4);
	assert_renders_as("{{secret \"pw\"}}{{secret \"shop_pw\"}}", "pw\npw\n", 6);
	assert_renders_as("{{config \"/etc/bin\"}}!", "a\0\xff!", 4);
	assert_renders_as("{{.Service.Name}}", "shop_web", 8);
	/* "pending" is the target of one config and the name of another; the target wins. */
	assert_renders_as("{{config \"pending\"}}", "a\0\xff", 3);
}

static void a_template_error_includes_the_reason(void **state)
{
	const ProtobufCBinaryData with_nul_byte = {2, (uint8_t *)"a\0"};
	struct sw_error err = {0};
	char *actual;
	size_t len;

	(void)state;
	assert_int_equal(render("{{secret \"none\"}}", &actual, &len, &err), SW_EINVAL);
	assert_string_equal(err.msg, "template:1:3: the service has no secret \"none\"");
	assert_int_equal(render("{{secret \"pending\"}}", &actual, &len, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "has not arrived from the manager"));
	assert_int_equal(check_content_templates(&with_nul_byte, &err), SW_EINVAL);
	assert_string_equal(err.msg, "a template must not contain a NUL byte");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_placeholder_expands_to_its_value),
		cmocka_unit_test(the_slot_of_a_global_task_is_its_node_id),
		cmocka_unit_test(errors_say_which_setting_is_wrong),
		cmocka_unit_test(long_hostnames_are_refused),
		cmocka_unit_test(templates_can_read_env_variables_secrets_and_configs),
		cmocka_unit_test(a_template_error_includes_the_reason),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
