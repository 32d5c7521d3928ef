// links: proto
// with: lib/msg_text.c
/*
 * Tests the shared helpers that derive properties from services, tasks, containers and cluster
 * settings.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/cluster.h"
#include "proto/container.h"
#include "proto/enum_names.h"
#include "proto/expand.h"
#include "proto/generic_resources.h"
#include "proto/grant.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define READ_MSG(type, text) msg_text_read(&pb__##type##__descriptor, text)

static void expect_message(const void *m, const char *text)
{
	sw_auto(sw_buf) struct sw_buf actual = SW_BUF_INIT(4096);
	sw_automsg ProtobufCMessage *expected =
		msg_text_read(((const ProtobufCMessage *)m)->descriptor, text);

	msg_text_append(m, &actual);
	if (!msg_equal(m, expected))
		fail_msg("expected %s, found %s", text, sw_buf_str(&actual));
}

static void only_a_scheduled_job_keeps_its_last_run_after_an_update(void **state)
{
	sw_automsg Pb__Service *s = READ_MSG(
		service,
		"spec { mode: GLOBAL_JOB } job { history { } history { state: JOB_FAILED } }");

	(void)state;
	assert_true(service_is_global(s) &&
		    service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED));
	assert_false(service_last_run_has_state(s, PB__JOB_STATE__JOB_ACTIVE));
	s->revision_id = 1;
	assert_null(service_last_run(s));
	msg_text_edit(s, "spec { schedule { } }");
	assert_non_null(service_last_run(s));
	/* A service that is not a job has no last run. */
	s->spec->mode = PB__SERVICE_MODE__GLOBAL;
	assert_false(service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED));
}

static void task_states_are_classified_by_their_place_in_the_lifecycle(void **state)
{
	(void)state;
	for (unsigned i = 0; i < pb__task_state__descriptor.n_values; i++) {
		const ProtobufCEnumValue *v = &pb__task_state__descriptor.values[i];
		const struct task_state *s = task_state_info((Pb__TaskState)v->value);

		assert_int_equal(strcasecmp(s->name, sw_skip_prefix(v->name, "TASK_")), 0);
		assert_int_equal(s->live, v->value <= PB__TASK_STATE__TASK_RUNNING);
		assert_int_equal(s->holds_resources,
				 s->live && v->value >= PB__TASK_STATE__TASK_ASSIGNED);
		assert_int_equal(s->started,
				 strstr("starting running complete failed", s->name) != NULL);
		assert_int_equal(s->failed, strstr("failed rejected orphaned", s->name) != NULL);
	}
}

static void update_states_have_the_names_that_docker_uses(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(200);

	(void)state;
	for (size_t i = 1; i <= PB__UPDATE_STATE__ROLLBACK_COMPLETED + 1; i++)
		sw_buf_addf(&b, "%s ", docker_enum_name(docker_update_state_names, i));
	assert_string_equal(b.data, "updating paused completed rollback_started rollback_paused "
				    "rollback_completed unknown ");
}

static void cluster_settings_are_accepted_only_up_to_their_limits(void **state)
{
	/* Each row has a setting at its limit, and the same setting just beyond it. */
	static const char *const cases[][2] = {
		{"task_history_limit: -1", "task_history_limit: -2"},
		{"heartbeat_ms: 500", "heartbeat_ms: 499"},
		{"heartbeat_ms: 300000", "heartbeat_ms: 300001"},
		{"node_cert_lifetime_ms: 3600000", "node_cert_lifetime_ms: 3599999"},
		{"node_cert_lifetime_ms: 315360000000", "node_cert_lifetime_ms: 315360000001"},
	};
	Pb__Cluster c = PB__CLUSTER__INIT;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		cluster_set_defaults(&c);
		assert_int_equal(c.task_history_limit, CLUSTER_DEFAULT_TASK_HISTORY);
		msg_text_edit(&c, cases[i][0]);
		assert_int_equal(cluster_check(&c, NULL), 0);
		assert_int_equal(cluster_heartbeat_ms(&c), c.heartbeat_ms);
		msg_text_edit(&c, cases[i][1]);
		assert_int_equal(cluster_check(&c, NULL), SW_EINVAL);
	}
}

