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

struct consensus_disk {
	struct disk_db *db;
	pthread_mutex_t db_lock; /* protects `db`, which both threads use */
	pthread_mutex_t lock;    /* protects the fields below */
	pthread_cond_t wakeup;   /* signaled when a job is queued or the thread must stop */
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

static void *disk_thread(void *arg)
{
	struct consensus_disk *d = arg;

	pthread_mutex_lock(&d->lock);
	for (;;) {
		struct sw_error err = {0};
		int rc;

		while (d->head == NULL && d->batch == NULL && !d->stopping)
			pthread_cond_wait(&d->wakeup, &d->lock);
		if (d->batch == NULL)
			d->batch = dequeue_batch(d);
		if (d->batch == NULL)
			break;
		pthread_mutex_unlock(&d->lock);
		pthread_mutex_lock(&d->db_lock);
		rc = disk_db_write_batch(d->db, d->batch, &err);
		pthread_mutex_unlock(&d->db_lock);
		pthread_mutex_lock(&d->lock);
		d->batch_failing = rc != 0;
		d->batch_error = err;
		if (rc == 0) {
			mark_batch_durable(d);
			d->notify(d->arg);
		} else if (d->stopping) {
			break;
		} else {
			wait_before_retry(d);
		}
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
	struct sw_error err = {0};
	int rc;

	pthread_mutex_lock(&d->db_lock);
	rc = disk_db_set_term(d->db, term, vote, &err);
	pthread_mutex_unlock(&d->db_lock);
	pthread_mutex_lock(&d->lock);
	d->term_write_failing = rc != 0;
	d->term_write_error = err;
	pthread_mutex_unlock(&d->lock);
	return rc == 0;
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
	pthread_mutex_init(&d->db_lock, NULL);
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
	pthread_mutex_destroy(&d->db_lock);
	pthread_mutex_destroy(&d->lock);
	pthread_cond_destroy(&d->wakeup);
	free(d);
}
