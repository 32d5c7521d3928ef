/* Finds the reasons why a project can't return to Docker, before anything is stopped. */
#include "cli/adopt/internal.h"

#include "proto/data/volume_group.h"
#include "proto/network/ports.h"

/* What this cluster has of the projects now. */
struct present {
	struct object_list services; /* the survey's */
	struct object_list copies;
	Pb__UsageReply *volumes;
};

static void present_fini(struct present *p)
{
	object_list_fini(&p->copies);
	msg_free((ProtobufCMessage *)p->volumes);
}

/* ---- whether Docker would get the newest data ---- */

static bool node_has_volume(const Pb__NodeUsage *n, const char *name)
{
	for (size_t i = 0; i < n->n_volumes; i++)
		if (sw_streq(n->volumes[i]->name, name))
			return true;
	return false;
}

static const Pb__NodeUsage *find_node(const struct present *p, uint64_t id)
{
	for (size_t i = 0; i < p->volumes->n_nodes; i++)
		if (p->volumes->nodes[i]->node_id == id)
			return p->volumes->nodes[i];
	return NULL;
}

static int check_is_at_home(const struct present *p, const char *name, uint64_t home_id,
			    struct sw_error *err)
{
	for (size_t i = 0; i < p->copies.n_items; i++) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)p->copies.items[i];
		const Pb__NodeUsage *other = find_node(p, c->node_id),
				    *home = find_node(p, home_id);

		if (sw_streq(c->name, name) && c->node_id != home_id && other != NULL &&
		    home != NULL)
			return sw_fail(err, SW_EPRECOND,
				       "%s has data of %s, but Docker needs it on %s: bring it "
				       "there with \"swarmctl volume move %s %s\"",
				       other->node, name, home->node, name, home->node);
	}
	return 0;
}

/*
 * After "down" and "up", a service has new anonymous volumes. Docker gets the one that it gave,
 * unless that has been deleted.
 */
static void check_anonymous_volume(struct plan *plan, const struct present *p, Pb__AdoptedVolume *v)
{
	sw_autofree char *current = volume_current_name(v, &p->services),
			 *first_name = volume_first_name(v);
	const Pb__NodeUsage *home = find_node(p, v->node_id);

	if (current == NULL || home == NULL || sw_streq(current, v->name))
		return;
	if (node_has_volume(home, v->name) || node_has_volume(home, first_name)) {
		plan_object(plan, "%s now has other data at %s than Docker would get, in volume %s",
			    v->service, v->target, current);
		return;
	}
	plan_object(plan,
		    "the volume that %s had at %s is gone, and Docker would get the one that "
		    "replaced it",
		    v->service, v->target);
	msg_set_str(&v->name, current);
}

static int check_volume(const struct present *p, const Pb__AdoptedVolume *v, struct sw_error *err)
{
	const Pb__NodeUsage *home = find_node(p, v->node_id);
	sw_autofree char *first_name = volume_first_name(v);

	if (check_is_at_home(p, v->name, v->node_id, err) != 0)
		return err->code;
	if (home == NULL || (!node_has_volume(home, v->name) && !node_has_volume(home, first_name)))
		return sw_fail(err, SW_EPRECOND,
			       "the data of Docker's volume %s is no longer on its node: restore "
			       "it there, or end the move with --done",
			       v->docker_name);
	return 0;
}

static void check_source(struct plan *plan, const Pb__ServiceSpec *now, const char *target,
			 const char *source)
{
	const Pb__Mount *m = spec_find_mount(now, target);

	if (m != NULL && !sw_streq(m->source, source))
		plan_object(plan, "%s now has other data at %s than Docker would get", now->name,
			    target);
}

/* Docker starts what it had, which may not read what the service has written since, or elsewhere. */
static void check_is_unchanged(struct plan *plan, const Pb__AdoptRecord *r,
			       const Pb__ServiceSpec *then, const Pb__ServiceSpec *now)
{
	bool has_data = false;

	for (size_t i = 0; i < r->n_volumes; i++)
		if (sw_streq(r->volumes[i]->service, then->name)) {
			has_data = true;
			check_source(plan, now, r->volumes[i]->target, "");
		}
	for (size_t i = 0; i < then->task->container->n_mounts; i++) {
		const Pb__Mount *m = then->task->container->mounts[i];

		if (m->read_only || *m->source == 0 || mount_is_docker_socket(m))
			continue;
		has_data = true;
		check_source(plan, now, m->target, m->source);
	}
	if (has_data && !sw_streq(strchr(then->task->container->image, '@') ?: "",
				  strchr(now->task->container->image, '@') ?: ""))
		plan_object(plan,
			    "%s has data, and now another image: Docker's old one may not read "
			    "what this one wrote",
			    then->name);
}

