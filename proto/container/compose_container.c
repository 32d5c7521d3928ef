#include "proto/container/compose_container.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/container.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#define ONE_OFF_INFIX      "_run_"
#define WORKING_DIR_LABEL  "com.docker.compose.project.working_dir"
#define CONFIG_FILES_LABEL "com.docker.compose.project.config_files"

/* A range costs an entry per port in every list of containers, so the rest is left out. */
enum { EXPOSED_PORTS_MAX = 1024 };

Pb__TaskAssignment assignment_of_task(const Pb__ServiceSpec *spec, const Pb__Task *t)
{
	Pb__TaskAssignment a = PB__TASK_ASSIGNMENT__INIT;

	a.task = (Pb__Task *)t;
	a.service_name = spec->name;
	a.service_labels = spec->labels;
	a.n_service_labels = spec->n_labels;
	return a;
}

static const char *service_label(const Pb__TaskAssignment *a, const char *key)
{
	return msg_kv_get(a->service_labels, a->n_service_labels, key) ?: "";
}

bool is_compose_container(const Pb__TaskAssignment *a)
{
	return sw_streq(service_label(a, RULES_LABEL), RULES_COMPOSE) &&
	       *service_label(a, STACK_LABEL) != 0;
}

bool spec_reads_cluster(const Pb__ServiceSpec *spec)
{
	return spec_follows_compose(spec) && spec->mode != PB__SERVICE_MODE__GLOBAL &&
	       spec->mode != PB__SERVICE_MODE__GLOBAL_JOB &&
	       container_mounts_docker_socket(spec->task->container);
}

static bool is_one_off(const Pb__TaskAssignment *a)
{
	return *service_label(a, ONE_OFF_LABEL) != 0;
}

/* Returns "web" for "shop_web", and for its one-off, whose name adds "_run_" and a suffix. */
static char *service_key(const Pb__TaskAssignment *a)
{
	const char *rest = sw_skip_prefix(a->service_name, service_label(a, STACK_LABEL));
	const char *key = rest != NULL && *rest == '_' ? rest + 1 : a->service_name;
	size_t len = strlen(key);

	for (const char *p = key; is_one_off(a) && (p = strstr(p, ONE_OFF_INFIX)) != NULL; p++)
		len = (size_t)(p - key);
	return sw_strndup(key, len);
}

char *compose_container_name(const Pb__TaskAssignment *a)
{
	const char *project = service_label(a, STACK_LABEL),
		   *own_name = service_label(a, CONTAINER_NAME_LABEL);
	const char *dash = *service_label(a, COMPATIBILITY_LABEL) != 0 ? "_" : "-";
	sw_autofree char *key = NULL;

	if (!is_compose_container(a))
		return NULL;
	key = service_key(a);
	if (*own_name != 0 && a->task->slot <= 1)
		return sw_strdup(own_name);
	if (is_one_off(a))
		return sw_asprintf("%s%s%s%srun%s%.12s", project, dash, key, dash, dash,
				   container_id(a->task->id).text);
	/* The tasks of a global service have no numbers. */
	if (a->task->slot == 0)
		return NULL;
	return sw_asprintf("%s%s%s%s%u", project, dash, key, dash, a->task->slot);
}

char *compose_task_name_stem(const Pb__TaskAssignment *a)
{
	sw_autofree char *key = service_key(a);

	if (is_one_off(a))
		return sw_asprintf("%s_%s", service_label(a, STACK_LABEL), key);
	if (a->task->slot == 0)
		return sw_asprintf("%s.", a->service_name);
	return sw_asprintf("%s.%u.", a->service_name, a->task->slot);
}

void assignment_add_checkout(Pb__TaskAssignment *a, const Pb__Project *project)
{
	const Pb__ProjectIdentity *identity = project != NULL ? project->identity : NULL;

	if (identity == NULL || identity->n_checkouts == 0)
		return;
	const Pb__ProjectCheckout *newest = identity->checkouts[identity->n_checkouts - 1];

	msg_kv_set(&a->service_labels, &a->n_service_labels, WORKING_DIR_LABEL, newest->directory);
	msg_kv_set(&a->service_labels, &a->n_service_labels, CONFIG_FILES_LABEL,
		   newest->config_files);
}

void compose_container_add_labels(const Pb__TaskAssignment *a, Pb__KeyValue ***labels, size_t *n)
{
	sw_autofree char *key = NULL, *number = NULL;

	if (!is_compose_container(a))
		return;
	key = service_key(a);
	number = sw_asprintf("%u", a->task->slot ?: 1);
	msg_kv_set(labels, n, COMPOSE_PROJECT_LABEL, service_label(a, STACK_LABEL));
	msg_kv_set(labels, n, COMPOSE_SERVICE_LABEL, key);
	msg_kv_set(labels, n, "com.docker.compose.container-number", number);
	msg_kv_set(labels, n, COMPOSE_ONE_OFF_LABEL, is_one_off(a) ? "True" : "False");
	msg_kv_set(labels, n, COMPOSE_VERSION_LABEL, COMPOSE_VERSION);
	msg_kv_set(labels, n, WORKING_DIR_LABEL, service_label(a, WORKING_DIR_LABEL));
	msg_kv_set(labels, n, CONFIG_FILES_LABEL, service_label(a, CONFIG_FILES_LABEL));
	/* Compose overlooks a container without this one. */
	msg_kv_set(labels, n, "com.docker.compose.config-hash",
		   service_label(a, CONFIG_HASH_LABEL));
}

bool expose_item_parse(const char *item, char ***ports)
{
	const char *slash = strchr(item, '/'), *protocol = slash != NULL ? slash + 1 : "tcp";
	sw_autofree char *range = sw_strndup(item, strcspn(item, "/"));
	char *dash = strchr(range, '-');
	uint64_t first, last;

	if (dash != NULL)
		*dash = 0;
	if (!sw_parse_u64(range, UINT16_MAX, &first) ||
	    !sw_parse_u64(dash != NULL ? dash + 1 : range, UINT16_MAX, &last) || first == 0 ||
	    last < first ||
	    (!sw_streq(protocol, "tcp") && !sw_streq(protocol, "udp") &&
	     !sw_streq(protocol, "sctp")))
		return false;
	for (size_t n = sw_strv_len(*ports); first <= last && n < EXPOSED_PORTS_MAX; n++) {
		sw_autofree char *port = sw_asprintf("%u/%s", (unsigned)first++, protocol);

		*ports = sw_strv_add(*ports, port);
	}
	return true;
}

char **compose_container_exposed_ports(const Pb__TaskAssignment *a)
{
	sw_autostrv char **items = sw_strv_split(service_label(a, EXPOSE_LABEL), ',');
	char **ports = NULL;

	for (size_t i = 0; i < sw_strv_len(items); i++)
		(void)expose_item_parse(items[i], &ports);
	return ports;
}

const char *container_shown_image(const Pb__Container *c)
{
	const Pb__TaskAssignment *a = c->assignment;
	const char *written = msg_kv_get(a->service_labels, a->n_service_labels, IMAGE_LABEL);

	if (!is_compose_container(a) || written == NULL || image_is_pinned(written))
		return container_image_name(c);
	/* During an update, the service's label may be about a later image than this one. */
	bool is_same_tag =
		image_equal_ignoring_digest(written, c->revision->task->container->image);

	return is_same_tag ? written : container_image_name(c);
}