static void a_webhook_change_is_distinguished_from_other_changes(void **state)
{
	sw_automsg Pb__Cluster *a = READ_MSG(cluster, "");
	sw_automsg Pb__Cluster *b =
		READ_MSG(cluster, "version: 2 updated_ms: 3 webhooks { } webhooks { url: \"b\" }");

	(void)state;
	assert_int_equal(cluster_find_webhook(b, "b"), 1);
	assert_int_equal(cluster_find_webhook(b, "c"), 2); /* n_webhooks means not found */
	assert_true(cluster_equal_ignoring_webhooks(a, b));
	b->autolock = true;
	assert_false(cluster_equal_ignoring_webhooks(a, b) ||
		     cluster_equal_ignoring_webhooks(a, NULL));
}

static void a_container_id_begins_with_its_task_id(void **state)
{
	uint64_t task_id;

	(void)state;
	assert_true(container_id_parse(container_id(7).text, &task_id) && task_id == 7);
	assert_true(container_id_parse("0000000000000102", &task_id) && task_id == 0x102);
	assert_false(container_id_parse("0000000000000102ffff", &task_id));
	assert_false(container_id_parse("000000000000010", &task_id) ||
		     container_id_has_prefix(7, ""));
	assert_true(is_short_container_id("0123456789ab") &&
		    is_short_container_id("0123456789abcde"));
	assert_false(is_short_container_id("0123456789a") ||
		     is_short_container_id("0123456789abcdef"));
	assert_false(is_short_container_id("0123456789ab-db"));
}

static void containers_are_sorted_newest_first_and_then_by_id(void **state)
{
	Pb__Container *sorted[] = {
		READ_MSG(container, "assignment { task { id: 2 created_ms: 20 } }"),
		READ_MSG(container, "assignment { task { id: 3 created_ms: 20 } }"),
		READ_MSG(container, "assignment { task { id: 1 created_ms: 10 } }"),
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(sorted); i++)
		for (size_t k = 0; k < SW_COUNT(sorted); k++)
			assert_int_equal(container_compare_newest_first(&sorted[i], &sorted[k]),
					 (i > k) - (i < k));
	for (size_t i = 0; i < SW_COUNT(sorted); i++)
		msg_free(&sorted[i]->base);
}

static void only_service_containers_get_swarm_labels(void **state)
{
	sw_automsg Pb__Container *c = READ_MSG(
		container,
		"assignment { service_name: \"web\" task { id: 1 node_id: 2 service_id: 3 } } "
		"revision { task { container { labels { key: \"a\" } labels { key: \"b\" } } } }");
	/* Any message with a list of labels could receive the results; we use mounts. */
	sw_automsg Pb__Mount *service_label_holder = READ_MSG(mount, ""),
			     *standalone_label_holder = READ_MSG(mount, "");
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1000);

	(void)state;
	container_add_labels(c, &service_label_holder->labels, &service_label_holder->n_labels);
	for (size_t i = 2; i < service_label_holder->n_labels; i++)
		sw_buf_addf(
			&b, "%s=%s ",
			sw_skip_prefix(service_label_holder->labels[i]->key, "com.docker.swarm.")
				?: "",
			service_label_holder->labels[i]->value);
	assert_string_equal(b.data,
			    "task= task.id=0000000000001 task.name=web.0000000000002.0000000000001 "
			    "node.id=0000000000002 service.id=0000000000003 service.name=web ");
	msg_text_edit(c, "revision { task { standalone { } } }");
	container_add_labels(c, &standalone_label_holder->labels,
			     &standalone_label_holder->n_labels);
	expect_message(standalone_label_holder, "labels { key: \"a\" } labels { key: \"b\" }");
}

static void both_the_normal_and_the_read_only_docker_sockets_are_recognized(void **state)
{
	sw_automsg Pb__Mount *m = READ_MSG(mount, "source: \"/run/docker.sock\"");

	(void)state;
	assert_true(mount_is_docker_socket(m));
	msg_set_str(&m->source, "/run/swarm/docker-ro.sock");
	assert_true(mount_is_docker_socket(m));
	m->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	assert_false(mount_is_docker_socket(m));
	m->type = PB__MOUNT_TYPE__MOUNT_BIND;
	msg_set_str(&m->source, "/run/mydocker.sock");
	assert_false(mount_is_docker_socket(m));
}

