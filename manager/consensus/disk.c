/*
 * Queues writes to the Raft log. A worker thread takes them from the queue in batches, and passes
 * each batch to disk_db.c.
 */
#include "manager/consensus/disk.h"

#include "base/assert.h"
#include "base/mem.h"
#include "manager/consensus/disk_db.h"
#include "manager/consensus/snapshot.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

enum { RETRY_MS = 250, MAX_BATCH_BYTES = 8 * 1024 * 1024 };
enum {
	TEST_PERIOD_S = 5,
	ERROR_PATIENCE_S = 3,
	WRITE_DEADLINE_S = 15,
	SLOWEST_BYTES_PER_S = 1 << 20, /* a received snapshot gets more time, at this rate */
};

struct term_and_vote {
	uint64_t term, vote;
};

struct consensus_disk {
	struct disk_db *db;    /* belongs to the worker thread */
	pthread_mutex_t lock;  /* protects the fields below */
	pthread_cond_t wakeup; /* signaled when a job is queued or the thread must stop */
	pthread_t thread;
	struct disk_job *head, **tail; /* jobs waiting to be written */
	struct disk_job *batch;        /* jobs being written */
	struct disk_job *finished;     /* written jobs, to be freed on the event loop's thread */
	uint64_t durable_seq;          /* sequence number of the last job that reached the disk */
	bool stopping;
	bool batch_failing; /* the most recent batch could not be written */
	struct sw_error batch_error;
	bool term_write_failing; /* the term and vote could not be written */
	struct sw_error term_write_error;
	struct term_and_vote wanted, stored;
	bool is_lost, is_loss_stored;
	bool is_test_due;              /* a batch must be written, even an empty one */
	uint64_t oldest_kept_snapshot; /* older ones are to be deleted; 0 if that has been done */
	bool is_busy;
	uint64_t n_rounds;          /* how often the thread has tried to do its work */
	Pb__ManagerFault diagnosis; /* of the last round */
	struct {
		uint64_t n_rounds; /* at the last check */
		uint64_t
			healing_round; /* if this round or a later one succeeds, the fault is over */
		unsigned idle_s, busy_s, failing_s;
		Pb__ManagerFault fault;
	} check;
	void (*notify)(void *);
	void *arg;
};

static void job_free(struct disk_job *j)
{
	for (size_t i = 0; i < j->n_entries; i++)
		consensus_entry_unref(j->entries[i]);
	free(j->entries);
	consensus_snapshot_meta_fini(&j->meta);
	free(j);
}

static void job_free_all(struct disk_job *j)
{
	while (j != NULL) {
		struct disk_job *next = j->next;

		job_free(j);
		j = next;
	}
}

/*
 * Takes jobs from the front of the queue until they total at least MAX_BATCH_BYTES or the queue is
 * empty. The batch is detached, so that later jobs can't join it while it is being written. The
 * caller must hold d->lock.
 */
static struct disk_job *dequeue_batch(struct consensus_disk *d)
{
	struct disk_job *first = d->head, *last = NULL;
	size_t bytes = 0;

	while (d->head != NULL && bytes < MAX_BATCH_BYTES) {
		last = d->head;
		for (size_t i = 0; i < last->n_entries; i++)
			bytes += last->entries[i]->len;
		d->head = last->next;
	}
	if (last != NULL)
		last->next = NULL;
	if (d->head == NULL)
		d->tail = &d->head;
	return first;
}

static void wait_before_retry(struct consensus_disk *d)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_nsec += RETRY_MS * 1000000L;
	until.tv_sec += until.tv_nsec / 1000000000L;
	until.tv_nsec %= 1000000000L;
	pthread_cond_timedwait(&d->wakeup, &d->lock, &until);
}

/* Marks the batch as durable. The caller must hold d->lock. */
static void mark_batch_durable(struct consensus_disk *d)
{
	while (d->batch != NULL) {
		struct disk_job *j = d->batch;

		d->batch = j->next;
		d->durable_seq = j->seq;
		j->next = d->finished;
		d->finished = j;
	}
}

/* After a failed write, nobody knows which of the two values the disk holds. */
static bool is_term_due(const struct consensus_disk *d)
{
	return d->wanted.term != d->stored.term || d->wanted.vote != d->stored.vote ||
	       d->term_write_failing;
}

static bool is_batch_due(const struct consensus_disk *d)
{
	return d->head != NULL || d->batch_failing || d->is_test_due ||
	       d->is_lost != d->is_loss_stored;
}

static bool has_work(const struct consensus_disk *d)
{
	return is_term_due(d) || is_batch_due(d) || d->oldest_kept_snapshot != 0;
}

