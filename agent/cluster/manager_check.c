#include "agent/cluster/manager_check.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/dispatch.pb-c.h"
#include "proto/methods.h"
#include "proto/rpc/rpc.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

enum { CALL_TIMEOUT_MS = 4000, BUSY_CHECKS_MAX = 60 /* five minutes or more */ };

struct manager_check {
	uv_loop_t *loop;
	struct managerd *managerd;
	const char *run_dir;
	struct sw_check *check;
	struct rpc_channel *channel;     /* during a call */
	struct managerd_process process; /* at the last check */
	uint64_t n_sleeps;               /* of its main thread, when it last failed to answer */
	struct manager_symptoms symptoms;
	enum manager_ailment ailment;
	char incident[SW_TROUBLE_DETAIL_SIZE]; /* to be reported once the manager works again */
};

enum manager_ailment manager_check_diagnose(const struct manager_symptoms *s)
{
	if (s->n_exits >= 2 || s->state == 0)
		return AILMENT_EXITS;
	if (s->state == 'T')
		return AILMENT_STOPPED;
	if ((s->has_run || s->state == 'R') && s->n_busy_checks < BUSY_CHECKS_MAX)
		return AILMENT_NONE;
	return s->state == 'D' ? AILMENT_AWAITS_DISK : AILMENT_HANGS;
}

static const char *value_after(const char *text, const char *label)
{
	const char *found = text != NULL ? strstr(text, label) : NULL;

	return found != NULL ? found + strlen(label) : "";
}

static void examine_process(struct manager_check *k)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/status", (int)k->process.pid);
	sw_autofree char *status = NULL;
	uint64_t n_sleeps;

	(void)!sw_read_file(path, 1 << 16, &status, NULL, NULL);
	n_sleeps = strtoull(value_after(status, "\nvoluntary_ctxt_switches:\t"), NULL, 10);
	k->symptoms.state = *value_after(status, "\nState:\t");
	k->symptoms.has_run = n_sleeps != k->n_sleeps;
	k->n_sleeps = n_sleeps;
}

static const char *cause_of(const struct manager_check *k)
{
	static const char *const causes[] = {
		[AILMENT_NONE] = "",
		[AILMENT_AWAITS_DISK] = "its process waits for a disk that hangs",
		[AILMENT_STOPPED] = "its process was stopped by a signal",
		[AILMENT_HANGS] = "its process stopped answering",
	};

	return k->ailment == AILMENT_EXITS ? k->process.failure : causes[k->ailment];
}

static void finish_check(struct manager_check *k)
{
	sw_autofree char *path = sw_asprintf("%s/manager.fault", k->run_dir);
	const char *cause = cause_of(k);

	if (*cause != 0)
		(void)!sw_write_file_nosync(path, cause, strlen(cause), 0644, NULL);
	else if (sw_path_exists(path))
		unlink(path);
	sw_check_finish(k->check, cause);
}

static void note_answer(struct manager_check *k, bool is_same_process)
{
	k->ailment = AILMENT_NONE;
	if (is_same_process) /* one that keeps exiting may answer in between */
		k->symptoms = (struct manager_symptoms){0};
	/* If this is the only manager, nobody has heard of the finding. */
	if (*k->incident != 0)
		sw_trouble_note("has had an outage of its manager", k->incident,
				SW_TROUBLE_INCIDENT_MS);
	*k->incident = 0;
}

static void check_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	struct manager_check *k = arg;
	const struct managerd_process before = k->process;

	(void)status;
	rpc_channel_close(take_ptr(&k->channel), NULL, NULL);
	k->process = managerd_get_process(k->managerd);
	k->symptoms.n_exits += k->process.n_exits - before.n_exits;
	if (k->process.pid != before.pid)
		k->symptoms.n_busy_checks = 0;
	if (reply != NULL) {
		note_answer(k, k->process.pid == before.pid);
	} else {
		examine_process(k);
		k->ailment = manager_check_diagnose(&k->symptoms);
		k->symptoms.n_busy_checks += k->ailment == AILMENT_NONE;
	}
	finish_check(k);
}

void manager_check_begin(void *part, struct sw_check *c)
{
	static const struct rpc_method method = {RPC_Dispatch_Metrics};
	struct manager_check *k = part;
	sw_autofree char *address = sw_asprintf("unix:%s/manager.sock", k->run_dir);
	const struct rpc_channel_options options = {.address = address, .fail_fast = true};
	Pb__MetricsRequest request = PB__METRICS_REQUEST__INIT;

	k->check = c;
	if (!managerd_get_process(k->managerd).is_wanted) {
		*k->incident = 0;
		note_answer(k, /* is_same_process */ true);
		finish_check(k);
		return;
	}
	request.health_only = true;
	k->channel = rpc_channel_new(k->loop, &options);
	rpc_call_unary(k->channel, &method, &request.base, CALL_TIMEOUT_MS, check_on_reply, k);
}

void manager_check_remedy(void *part)
{
	struct manager_check *k = part;
	pid_t pid = managerd_get_process(k->managerd).pid;

	snprintf(k->incident, sizeof k->incident, "%s", cause_of(k));
	if ((k->ailment != AILMENT_STOPPED && k->ailment != AILMENT_HANGS) || pid == 0 ||
	    pid != k->process.pid)
		return;
	/* No new process could open the log, while this one may yet tell of the disk. */
	if (sw_trouble_has_effect(SW_EFFECT_DISK_FAILED)) {
		kill(pid, SIGCONT);
		return;
	}
	snprintf(k->incident, sizeof k->incident, "%s, and was restarted", cause_of(k));
	managerd_kill(k->managerd);
}

struct manager_check *manager_check_new(uv_loop_t *loop, struct managerd *managerd,
					const char *run_dir)
{
	struct manager_check *k = sw_new(struct manager_check);

	k->loop = loop;
	k->managerd = managerd;
	k->run_dir = run_dir;
	return k;
}