/* The standby's half is dropped only when the files have left the disk. */
static bool uses_sync_disk(const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_spares; i++)
		if (!g->spares[i]->is_dropped)
			return true;
	return g->sync != NULL;
}

/* Docker gets a volume by a rename, which would give it only the mount point of a replicated disk. */
static int check_is_plain(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	sw_auto(object_list) struct object_list groups = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_GROUP, &groups, err);

	for (size_t i = 0; rc == 0 && i < groups.n_items; i++) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)groups.items[i];

		for (size_t k = 0; k < r->n_volumes; k++)
			if (uses_sync_disk(g) && group_find_member(g, r->volumes[k]->name) != NULL)
				return sw_fail(
					err, SW_EPRECOND,
					"volume %s has a synchronous standby: remove x-standby, "
					"deploy, and wait until its tasks run again",
					r->volumes[k]->name);
	}
	return rc;
}

/* ---- whether Docker can start the project ---- */

static void check_container(struct plan *plan, const struct host *h, const Pb__AdoptedContainer *c)
{
	const json_t *found = docker_find(h->containers, "Id", c->id), *unused;
	const char *name;

	if (found == NULL)
		plan_object(plan,
			    "Docker no longer has container %s, so it would stay down until you "
			    "run the commands that --force prints at the end",
			    c->name);
	json_object_foreach (docker_at(found, "NetworkSettings.Networks"), name, unused)
		if (docker_find(h->networks, "Name", name) == NULL)
			plan_object(plan,
				    "Docker no longer has network %s, so it would stay down until "
				    "you run \"docker compose up -d --force-recreate\"",
				    name);
}

static void check_docker_has_it(struct plan *plan, const Pb__AdoptRecord *r, const struct host *h)
{
	for (size_t i = 0; i < r->n_containers; i++)
		if (r->containers[i]->was_running)
			check_container(plan, h, r->containers[i]);
	for (size_t i = 0; i < r->n_services; i++)
		if (docker_find(h->services, "ID", r->services[i]->id) == NULL)
			plan_object(plan,
				    "Docker no longer has service %s, so it would stay down until "
				    "you run \"docker stack deploy\"",
				    r->services[i]->name);
}

static bool container_holds_port(const json_t *container, const Pb__PortConfig *port)
{
	const json_t *held = docker_at(container, "Ports");

	for (size_t i = 0; i < json_array_size(held); i++) {
		const json_t *entry = json_array_get(held, i);
		Pb__PortConfig other = PB__PORT_CONFIG__INIT;

		other.protocol = port->protocol;
		other.published = (uint32_t)json_integer_value(docker_at(entry, "PublicPort"));
		other.host_ip = (char *)docker_text(entry, "IP");
		if (sw_streq(docker_text(entry, "Type"), port_protocol_name(port->protocol)) &&
		    port_first_conflict(port, &other) != 0)
			return true;
	}
	return false;
}

/* Docker publishes the port as it did before the move, whatever has become of it since. */
static void check_port(struct plan *plan, const struct present *p, const struct host *h,
		       const Pb__PortConfig *port)
{
	bool is_as_open =
		host_ip_is_loopback(port->host_ip) || !stack_has_services(&p->services, plan->name);

	for (size_t i = 0; i < json_array_size(h->containers); i++) {
		const json_t *c = json_array_get(h->containers, i);

		if (!sw_streq(container_project(c), plan->name) && container_holds_port(c, port))
			plan_object(plan, "Docker's container %.12s has taken port %u: stop it",
				    docker_text(c, "Id"), port->published);
	}
	for (size_t i = 0; i < p->services.n_items; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)p->services.items[i])->spec;
		bool stays = !sw_strv_has(plan->together,
					  msg_kv_get(s->labels, s->n_labels, STACK_LABEL) ?: "");

		for (size_t k = 0; k < s->n_ports; k++) {
			const Pb__PortConfig *now = s->ports[k];

			if (port_first_conflict(port, now) == 0)
				continue;
			if (stays && now->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS)
				plan_object(plan, "service %s has taken port %u: remove it",
					    s->name, port->published);
			is_as_open |= host_ip_is_wildcard(now->host_ip) ||
				      sw_streq(now->host_ip, port->host_ip);
		}
	}
	if (!is_as_open)
		plan_object(plan, "Docker would open port %u again, which has been closed here",
			    port->published);
}

/* ---- all checks ---- */

static void check_service(struct plan *plan, const struct present *p, const Pb__AdoptRecord *r,
			  const Pb__ServiceSpec *then)
{
	for (size_t i = 0; i < p->services.n_items; i++) {
		const Pb__ServiceSpec *now = ((const Pb__Service *)p->services.items[i])->spec;

		if (sw_streq(now->name, then->name))
			check_is_unchanged(plan, r, then, now);
	}
	for (size_t i = 0; i < then->n_ports; i++)
		if (then->ports[i]->published != 0)
			check_port(plan, p, plan->host, then->ports[i]);
}

