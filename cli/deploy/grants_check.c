#include "cli/deploy/grants_check.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/request.h"
#include "proto/compose_rules.h"
#include "proto/grant.h"
#include "proto/msg.h"

#include <stdio.h>

/*
 * Returns what decides on which node the service needs its grants, without the references to other
 * objects. It has a stack's rules, under which the managers warn of each service instead of refusing
 * the first.
 */
static Pb__ServiceSpec *reduce_service(const Pb__ServiceSpec *s)
{
	Pb__ServiceSpec reduced = *s, *copy;
	Pb__TaskSpec task = *s->task;
	Pb__ContainerSpec container = *task.container;

	reduced.task = &task;
	task.container = &container;
	reduced.n_depends_on = reduced.n_ports = reduced.n_http = 0;
	task.n_networks = task.n_anchors = container.n_secrets = container.n_configs = 0;
	copy = msg_clone_of(Pb__ServiceSpec, &reduced);
	msg_kv_set(&copy->labels, &copy->n_labels, RULES_LABEL, RULES_MIXED);
	return copy;
}

int grants_check(const struct deploy *d, struct sw_error *err)
{
	const struct compose_result *project = d->project;
	Pb__DeployIntent intent = PB__DEPLOY_INTENT__INIT;
	sw_automsg Pb__StackSpec *spec = msg_new(&pb__stack_spec__descriptor);
	Pb__StackApplyRequest request = PB__STACK_APPLY_REQUEST__INIT;
	sw_automsg Pb__StackApplyReply *reply = NULL;
	sw_autostrv char **lines = NULL;
	struct sw_error ignored;

	msg_set_str(&spec->name, project->spec->name);
	for (size_t i = 0; i < project->spec->n_services; i++) {
		const Pb__ServiceSpec *s = project->spec->services[i];

		if (find_ungranted_privilege(s->task->container, NULL, 0) != NULL)
			msg_add(&spec->services, &spec->n_services, reduce_service(s));
	}
	request.spec = spec;
	request.project = d->files != NULL ? project_get_record(d->files) : NULL;
	intent.chose_rules = true;
	request.intent = &intent;
	request.dry_run = true;
	if (spec->n_services == 0 ||
	    client_call(d->client, METHOD_StackApply, &request.base, &reply, &ignored) != 0)
		return 0;
	for (size_t i = 0; i < reply->n_missing_grants; i++) {
		const char *text = reply->missing_grants[i],
			   *position = compose_position_for_error(project, text);
		sw_autofree char *line =
			sw_asprintf("%s%s%s", position ?: "", position ? ": " : "", text);

		lines = sw_strv_add(lines, line);
	}
	if (lines == NULL)
		return 0;
	if (lines[1] == NULL)
		return sw_fail(err, SW_EPRECOND, "%s", lines[0]);
	for (char **line = lines; *line != NULL; line++)
		fprintf(d->out->err, "%s\n", *line);
	return sw_fail(err, SW_EPRECOND, "%zu services need privileges: nothing was changed",
		       sw_strv_len(lines));
}
