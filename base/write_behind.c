#include "base/write_behind.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/strmap.h"
#include "base/trouble.h"

#include <string.h>
#include <unistd.h>
#include <uv.h>

enum { PATIENCE_NS = 1000 * 1000 * 1000, WAITING_MAX_BYTES = 64 << 20 };

struct change {
	char *path;
	void *data; /* NULL to remove the file */
	size_t n;
};

static struct {
	bool has_thread;
	uv_mutex_t lock; /* for the rest */
	uv_cond_t changed;
	struct sw_strmap waiting; /* path -> struct change */
	size_t n_bytes;
	bool is_busy;    /* a change is waiting, or is being made */
	bool has_waiter; /* for the result of the only change */
	struct sw_error result;
} writer;

static void change_free(struct change *c)
{
	if (c == NULL)
		return;
	writer.n_bytes -= c->n;
	free(c->path);
	free(c->data);
	free(c);
}

/* Call this with the lock, which it gives up while it uses the disk. */
static void make_next_change(void)
{
	struct change *c = writer.waiting.entries[0].value;
	struct sw_error err = {0};

	(void)sw_strmap_remove(&writer.waiting, c->path);
	uv_mutex_unlock(&writer.lock);
	if (c->data != NULL)
		(void)!sw_write_file_nosync(c->path, c->data, c->n, 0600, &err);
	else
		(void)unlink(c->path);
	uv_mutex_lock(&writer.lock);
	change_free(c);
	writer.result = err;
	if (err.code != 0 && !writer.has_waiter)
		sw_trouble_note("could not save a file", err.msg, SW_TROUBLE_INCIDENT_MS);
}

_Noreturn static void write_in_thread(void *arg)
{
	(void)arg;
	uv_mutex_lock(&writer.lock);
	for (;;) {
		while (writer.waiting.n_entries > 0)
			make_next_change();
		writer.is_busy = false;
		uv_cond_signal(&writer.changed);
		uv_cond_wait(&writer.changed, &writer.lock);
	}
}

static void start_thread(void)
{
	uv_thread_t thread;
	int rc = uv_mutex_init(&writer.lock) ?: uv_cond_init(&writer.changed);

	if (rc == 0)
		rc = uv_thread_create(&thread, write_in_thread, NULL);
	SW_ASSERT(rc == 0);
	writer.has_thread = true;
}

/* Call this with the lock. */
static int submit(const char *path, const void *data, size_t n, struct sw_error *err)
{
	struct change *c;

	if (writer.n_bytes + n > WAITING_MAX_BYTES)
		return sw_fail(err, SW_EFULL, "can't write %s: the disk is too far behind", path);
	c = sw_new(struct change);
	*c = (struct change){.path = sw_strdup(path), .n = n};
	if (data != NULL)
		c->data = memcpy(sw_alloc(n + 1), data, n);
	writer.n_bytes += n;
	change_free(sw_strmap_set(&writer.waiting, path, c));
	if (writer.is_busy)
		return 0;
	writer.is_busy = writer.has_waiter = true;
	uv_cond_signal(&writer.changed);
	while (writer.is_busy && uv_cond_timedwait(&writer.changed, &writer.lock, PATIENCE_NS) == 0)
		continue;
	writer.has_waiter = false;
	if (writer.is_busy || writer.result.code == 0)
		return 0;
	return sw_fail(err, writer.result.code, "%s", writer.result.msg);
}

int sw_write_behind(const char *path, const void *data, size_t n, struct sw_error *err)
{
	int rc;

	if (!writer.has_thread)
		start_thread();
	uv_mutex_lock(&writer.lock);
	rc = submit(path, data, n, err);
	uv_mutex_unlock(&writer.lock);
	return rc;
}

void sw_remove_behind(const char *path)
{
	(void)!sw_write_behind(path, NULL, 0, NULL);
}
