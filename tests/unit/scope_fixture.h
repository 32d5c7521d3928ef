/* A cluster with the projects shop and shop_x, and the operator "ci", who is limited to shop. */
#pragma once

#include "base/str.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/scope/gifts.h"
#include "proto/methods.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define FULL               RPC_ROLE_OPERATOR
#define CI                 RPC_ROLE_PROJECT
#define MARKER             "Qz7marker"
#define LABEL_OF(project)  "labels { key: \"com.docker.stack.namespace\" value: " project " } "
#define IN_CONTAINER(text) "task { container { " text " } }"
#define MOUNT(text)        IN_CONTAINER("mounts { target: \"/m\" " text " }")
#define DIGEST             "sha256:1111111111111111111111111111111111111111111111111111111111111111"

/* Each edit of shop_web reaches outside the project, and is refused with the phrase. */
static const struct reach {
	const char *edit, *phrase;
} reaches[] = {
	{MOUNT("source: \"/srv/media\""), "host path /srv/media"},
	{MOUNT("source: \"/etc/localtime\""), "host path /etc/localtime"},
	{MOUNT("source: \"/var/run/docker.sock\" read_only: true"),
	 "read access to host path /var/run/docker.sock"},
	{MOUNT("source: \"/var/lib/swarm/projects/shop/files/link\""),
	 "host path /var/lib/swarm/projects/shop/"},
	{MOUNT("source: \"/var/lib/swarm/projects/shop_x/files/d\" project { shared: true }"),
	 "host path /var/lib/swarm/projects/shop_x"},
	{MOUNT("type: MOUNT_VOLUME source: shop_x_data"), "volume shop_x_data"},
	{MOUNT("type: MOUNT_VOLUME source: shop_unrecorded"), "volume shop_unrecorded"},
	{MOUNT("type: MOUNT_VOLUME source: \"{{.Service.Name}}\""), "the template"},
	{MOUNT("type: MOUNT_VOLUME driver_opts { key: device value: \"/\" } driver_opts { key: o "
	       "value: bind } driver_opts { key: type value: none }"),
	 "driver_opts device=/"},
	{IN_CONTAINER("devices { source: \"/dev/sda\" target: \"/dev/sda\" }"), "device /dev/sda"},
	{IN_CONTAINER("device_cgroup_rules: \"b 8:* rwm\""), "device_cgroup_rules"},
	{IN_CONTAINER("privileged: true"), "privileged"},
	{IN_CONTAINER("pid_mode: host"), "pid host"},
	{IN_CONTAINER("ipc_mode: host"), "ipc host"},
	{IN_CONTAINER("uts_mode: host"), "uts host"},
	{IN_CONTAINER("cgroupns_mode: host"), "cgroup host"},
	{IN_CONTAINER("cap_add: CAP_NET_ADMIN"), "capability CAP_NET_ADMIN"},
	{IN_CONTAINER("security_opt: \"seccomp=unconfined\""), "security_opt seccomp"},
	{IN_CONTAINER("annotations { key: \"org.example.hook\" value: x }"),
	 "annotations org.example.hook"},
	{IN_CONTAINER("oom_score_adj: -500"), "oom_score_adj -500"},
	{IN_CONTAINER("secrets { name: shop_x_key target: k }"), "secret shop_x_key"},
	{IN_CONTAINER("configs { name: shop_x_conf target: \"/c\" }"), "config shop_x_conf"},
	{IN_CONTAINER("image: \"private.example/app:1\""),
	 "the cluster's login for private.example/app"},
	{IN_CONTAINER("image: \"any@" DIGEST "\""), "built image"},
	{IN_CONTAINER(
		 "labels { key: \"traefik.http.routers.a.rule\" value: \"Host(`b.example`)\" }"),
	 "label traefik.http"},
	{IN_CONTAINER(LABEL_OF("shop_x")), "label com.docker.stack.namespace=shop_x"},
	{"task { network_mode: host }", "network_mode host"},
	{"task { runtime: other }", "runtime other"},
	{"task { reservations { generic { kind: gpu amount: 1 } } }", "devices of the kind gpu"},
	{"task { log { name: syslog options { key: \"syslog-address\" value: "
	 "\"udp://192.0.2.9:514\" } } }",
	 "logging to syslog"},
	{"task { networks { name: shop_x_net } }", "network shop_x_net"},
	{"task { anchors { service: shop_x_db volumes: true } }", "service shop_x_db"},
	{"ports { target: 80 published: 8080 }", "port 8080/tcp"},
	{"http { host: \"shop.example\" port: 80 }", "the route shop.example"},
};