/* This and the next two functions are called with d->lock held, and release it for their I/O. */
static void write_term(struct consensus_disk *d)
{
	const struct term_and_vote wanted = d->wanted;
	struct sw_error err = {0};
	int rc;

	pthread_mutex_unlock(&d->lock);
	rc = disk_db_set_term(d->db, wanted.term, wanted.vote, &err);
	pthread_mutex_lock(&d->lock);
	d->term_write_failing = rc != 0;
	d->term_write_error = err;
	if (rc == 0)
		d->stored = wanted;
	d->notify(d->arg);
}

static void write_batch(struct consensus_disk *d)
{
	bool must_store_loss = d->is_lost && !d->is_loss_stored;
	struct sw_error err = {0};
	int rc;

	if (d->batch == NULL)
		d->batch = dequeue_batch(d);
	d->is_test_due = false;
	pthread_mutex_unlock(&d->lock);
	rc = must_store_loss ? disk_db_set_lost(d->db, true, &err) : 0;
	if (rc == 0)
		rc = disk_db_write_batch(d->db, d->batch, &err);
	pthread_mutex_lock(&d->lock);
	d->batch_failing = rc != 0;
	d->batch_error = err;
	if (rc == 0) {
		d->is_loss_stored |= must_store_loss;
		mark_batch_durable(d);
	}
	d->notify(d->arg);
}

static void finish_round(struct consensus_disk *d)
{
	const struct sw_error *err = d->batch_failing ? &d->batch_error : &d->term_write_error;
	Pb__ManagerFault diagnosis = PB__MANAGER_FAULT__MANAGER_OK;
	uint64_t oldest_kept_snapshot = d->oldest_kept_snapshot;

	d->oldest_kept_snapshot = 0;
	pthread_mutex_unlock(&d->lock);
	if (oldest_kept_snapshot != 0)
		snapshot_remove_older_than(disk_db_dir(d->db), oldest_kept_snapshot);
	if (err->code != 0) /* only this thread changes the errors */
		diagnosis = disk_db_diagnose(d->db, err);
	pthread_mutex_lock(&d->lock);
	d->diagnosis = diagnosis;
	d->n_rounds++;
}

static void *disk_thread(void *arg)
{
	struct consensus_disk *d = arg;

	pthread_mutex_lock(&d->lock);
	for (;;) {
		while (!has_work(d) && !d->stopping)
			pthread_cond_wait(&d->wakeup, &d->lock);
		if (!has_work(d))
			break;
		d->is_busy = true;
		if (is_term_due(d))
			write_term(d);
		if (is_batch_due(d))
			write_batch(d);
		finish_round(d);
		d->is_busy = false;
		if (!fault_is_set(d->diagnosis))
			continue;
		if (d->stopping)
			break;
		wait_before_retry(d);
	}
	pthread_mutex_unlock(&d->lock);
	return NULL;
}

static void push_job(struct consensus_disk *d, struct disk_job *j)
{
	pthread_mutex_lock(&d->lock);
	*d->tail = j;
	d->tail = &j->next;
	pthread_cond_signal(&d->wakeup);
	pthread_mutex_unlock(&d->lock);
}

void consensus_disk_write(struct consensus_disk *d, uint64_t seq, uint64_t from_index,
			  struct consensus_entry *const *entries, size_t n)
{
	struct disk_job *j = sw_new(struct disk_job);

	j->kind = DISK_WRITE;
	j->seq = seq;
	j->from_index = from_index;
	j->n_entries = n;
	j->entries = sw_new_n(struct consensus_entry *, n > 0 ? n : 1);
	for (size_t i = 0; i < n; i++)
		j->entries[i] = consensus_entry_ref(entries[i]);
	push_job(d, j);
}

void consensus_disk_commit_snapshot(struct consensus_disk *d, uint64_t seq,
				    const struct consensus_snapshot_meta *m,
				    uint64_t first_kept_index)
{
	struct disk_job *j = sw_new(struct disk_job);

	j->kind = DISK_COMMIT_SNAPSHOT;
	j->seq = seq;
	j->from_index = first_kept_index;
	consensus_snapshot_meta_copy(&j->meta, m);
	push_job(d, j);
}

void consensus_disk_install_snapshot(struct consensus_disk *d, uint64_t seq,
				     const struct consensus_snapshot_meta *m, const uint8_t *data,
				     size_t n)
{
	struct disk_job *j = sw_new(struct disk_job);

	j->kind = DISK_INSTALL_SNAPSHOT;
	j->seq = seq;
	j->snapshot_data = data;
	j->snapshot_len = n;
	consensus_snapshot_meta_copy(&j->meta, m);
	push_job(d, j);
}

bool consensus_disk_set_term_and_vote(struct consensus_disk *d, uint64_t term, uint64_t vote)
{
	bool is_durable = false;

	pthread_mutex_lock(&d->lock);
	/* One write at a time: the next values must not be taken for those that are being written. */
	if (!is_term_due(d)) {
		d->wanted = (struct term_and_vote){term, vote};
		is_durable = !is_term_due(d);
		pthread_cond_signal(&d->wakeup);
	}
	pthread_mutex_unlock(&d->lock);
	return is_durable;
}