static int check_data(struct plan *plan, const struct present *p, const Pb__AdoptRecord *r,
		      struct sw_error *err)
{
	sw_autofree char *neighbor = neighbors_here(r, &p->services, plan->together, "volume");
	struct sw_error reason;

	if (neighbor != NULL)
		return sw_fail(err, SW_EPRECOND, "%s", neighbor);
	for (size_t i = 0; i < r->n_volumes; i++) {
		check_anonymous_volume(plan, p, r->volumes[i]);
		if (check_volume(p, r->volumes[i], err) != 0)
			return err->code;
	}
	for (size_t i = 0; i < r->n_sources; i++)
		if (check_is_at_home(p, r->sources[i]->host_path, r->node_id, &reason) != 0)
			plan_object(plan, "%s", reason.msg);
	return 0;
}

static int check_can_return(struct plan *plan, const struct present *p, const Pb__AdoptRecord *r,
			    struct sw_error *err)
{
	sw_autofree char *neighbor = NULL;
	size_t n_answering = 0;

	for (const struct host *h = plan->survey->hosts;
	     h < plan->survey->hosts + plan->survey->n_hosts; h++) {
		n_answering += record_has_host(r, h->node->id);
		if (h->node->id == r->node_id)
			plan->host = h;
	}
	/* A node that does not answer may still run a task, which would be a second writer. */
	if (n_answering < r->n_hosts || plan->host == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "one of its nodes, or Docker there, does not answer");
	if (p->volumes->has_groups && check_is_plain(plan->survey->cli, r, err) != 0)
		return err->code;
	/* It has never left Docker, or it has passed these checks and is on its way. */
	if (r->phase == PB__ADOPT_PHASE__ADOPT_PREPARING ||
	    r->phase == PB__ADOPT_PHASE__ADOPT_RETURNING)
		return 0;
	if ((neighbor = neighbors_here(r, &p->services, plan->together, "network")) != NULL)
		plan_object(plan, "%s", neighbor);
	check_docker_has_it(plan, r, plan->host);
	if (r->phase == PB__ADOPT_PHASE__ADOPT_MOVED && check_data(plan, p, r, err) != 0)
		return err->code;
	for (size_t i = 0; i < r->spec->n_services; i++)
		check_service(plan, p, r, r->spec->services[i]);
	if (plan->objection != NULL)
		return sw_fail(err, SW_EPRECOND, "%s. --force returns it anyway", plan->objection);
	return 0;
}

static int check_is_in_docker(const struct survey *s, const char *name, struct sw_error *err)
{
	sw_autostrv char **projects = survey_list_projects(s);

	if (!sw_strv_has(projects, name) || stack_has_services(&s->services, name))
		return sw_fail(err, SW_ENOTFOUND,
			       "there is no move of %s to undo: \"swarmctl adopt\" lists them",
			       name);
	printf("%s is in Docker\n", name);
	return 0;
}

static int plan_project(struct plan *plan, const struct present *p, Pb__AdoptRecord *r,
			struct sw_error *err)
{
	int rc;

	if (r == NULL)
		return check_is_in_docker(plan->survey, plan->name, err);
	if (r->phase == PB__ADOPT_PHASE__ADOPT_FORGETTING)
		return sw_fail(err, SW_EPRECOND,
			       "Docker has begun to forget %s, so there is no way back",
			       plan->name);
	record_name_anonymous_volumes(r, &p->services);
	record_set_together(r, plan->together);
	rc = check_can_return(plan, p, r, err);
	plan_print_notes(plan);
	/* An unfinished move still has the answers that the ports gave before it. */
	if (rc == 0 && adopt_record_has_arrived(r))
		rc = answers_note(plan->survey->cli, r, err);
	return rc != 0 ? sw_wrap(err, "%s can't return, and nothing was changed", plan->name) : 0;
}

int plan_back(struct cli *cli, char *const *names, const struct records *records,
	      struct sw_error *err)
{
	const Pb__VolumesRequest list = PB__VOLUMES_REQUEST__INIT;
	sw_auto(present) struct present p = {0};
	sw_auto(survey) struct survey s = {0};
	int rc = survey_take(cli, &s, err);

	p.services = s.services;
	if (rc == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &p.copies, err);
	if (rc == 0)
		rc = cli_call_rpc(cli, METHOD_Volumes, &list.base, &p.volumes, err);
	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		sw_auto(plan) struct plan plan = {&s, names[i], names};

		rc = plan_project(&plan, &p, records->items[i], err);
	}
	return rc;
}