static const struct ctl_write_method write_methods[] = {
#define X(name, snake_name, routing, callers) \
	{&(const struct rpc_method){RPC_Control_##name, callers}, ctl_tx_for_##snake_name},
	CONTROL_WRITES(X)
#undef X
};

static char last_reply[1 << 16]; /* as text */

static inline const struct ctl_write_method *write_method_named(const char *name)
{
	size_t i = 0;

	while (!sw_streq(strrchr(write_methods[i].method->path, '/') + 1, name))
		assert_true(++i < SW_COUNT(write_methods));
	return &write_methods[i];
}

/* Makes a write as a manager would, with the request that the format spells. */
__attribute__((format(printf, 4, 5))) static inline int
call_as(struct world *w, enum rpc_role role, const char *method, const char *format, ...)
{
	const struct ctl_write_method *m = write_method_named(method);
	const struct rights rights = rights_of(w->store, role, "ci");
	sw_auto(sw_buf) struct sw_buf shown = SW_BUF_INIT(sizeof last_reply);
	sw_autofree char *text = NULL;
	va_list ap;
	int rc;

	if ((m->method->roles & role) == 0)
		return sw_fail(&w->err, SW_EDENIED, "the method is closed");
	va_start(ap, format);
	assert_true(vasprintf(&text, format, ap) >= 0);
	va_end(ap);
	sw_automsg ProtobufCMessage *request = msg_text_read(m->method->request_type, text),
				    *reply = msg_new(m->method->reply_type);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	w->err = (struct sw_error){0};
	rc = rights_check_request(&rights, request, &w->err)
		     ?: ctl_build_write(&w->control, &rights, m, tx, request, reply, &w->err);
	if (rc == 0 && !store_tx_is_empty(tx))
		commit(w, tx);
	store_tx_free(tx);
	if (rc == 0)
		msg_text_append(reply, &shown);
	snprintf(last_reply, sizeof last_reply, "%s", sw_buf_str(&shown));
	return rc;
}

#define MUST(w, ...)                                  \
	do {                                          \
		if (call_as(w, __VA_ARGS__) != 0)     \
			fail_msg("%s", (w)->err.msg); \
	} while (0)

/* Returns the spec of shop_web after both edits, as text. It lasts until the next call. */
static inline const char *web_with(const char *edit, const char *second_edit)
{
	static char text[1 << 14];
	sw_automsg Pb__ServiceSpec *s = msg_text_read(&pb__service_spec__descriptor,
						      "name: shop_web replicas: 1 " LABEL_OF("shop")
							      IN_CONTAINER("image: \"web:1\""));
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(sizeof text);

	msg_text_edit(s, edit);
	msg_text_edit(s, second_edit);
	msg_text_append(&s->base, &b);
	snprintf(text, sizeof text, "%s", sw_buf_str(&b));
	return text;
}

static inline int deploy_web(struct world *w, enum rpc_role role, const char *edit,
			     const char *rest_of_stack)
{
	return call_as(w, role, "StackApply", "prune: true spec { name: shop services { %s } %s }",
		       web_with(edit, ""), rest_of_stack);
}

static inline void put_object(struct world *w, Pb__Kind kind, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	store_tx_create(tx, kind, msg_text_read(store_kinds[kind].descriptor, text));
	commit(w, tx);
	store_tx_free(tx);
}

/* The part of `operator create` that concerns the projects. */
static inline int open_projects(struct world *w, const char *text)
{
	sw_automsg Pb__OperatorIssueRequest *r =
		msg_text_read(&pb__operator_issue_request__descriptor, text);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	int rc = ctl_open_projects(&w->control, tx, r, &w->err);

	if (rc == 0)
		commit(w, tx);
	store_tx_free(tx);
	return rc;
}

/* The project shop does not exist yet. */
static inline struct world *world_with_neighbor(void)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1), "ca_key: key");
	commit(w, tx);
	store_tx_free(tx);
	put_object(w, PB__KIND__KIND_OPERATOR, "id: ci name: ci projects: shop");
	put_object(w, PB__KIND__KIND_REGISTRY,
		   "id: r spec { name: \"private.example\" auth: " MARKER " }");
	put_object(w, PB__KIND__KIND_BACKUP_TARGET,
		   "id: t spec { name: vault password: " MARKER " }");
	put_object(w, PB__KIND__KIND_IMAGE,
		   "id: i image_id: \"" DIGEST "\" digest: \"" DIGEST
		   "\" local: true owners { project: shop_x service: shop_x_db }");
	MUST(w, FULL, "StackApply",
	     "spec { name: shop_x "
	     "services { name: shop_x_db replicas: 1 " LABEL_OF("shop_x")
		     IN_CONTAINER("image: db env: \"P=" MARKER
				  "\"") " } "
					"networks { name: shop_x_net driver: overlay } "
					"secrets { name: shop_x_key data: \"user:" MARKER "\" } "
					"configs { name: shop_x_conf data: " MARKER " } "
					"volumes { name: shop_x_data " LABEL_OF("shop_x") "} }");
	run_until_idle(w);
	return w;
}

static inline struct sw_id_text id_of(const struct world *w, Pb__Kind kind, const char *name)
{
	const struct store_object *object = store_find_by_name(w->store, kind, name);

	return sw_id_format(object != NULL ? object->id : 1);
}