static void only_local_data_ties_a_task_to_its_node(void **state)
{
	/*
	 * Each row edits a mount of the volume "db". The second column is the name of the tie
	 * that the task then has, or "" for none.
	 */
	static const char *const cases[][2] = {
		{"", "db"},
		{"driver: \"local\"", "db"},
		{"source: \"{{.Service.Name}}{{.Service.Labels.a}}{{.Task.Slot}}\"", "webx3"},
		{"driver: \"nfs\"", ""},
		{"driver_opts { }", ""},
		{"cache: true", ""},
		{"-source", ""},
		{"type: MOUNT_BIND source: \"/srv//x/../db/\"", "/srv/db"},
		{"type: MOUNT_BIND source: \"/tmp/\"", ""},
		{"type: MOUNT_BIND source: \"/tmp/shop/data\"", "/tmp/shop/data"},
		{"type: MOUNT_BIND source: \"/var/log/nginx\"", ""},
		{"type: MOUNT_BIND source: \"/var/logbook\"", "/var/logbook"},
		{"type: MOUNT_BIND source: \"/etc/localtime\"", ""},
		{"type: MOUNT_BIND source: \"/etc/letsencrypt\"", "/etc/letsencrypt"},
		{"type: MOUNT_BIND source: \"/run/media/usb\"", "/run/media/usb"},
		{"type: MOUNT_BIND source: \"/srv/app.sock\"", ""},
		{"type: MOUNT_BIND source: \"/dev/dri\"", ""},
		{"type: MOUNT_BIND source: \"/srv/{{.Task.ID}}\"", ""},
		{"driver_opts { key: device value: \"/dev/sdb\" }", "db"},
		{"driver_opts { key: device value: \":/export\" }", ""},
		{"source: \"a{{.Node.ID}}\"", ""},
		{"source: \"a.Node1\"", "a.Node1"},
	};
	sw_automsg Pb__Service *s = READ_MSG(
		service, "spec { name: \"web\" labels { } labels { key: \"a\" value: \"x\" } }");
	sw_automsg Pb__Task *replica_task = READ_MSG(task, "slot: 3"),
			    *global_task = READ_MSG(task, "");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg Pb__TaskSpec *spec = READ_MSG(
			task_spec,
			"container { mounts { } mounts { type: MOUNT_VOLUME source: \"db\" } }");
		Pb__ContainerSpec *c = spec->container;
		sw_auto(ties) struct ties ties = {0};

		msg_text_edit(c->mounts[1], cases[i][0]);
		msg_add(&c->mounts, &c->n_mounts, msg_clone(&c->mounts[1]->base));
		ties = ties_of_task(s, spec, replica_task);
		assert_string_equal(ties.n > 0 ? ties.items[0].name : "", cases[i][1]);
		assert_in_range(ties.n, 0, 1);
		assert_int_equal(ties_of_task(s, spec, global_task).n, 0);
		assert_int_equal(ties_of_task(NULL, spec, replica_task).n, 0);
	}
}

static void a_volume_name_may_contain_the_service_and_task_ids(void **state)
{
	sw_automsg Pb__Service *s = READ_MSG(service, "id: 5 spec { name: \"web\" }");
	sw_automsg Pb__Task *t = READ_MSG(task, "id: 7 service_id: 5 slot: 1");
	sw_automsg Pb__TaskSpec *spec = READ_MSG(
		task_spec,
		"container { mounts { type: MOUNT_VOLUME "
		"source: \"{{.Service.ID}}-{{.Task.ID}}\" } mounts { type: MOUNT_VOLUME } }");
	sw_auto(ties) struct ties ties = ties_of_task(s, spec, t);

	(void)state;
	assert_int_equal(ties.n, 1);
	assert_string_equal(ties.items[0].name, "0000000000005-0000000000007");
	msg_set_str(&spec->container->mounts[0]->source, "");
	assert_int_equal(ties_of_task(s, spec, t).n, 0);
	assert_int_equal(ties_of_task(s, NULL, t).n, 0);
}

