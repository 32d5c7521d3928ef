/* Finds the nodes on which Docker runs, and lists what it has there. */
#include "cli/adopt/internal.h"

enum { DISCOVERY_TIMEOUT_MS = 10000 };

static int list_objects(struct cli *cli, struct host *h, struct sw_error *err)
{
	static const char *const paths[] = {"/info", "/containers/json?all=1", "/volumes",
					    "/networks"};
	sw_autojson json_t *swarm = NULL;
	struct batch b = {0};
	int rc;

	for (size_t i = 0; i < SW_COUNT(paths); i++)
		batch_add(&b, "GET", NULL, "%s", paths[i]);
	if ((rc = batch_run(cli, h->node->id, &b, &h->lists, err)) != 0)
		return rc;
	h->info = json_array_get(h->lists, 0);
	h->containers = json_array_get(h->lists, 1);
	h->volumes = docker_at(json_array_get(h->lists, 2), "Volumes");
	h->networks = json_array_get(h->lists, 3);
	if (!json_is_true(docker_at(h->info, "Swarm.ControlAvailable")))
		return 0;
	batch_add(&b, "GET", NULL, "/services?status=true");
	batch_add(&b, "GET", NULL, "/nodes");
	if ((rc = batch_run(cli, h->node->id, &b, &swarm, err)) != 0)
		return rc;
	json_array_append(h->lists, swarm);
	h->services = json_array_get(swarm, 0);
	h->nodes = json_array_get(swarm, 1);
	return 0;
}

int survey_take(struct cli *cli, struct survey *s, struct sw_error *err)
{
	Pb__AdoptRequest request =
		PB__ADOPT_REQUEST__INIT; /* no calls: only whether Docker is there */
	sw_automsg Pb__AdoptReply *reply = NULL;
	int rc;

	s->cli = cli;
	request.timeout_ms = DISCOVERY_TIMEOUT_MS;
	rc = cli_call_rpc(cli, METHOD_Adopt, &request.base, &reply, err);
	rc = rc ?: cli_fetch_all(cli, PB__KIND__KIND_NODE, &s->nodes, err) ?: cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &s->services, err);
	if (rc != 0)
		return rc;
	s->hosts = sw_new_n(struct host, reply->n_nodes + 1);
	for (size_t i = 0; i < reply->n_nodes; i++) {
		const Pb__NodeAdoptReply *r = reply->nodes[i];
		struct host h = {cli_find_by_id(&s->nodes, r->node_id)};
		struct sw_error reason;

		if (*r->error != 0)
			cli_warn("node %s %s", r->node, r->error);
		if (!r->found || h.node == NULL || h.node->description == NULL)
			continue;
		h.name = h.node->description->hostname;
		if (list_objects(cli, &h, &reason) == 0) {
			s->hosts[s->n_hosts++] = h;
			continue;
		}
		cli_warn("%s", reason.msg);
		json_decref(h.lists);
	}
	return 0;
}

void survey_fini(struct survey *s)
{
	for (size_t i = 0; i < s->n_hosts; i++)
		json_decref(s->hosts[i].lists);
	free(s->hosts);
	object_list_fini(&s->nodes);
	object_list_fini(&s->services);
}

/* A task's container also has the labels of its image, which Compose may have built. */
const char *container_project(const json_t *c)
{
	if (*docker_label(c, "Labels", SERVICE_LABEL) != 0)
		return docker_label(c, "Labels", STACK_LABEL);
	if (!sw_streq(docker_label(c, "Labels", COMPOSE_LABEL "oneoff"), "False"))
		return "";
	return docker_label(c, "Labels", COMPOSE_LABEL "project");
}

bool container_is_active(const json_t *c)
{
	const char *state = docker_text(c, "State");

	return sw_streq(state, "running") || sw_streq(state, "restarting") ||
	       sw_streq(state, "paused");
}

const struct host *survey_find_swarm_node(const struct survey *s, const char *docker_id)
{
	for (size_t i = 0; *docker_id != 0 && i < s->n_hosts; i++)
		if (sw_streq(docker_text(s->hosts[i].info, "Swarm.NodeID"), docker_id))
			return &s->hosts[i];
	return NULL;
}

static void add_name(char ***names, const char *name)
{
	if (*name != 0 && !sw_strv_has(*names, name))
		*names = sw_strv_add(*names, name);
}

char **survey_list_projects(const struct survey *s)
{
	char **names = NULL;

	for (const struct host *h = s->hosts; h < s->hosts + s->n_hosts; h++) {
		for (size_t i = 0; i < json_array_size(h->containers); i++)
			add_name(&names, container_project(json_array_get(h->containers, i)));
		for (size_t i = 0; i < json_array_size(h->services); i++)
			add_name(&names, docker_label(json_array_get(h->services, i), "Spec.Labels",
						      STACK_LABEL));
	}
	return names;
}

bool service_is_of_stack(const Pb__Service *s, const char *stack)
{
	return sw_streq(msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL) ?: "", stack);
}

bool stack_has_services(const struct object_list *services, const char *stack)
{
	for (size_t i = 0; i < services->n_items; i++)
		if (service_is_of_stack((const Pb__Service *)services->items[i], stack))
			return true;
	return false;
}
