#include "cli/cmd/compose_rerun.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_state.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/service_state.h"

static bool has_finished(const struct compose_view *v, const Pb__ServiceSpec *spec)
{
	size_t n_containers = 0;

	for (size_t i = 0; i < v->n_containers; i++) {
		const struct compose_container *c = &v->containers[i];

		if (!sw_streq(c->service->spec->name, spec->name))
			continue;
		if (!task_has_ended(c->task) || !spec_follows_compose(c->service->spec) ||
		    service_last_run_has_state(c->service, PB__JOB_STATE__JOB_ACTIVE))
			return false;
		n_containers++;
	}
	return n_containers > 0 && spec->schedule == NULL;
}

/*
 * A deploy leaves a finished service alone, but starts a stopped one. Unlike a forced update, a stop
 * keeps the container's files, and a nightly run pushes no release out of the stack's history.
 */
static int mark_as_stopped(struct cli *cli, Pb__ServiceSpec *spec, struct sw_error *err)
{
	Pb__ServiceActionRequest request = PB__SERVICE_ACTION_REQUEST__INIT;
	sw_automsg Pb__ServiceActionReply *reply = NULL;

	if (cli_fetch_cluster_format(cli, err) != 0)
		return err->code;
	if (cli->cluster_format < FORMAT_VERSION(0, 4)) { /* which can't stop a job */
		spec->task->force_update = 1;
		return 0;
	}
	request.ref = spec->name;
	request.action = PB__TASK_ACTION__TASK_ACTION_STOP;
	request.grace_ms = -1;
	return cli_call_rpc(cli, METHOD_ServiceAction, &request.base, &reply, err);
}

int compose_rerun_finished(struct cli *cli, struct compose_view *v, Pb__StackSpec *stack,
			   struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < stack->n_services; i++)
		if (has_finished(v, stack->services[i]))
			rc = mark_as_stopped(cli, stack->services[i], err);
	return rc;
}

int compose_remove_exited_one_offs(struct cli *cli, struct compose_view *v, struct sw_error *err)
{
	int rc = compose_view_refresh(cli, NULL, VIEW_ONE_OFFS, v, err);
	sw_autofree const Pb__Service **exited = sw_new_n(const Pb__Service *, v->n_containers + 1);
	size_t n = 0;

	for (size_t i = 0; i < v->n_containers; i++)
		if (v->containers[i].service->one_off && task_has_ended(v->containers[i].task))
			exited[n++] = v->containers[i].service;
	return rc ?: compose_remove_services(cli, v, exited, n, err);
}