static void other_grants_cannot_substitute_for_a_missing_grant(void **state)
{
	/*
	 * A node allows a risky container setting only if the node has been given the matching
	 * permission, called a "grant". Each row has a setting and the grant that it needs.
	 */
	static const char *const cases[][2] = {
		{"ipc_mode: \"host\"", "ipc-host"},
		{"cgroupns_mode: \"host\"", "cgroupns-host"},
		{"security_opt: \"apparmor=unconfined\"", "unconfined"},
		{"devices { source: \"/dev/a\" } devices { source: \"/dev/b\" }", "devices=/dev/b"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg Pb__ContainerSpec *c = READ_MSG(container_spec, cases[i][0]);
		char *grants[] = {(char *)"privileged", (char *)"devices=/dev/a",
				  (char *)cases[i][1]};

		c->privileged = true;
		assert_non_null(find_ungranted_privilege(c, grants, 2));
		assert_null(find_ungranted_privilege(c, grants, 3));
	}
}

static void generic_resources_of_different_kinds_are_independent(void **state)
{
	static const char *const valid_texts[] = {"gpu=a", "gpu=b", "x.y_z:-=a", "ssd=5"};
	static const char *const invalid_texts[] = {"ssd=a", "gpu=b", "gpu=1",
						    "n=0",   "n=1x",  "n=a b"};
	sw_automsg Pb__Resources *available = READ_MSG(resources, ""),
				 *claimed = READ_MSG(resources, "");
	sw_automsg Pb__Resources *requested = READ_MSG(
		resources,
		"generic { kind: \"ssd\" amount: 2 } generic { kind: \"x.y_z:-\" amount: 1 }");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(valid_texts); i++)
		assert_int_equal(generic_resources_parse_and_add(available, valid_texts[i], NULL),
				 0);
	for (size_t i = 0; i < SW_COUNT(invalid_texts); i++)
		assert_int_equal(generic_resources_parse_and_add(available, invalid_texts[i], NULL),
				 SW_EINVAL);
	generic_resources_pick(available, requested, available->generic, 2, &claimed->generic,
			       &claimed->n_generic);
	expect_message(
		claimed,
		"generic { kind: \"ssd\" amount: 2 } generic { kind: \"x.y_z:-\" value: \"a\" }");
}

/* A container spec with `text` in an environment variable, a mount label and a driver option. */
#define SPEC_WITH(text)                                                                         \
	"env: \"A\" env: \"B=" text                                                             \
	"\" mounts { target: \"/\" } mounts { target: \"/\" labels { } labels { value: \"" text \
	"\" } driver_opts { value: \"" text "\" } }"

static void templates_are_expanded_in_every_list_item(void **state)
{
	sw_automsg Pb__ContainerSpec *c = READ_MSG(container_spec, SPEC_WITH("{{.}}"));
	json_t *data = json_integer(7);

	(void)state;
	assert_int_equal(expand_container_templates(c, data, NULL), 0);
	expect_message(c, SPEC_WITH("7"));
	msg_text_edit(c, "hostname: \"{{printf `%064d` 1}}{{/* The length limit applies after "
			 "expansion. */}}\" mounts { target: \"{{`/`}}\" }");
	assert_int_equal(check_container_templates(c, NULL), 0);
	assert_int_equal(expand_container_templates(c, data, NULL), 0);
	msg_text_edit(c, "mounts { source: \"{{\" } mounts { }");
	assert_int_equal(check_container_templates(c, NULL), SW_EINVAL);
	json_decref(data);
}

static void a_short_container_id_is_never_a_number(void **state)
{
	(void)state;
	assert_int_equal(container_task_id_from(0x892139659301abcd), 0x89213965930babcd);
	assert_int_equal(container_task_id_from(0xa921396593010000), 0xa921396593010000);
	assert_int_equal(container_task_id_from(0x89213965930f0000), 0x89213965930f0000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_short_container_id_is_never_a_number),
		cmocka_unit_test(only_a_scheduled_job_keeps_its_last_run_after_an_update),
		cmocka_unit_test(task_states_are_classified_by_their_place_in_the_lifecycle),
		cmocka_unit_test(update_states_have_the_names_that_docker_uses),
		cmocka_unit_test(cluster_settings_are_accepted_only_up_to_their_limits),
		cmocka_unit_test(a_webhook_change_is_distinguished_from_other_changes),
		cmocka_unit_test(a_container_id_begins_with_its_task_id),
		cmocka_unit_test(containers_are_sorted_newest_first_and_then_by_id),
		cmocka_unit_test(only_service_containers_get_swarm_labels),
		cmocka_unit_test(both_the_normal_and_the_read_only_docker_sockets_are_recognized),
		cmocka_unit_test(only_local_data_ties_a_task_to_its_node),
		cmocka_unit_test(a_volume_name_may_contain_the_service_and_task_ids),
		cmocka_unit_test(other_grants_cannot_substitute_for_a_missing_grant),
		cmocka_unit_test(generic_resources_of_different_kinds_are_independent),
		cmocka_unit_test(templates_are_expanded_in_every_list_item),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
