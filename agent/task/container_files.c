/* Generates a container's /etc/hosts, /etc/resolv.conf, labels and environment variables. */
#include "agent/task/task.h"

#include "agent/task/log_keeper.h"
#include "base/buf.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "overlay/dns/resolv_conf.h"
#include "proto/container.h"
#include "proto/container/device_request.h"
#include "proto/msg.h"

#include <ctype.h>
#include <sys/utsname.h>

enum { MAX_TEXT_BYTES = 64 * 1024, NODE_HOSTS_MAX_BYTES = 4 << 20 };

/*
 * Resolves "host-gateway", Docker's name for the node itself, to an address that containers can
 * reach.
 */
static const char *resolve_host_gateway(const struct task *t, const char *address)
{
	return sw_streq(address, "host-gateway") ? *t->env->address : address;
}

static bool uses_host_network(const struct task *t)
{
	return sw_streq(t->revision->task->network_mode, "host");
}

char *task_hostname(const struct task *t, const char *requested)
{
	struct utsname host;

	if (*requested != 0)
		return sw_strdup(requested);
	if ((uses_host_network(t) || sw_streq(t->revision->task->container->uts_mode, "host")) &&
	    uname(&host) == 0)
		return sw_strdup(host.nodename);
	if (t->hostname_is_id || t->status.named_after_id != 0)
		return sw_asprintf("%.12s", container_id(t->status.named_after_id ?: t->id).text);
	return sw_asprintf("%.12s", sw_id_format(t->id).text);
}

static bool add_node_hosts_file(struct sw_buf *b)
{
	sw_autofree char *text = NULL;
	struct sw_error err;
	size_t len;

	if (sw_read_file("/etc/hosts", NODE_HOSTS_MAX_BYTES, &text, &len, &err) < 0) {
		sw_warn("can't give the host's hosts file to a container", SW_ERR(&err));
		return false;
	}
	sw_buf_add_str(b, text);
	if (len > 0 && text[len - 1] != '\n')
		sw_buf_add_char(b, '\n');
	return true;
}

char *task_hosts_file(const struct task *t, const char *hostname)
{
	const Pb__Task *task = t->assignment->task;
	const Pb__ContainerSpec *spec = t->revision->task->container;
	struct sw_buf b = SW_BUF_INIT(NODE_HOSTS_MAX_BYTES + MAX_TEXT_BYTES);
	bool is_from_node = uses_host_network(t) && add_node_hosts_file(&b);
	/* A task without a network uses 127.0.1.1. */
	uint32_t ip = task_bridge_address(t)
			      ?: task->n_networks > 0 ? task->networks[0]->address
						      : 0x7f000101;

	if (!is_from_node)
		sw_buf_add_str(
			&b,
			"127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"
			"fe00::0\tip6-localnet\nff00::0\tip6-mcastprefix\nff02::1\tip6-allnodes\n"
			"ff02::2\tip6-allrouters\n");
	if (!is_from_node || spec->hostname[0] != 0) {
		sw_buf_addf(&b, "%u.%u.%u.%u\t", ip >> 24, ip >> 16 & 255, ip >> 8 & 255, ip & 255);
		if (spec->domainname[0] != 0)
			sw_buf_addf(&b, "%s.%s ", hostname, spec->domainname);
		if (strchr(hostname, '.') != NULL)
			sw_buf_addf(&b, "%s ", hostname);
		sw_buf_addf(&b, "%.*s\n", (int)strcspn(hostname, "."), hostname);
	}
	for (size_t i = 0; i < spec->n_extra_hosts; i++) {
		const char *colon = strchr(spec->extra_hosts[i], ':');

		if (colon != NULL)
			sw_buf_addf(&b, "%s\t%.*s\n", resolve_host_gateway(t, colon + 1),
				    (int)(colon - spec->extra_hosts[i]), spec->extra_hosts[i]);
	}
	return sw_buf_take(&b);
}

/* Adds a line such as "search a b" to a resolv.conf, unless there are no values. */
static void add_directive(struct sw_buf *b, const char *keyword, char *const *values, size_t n)
{
	if (n == 0)
		return;
	sw_buf_add_str(b, keyword);
	for (size_t i = 0; i < n; i++)
		sw_buf_addf(b, " %s", values[i]);
	sw_buf_add_char(b, '\n');
}

/*
 * Returns the node's resolv.conf, followed by the task's search domains and options. The task's
 * settings come last, so they override the node's.
 */
static char *extend_node_resolv_conf(const Pb__ContainerSpec *spec)
{
	struct sw_buf b = SW_BUF_INIT(2 * MAX_TEXT_BYTES);
	sw_autofree char *node_conf = NULL;

	(void)!sw_read_file("/etc/resolv.conf", MAX_TEXT_BYTES, &node_conf, NULL, NULL);
	if (spec->n_dns_search == 0 && spec->n_dns_options == 0)
		return take_ptr(&node_conf);
	sw_buf_addf(&b, "%s\n", node_conf != NULL ? node_conf : "");
	add_directive(&b, "search", spec->dns_search, spec->n_dns_search);
	add_directive(&b, "options", spec->dns_options, spec->n_dns_options);
	return sw_buf_take(&b);
}

/* Leaves out a default that the spec replaces, because musl takes an option's first value. */
static void add_default_option(struct sw_buf *b, const Pb__ContainerSpec *spec, const char *option)
{
	for (size_t i = 0; i < spec->n_dns_options; i++)
		if (strncmp(spec->dns_options[i], option, strcspn(option, ":") + 1) == 0)
			return;
	sw_buf_addf(b, " %s", option);
}

