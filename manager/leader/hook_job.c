#include "manager/leader/hook_job.h"

void hook_job_cancel(struct store_tx *tx, uint64_t job_id)
{
	if (store_tx_get(tx, PB__KIND__KIND_SERVICE, job_id) != NULL)
		((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, job_id))->removing = true;
}

/* A job that has ended stays for an hour, like any one-off task, so that its log can be read. */
bool hook_job_has_ended(struct store_tx *tx, uint64_t job_id, const char *what, bool is_overdue,
			struct sw_error *result)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Service *job = store_service(store, job_id);
	const Pb__Task *t = store_next_service_task(store, job_id, &(struct store_iter){0});

	if (job == NULL || job->removing) {
		sw_fail(result, SW_ECANCELED, "the %s's job was removed", what);
	} else if (t == NULL || t->state <= PB__TASK_STATE__TASK_RUNNING) {
		if (!is_overdue)
			return false;
		sw_fail(result, SW_ETIMEOUT, "the %s did not end in time (%.200s)", what,
			t != NULL && *t->message != 0 ? t->message : "no error");
		hook_job_cancel(tx, job_id);
	} else if (t->state != PB__TASK_STATE__TASK_COMPLETE) {
		sw_fail(result, SW_EPRECOND,
			"the %s failed (%.200s): see \"swarmctl service logs %s\"", what,
			t->message, job->spec->name);
	}
	return true;
}
