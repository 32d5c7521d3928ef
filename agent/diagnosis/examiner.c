#include "agent/diagnosis/examiner.h"

#include "agent/diagnosis/facts.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/container/health.h"

/* Routine looks leave some threads to failures, even if they all hang on a file server. */
enum { ROUTINE_THREADS_MAX = 2, THREADS_MAX = 6 };

struct examiner {
	uv_loop_t *loop;
	struct img_store *images;
	struct vol_store *volumes;
	struct sw_list routine, urgent; /* of struct look */
	unsigned n_running;
};

/* One examination. It owns copies of all that it reads, since its task may end meanwhile. */
struct look {
	struct examiner *examiner;
	struct sw_list link;
	struct sw_job job;
	struct subject subject;
	Pb__Revision *revision;
	char *image_id, *error, *probe_output;
	Pb__TaskStatus *found;
	examiner_done_fn *done;
	void *arg;
};

struct examiner *examiner_new(uv_loop_t *loop, struct img_store *images, struct vol_store *volumes)
{
	struct examiner *e = sw_new(struct examiner);

	*e = (struct examiner){loop, images, volumes};
	sw_list_init(&e->routine);
	sw_list_init(&e->urgent);
	return e;
}

static void look_at_facts(struct look *l)
{
	struct img_image *image = NULL;
	struct sw_error ignored;

	/* The container's files may no longer be mounted, so they are looked up in the image's layers. */
	if (l->image_id == NULL ||
	    img_store_get_even_if_damaged(l->examiner->images, l->image_id, &image, &ignored) != 0)
		return;
	l->subject.layer_dirs = image->layer_dirs;
	l->subject.image_ports = image->config.ports;
	struct facts *facts = facts_gather(&l->subject);

	if (facts != NULL)
		conditions_apply(facts, l->found);
	facts_free(facts);
	img_image_free(image);
}

static void look_in_thread(struct sw_job *job)
{
	struct look *l = container_of(job, struct look, job);

	if (!l->subject.task.is_brief)
		look_at_facts(l);
	subject_find_database(&l->subject, l->found);
}

static void start_looks(struct examiner *e);

static void look_on_end(struct sw_job *job)
{
	sw_autofree struct look *l = container_of(job, struct look, job);

	l->examiner->n_running--;
	l->done(l->arg, l->found);
	start_looks(l->examiner);
	msg_free(&l->found->base);
	msg_free(&l->revision->base);
	sw_strv_free(l->subject.check_argv);
	free(l->subject.dir);
	free(l->subject.log_path);
	free(l->image_id);
	free(l->error);
	free(l->probe_output);
}

/* A look may hang on a file server, so it must not take one of the loop's shared threads. */
static void start_from(struct examiner *e, struct sw_list *queue, unsigned max_running)
{
	while (e->n_running < max_running && !sw_list_is_empty(queue)) {
		struct look *l = container_of(queue->next, struct look, link);

		sw_list_remove(&l->link);
		e->n_running++;
		sw_job_start_on_own_thread(&l->job, e->loop, NULL, look_in_thread, look_on_end);
	}
}

static void start_looks(struct examiner *e)
{
	/* Failures go first, because their reports wait for the result. */
	start_from(e, &e->urgent, THREADS_MAX);
	start_from(e, &e->routine, ROUTINE_THREADS_MAX);
}

void examiner_add(struct examiner *e, const struct rt_container *c,
		  const struct circumstances *circumstances, examiner_done_fn *done, void *arg)
{
	const struct rt_health_config *check = rt_health_config_of(c);
	struct look *l = sw_new(struct look);

	*l = (struct look){
		.examiner = e,
		.subject = {*circumstances, e->volumes, sw_strdup(rt_container_dir(c)),
			    sw_strdup(rt_log_path(c))},
		.revision = msg_clone(&circumstances->revision->base),
		.image_id = sw_strdup(rt_image_id(c)),
		.error = sw_strdup(circumstances->error),
		.probe_output = sw_strdup(circumstances->probe_output),
		.found = msg_new(&pb__task_status__descriptor),
		.done = done,
		.arg = arg,
	};
	l->subject.task.revision = l->revision;
	l->subject.task.error = l->error;
	l->subject.task.probe_output = l->probe_output;
	/* After an exit, the process ID may already be another's. */
	l->subject.pid = circumstances->occasion != OCCASION_FAILURE ? rt_container_pid(c) : 0;
	for (size_t i = 0; check != NULL && check->argv[i] != NULL; i++)
		l->subject.check_argv = sw_strv_add(l->subject.check_argv, check->argv[i]);
	sw_list_append(circumstances->occasion == OCCASION_ROUTINE ? &e->routine : &e->urgent,
		       &l->link);
	start_looks(e);
}