static void add_node_search_domains(struct sw_buf *b, const struct task *t)
{
	sw_auto(resolv_conf) struct resolv_conf conf = resolv_conf_read(t->env->resolv_conf_path);

	sw_buf_add_str(b, conf.search);
}

/* A task with a sandbox (its own network namespace) uses the agent's name server, 127.0.0.11. */
char *task_resolv_conf(const struct task *t)
{
	const Pb__ContainerSpec *spec = t->revision->task->container;
	struct sw_buf b = SW_BUF_INIT(MAX_TEXT_BYTES);

	if (!task_needs_sandbox(t) && spec->n_dns == 0)
		return extend_node_resolv_conf(spec);
	if (task_needs_sandbox(t))
		sw_buf_add_str(&b, "nameserver 127.0.0.11\n");
	for (size_t i = 0; !task_needs_sandbox(t) && i < spec->n_dns; i++)
		sw_buf_addf(&b, "nameserver %s\n", spec->dns[i]);
	if (spec->n_dns_search == 0)
		add_node_search_domains(&b, t);
	else if (spec->n_dns_search > 1 || !sw_streq(spec->dns_search[0], ".")) /* "." means none */
		add_directive(&b, "search", spec->dns_search, spec->n_dns_search);
	sw_buf_add_str(&b, "options");
	add_default_option(&b, spec, "ndots:0");
	/*
	 * The name server at 127.0.0.11 does not answer while the agent restarts. By default, glibc
	 * would give up within seconds, so we raise the number of attempts.
	 */
	if (task_needs_sandbox(t))
		add_default_option(&b, spec, "attempts:5");
	for (size_t i = 0; i < spec->n_dns_options; i++)
		sw_buf_addf(&b, " %s", spec->dns_options[i]);
	sw_buf_add_char(&b, '\n');
	return sw_buf_take(&b);
}

/* Returns the values that replace template placeholders such as {{.Task.Slot}}. */
struct placeholder_values task_placeholder_values(const struct task *t)
{
	const Pb__Task *task = t->assignment->task;

	return (struct placeholder_values){
		.service_id = task->service_id,
		.task_id = task->id,
		.node_id = task->node_id,
		.service_name = t->assignment->service_name,
		.node_hostname = t->assignment->node_hostname,
		.os = "linux",
		.arch = t->env->arch,
		.service_labels = t->assignment->service_labels,
		.n_service_labels = t->assignment->n_service_labels,
		.slot = task->slot,
	};
}

char **task_labels(const struct task *t)
{
	sw_automsg Pb__ContainerSpec *spec = msg_new(&pb__container_spec__descriptor);
	char **labels = NULL;

	container_add_task_labels(t->assignment, &spec->labels, &spec->n_labels);
	if (!task_is_standalone(t)) {
		struct log_owner owner = log_owner_of(t->assignment);
		sw_autofree char *slot = sw_asprintf("%u", owner.slot);

		msg_kv_set(&spec->labels, &spec->n_labels, STACK_LABEL, owner.stack);
		msg_kv_set(&spec->labels, &spec->n_labels, LOG_SLOT_LABEL, slot);
	}
	for (size_t i = 0; i < spec->n_labels; i++) {
		sw_autofree char *label =
			sw_asprintf("%s=%s", spec->labels[i]->key, spec->labels[i]->value);

		labels = sw_strv_add(labels, label);
	}
	return labels;
}

/* A variable's name leaves out the vendor. */
static const char *class_at(const Pb__Task *task, size_t i)
{
	return device_class_of(task->generic_resources[i]->kind);
}

/* Each generic resource has a `kind`, such as "gpu". A task may have several of the same kind. */
static bool is_first_resource_of_its_kind(const Pb__Task *task, size_t i)
{
	for (size_t k = 0; k < i; k++)
		if (sw_streq(class_at(task, k), class_at(task, i)))
			return false;
	return true;
}

/*
 * Returns one environment variable per kind of resource, such as DOCKER_RESOURCE_GPU=UUID1,UUID2.
 */
char **task_resource_env_vars(const struct task *t)
{
	const Pb__Task *task = t->assignment->task;
	char **variables = NULL;

	for (size_t i = 0; i < task->n_generic_resources; i++) {
		struct sw_buf b = SW_BUF_INIT(MAX_TEXT_BYTES);
		const char *sep = "";

		if (!is_first_resource_of_its_kind(task, i))
			continue;
		sw_buf_add_str(&b, "DOCKER_RESOURCE_");
		for (const char *p = class_at(task, i); *p != 0; p++)
			sw_buf_add_char(&b, (char)toupper((unsigned char)*p));
		sw_buf_add_char(&b, '=');
		for (size_t k = i; k < task->n_generic_resources; k++) {
			const Pb__GenericResource *resource = task->generic_resources[k];

			if (!sw_streq(class_at(task, k), class_at(task, i)))
				continue;
			if (resource->value[0] != 0)
				sw_buf_addf(&b, "%s%s", sep, resource->value);
			else
				sw_buf_addf(&b, "%s%llu", sep,
					    (unsigned long long)resource->amount);
			sep = ",";
		}
		variables = sw_strv_add(variables, sw_buf_str(&b));
		sw_buf_fini(&b);
	}
	return variables;
}