void consensus_disk_mark_lost(struct consensus_disk *d)
{
	pthread_mutex_lock(&d->lock);
	if (!d->is_lost)
		pthread_cond_signal(&d->wakeup);
	d->is_lost = true;
	pthread_mutex_unlock(&d->lock);
}

void consensus_disk_delete_older_snapshots(struct consensus_disk *d, uint64_t index)
{
	pthread_mutex_lock(&d->lock);
	d->oldest_kept_snapshot = index;
	pthread_cond_signal(&d->wakeup);
	pthread_mutex_unlock(&d->lock);
}

static bool is_write_overdue(const struct consensus_disk *d)
{
	size_t deadline_s = WRITE_DEADLINE_S;

	for (const struct disk_job *j = d->batch; j != NULL; j = j->next)
		deadline_s += j->snapshot_len / SLOWEST_BYTES_PER_S;
	return d->check.busy_s >= deadline_s;
}

Pb__ManagerFault consensus_disk_check(struct consensus_disk *d)
{
	bool has_advanced;

	pthread_mutex_lock(&d->lock);
	has_advanced = d->n_rounds != d->check.n_rounds;
	d->check.n_rounds = d->n_rounds;
	d->check.idle_s = has_advanced ? 1 : d->check.idle_s + 1;
	d->check.busy_s = d->is_busy && !has_advanced ? d->check.busy_s + 1 : 0;
	d->check.failing_s = fault_is_set(d->diagnosis) ? d->check.failing_s + 1 : 0;
	if (is_write_overdue(d)) {
		d->check.fault = PB__MANAGER_FAULT__MANAGER_DISK_HANGS;
		d->check.healing_round = d->n_rounds + 2; /* the end of this write proves little */
	} else if (d->check.failing_s >= ERROR_PATIENCE_S) {
		d->check.fault = d->diagnosis;
	} else if (d->check.failing_s == 0 && d->n_rounds >= d->check.healing_round) {
		d->check.fault = PB__MANAGER_FAULT__MANAGER_OK;
	}
	if (d->check.idle_s >= TEST_PERIOD_S || fault_is_set(d->check.fault)) {
		d->is_test_due = true;
		pthread_cond_signal(&d->wakeup);
	}
	pthread_mutex_unlock(&d->lock);
	return d->check.fault;
}

uint64_t consensus_disk_durable_seq(struct consensus_disk *d)
{
	struct disk_job *finished;
	uint64_t seq;

	pthread_mutex_lock(&d->lock);
	finished = d->finished;
	d->finished = NULL;
	seq = d->durable_seq;
	pthread_mutex_unlock(&d->lock);
	job_free_all(finished);
	return seq;
}

bool consensus_disk_get_error(struct consensus_disk *d, struct sw_error *ret)
{
	bool failing;

	pthread_mutex_lock(&d->lock);
	failing = d->batch_failing || d->term_write_failing;
	if (failing)
		*ret = d->batch_failing ? d->batch_error : d->term_write_error;
	pthread_mutex_unlock(&d->lock);
	return failing;
}

const char *consensus_disk_dir(const struct consensus_disk *d)
{
	return disk_db_dir(d->db);
}

int consensus_disk_open(const char *dir, void (*notify)(void *), void *arg,
			struct consensus_disk **ret, struct consensus_disk_state *ret_state,
			uint8_t **ret_snapshot, size_t *ret_snapshot_len, struct sw_error *err)
{
	struct disk_db *db = NULL;
	struct consensus_disk *d;
	int rc = disk_db_open(dir, &db, err);

	if (rc == 0)
		rc = disk_db_load(db, ret_state, ret_snapshot, ret_snapshot_len, err);
	if (rc != 0) {
		disk_db_close(db);
		return rc;
	}
	d = sw_new(struct consensus_disk);
	d->db = db;
	d->tail = &d->head;
	d->notify = notify;
	d->arg = arg;
	d->wanted = d->stored = (struct term_and_vote){ret_state->term, ret_state->vote};
	pthread_mutex_init(&d->lock, NULL);
	pthread_cond_init(&d->wakeup, NULL);
	SW_ASSERT(pthread_create(&d->thread, NULL, disk_thread, d) == 0);
	*ret = d;
	return 0;
}

void consensus_disk_close(struct consensus_disk *d)
{
	pthread_mutex_lock(&d->lock);
	d->stopping = true;
	pthread_cond_signal(&d->wakeup);
	pthread_mutex_unlock(&d->lock);
	pthread_join(d->thread, NULL);
	consensus_disk_durable_seq(d); /* frees the finished jobs */
	job_free_all(d->batch);
	job_free_all(d->head);
	disk_db_close(d->db);
	pthread_mutex_destroy(&d->lock);
	pthread_cond_destroy(&d->wakeup);
	free(d);
}
