#include "agent/image/logins.h"

#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "base/trouble.h"
#include "proto/image/registry_login.h"
#include "proto/logins.pb-c.h"
#include "proto/msg.h"
#include "proto/rpc/blocking.h"

enum { REVIEW_INTERVAL_MS = 2000, NOTICES_MAX = 64, ANSWER_MAX_BYTES = 120 };
/* One password may serve many repositories, whose notices must leave room for worse troubles. */
enum { LISTED_MAX = 4 };

#define PHRASE "has a registry login that no longer works"

struct logins {
	struct logins_env env;
	struct sw_timer timer;
	struct sw_strmap notices; /* repository -> struct notice */
};

struct notice {
	Pb__LoginTrial *trial;
	uint64_t logins_hash; /* of those that were refused */
	uint64_t ends_ms;
	char *detail;
	bool is_listed;
};

struct attempt {
	struct rpc_thread thread;
	struct logins *owner;
	Pb__LoginTrial *trial;
	char *logins;
	bool has_passed;
	char *refusal; /* the detail of the notice, if the registry has refused */
};

static void wipe_and_free(char *logins)
{
	if (logins != NULL)
		explicit_bzero(logins, strlen(logins));
	free(logins);
}

/* ---- notices ---- */

static void end_notice(struct logins *l, const char *repository)
{
	struct notice *n = sw_strmap_remove(&l->notices, repository);

	if (n == NULL)
		return;
	if (n->is_listed)
		sw_trouble_set_for(SW_TROUBLE_SERVICE, n->trial->service, PHRASE, NULL);
	msg_free(&n->trial->base);
	free(n->detail);
	free(n);
}

static bool notice_holds(const struct logins *l, const struct notice *n)
{
	char *logins = l->env.get_logins(l->env.arg, n->trial->task_id, n->trial->image);
	bool is_same_login = logins != NULL && sw_hash_str(logins) == n->logins_hash;

	wipe_and_free(logins);
	return is_same_login && uv_now(l->env.loop) < n->ends_ms;
}

/* A service with several images has one trouble for all of them. */
static bool has_room_in_list(const struct logins *l, const char *service)
{
	size_t n_listed = 0;

	for (size_t i = 0; i < l->notices.n_entries; i++) {
		const struct notice *other = l->notices.entries[i].value;

		if (other->is_listed && sw_streq(other->trial->service, service))
			return false;
		n_listed += other->is_listed;
	}
	return n_listed < LISTED_MAX;
}

/* The list of troubles may have had no room before, so those that hold are set again. */
static void logins_on_timer(struct sw_timer *timer)
{
	struct logins *l = container_of(timer, struct logins, timer);
	sw_autostrv char **ended = NULL;

	for (size_t i = 0; i < l->notices.n_entries; i++)
		if (!notice_holds(l, l->notices.entries[i].value))
			ended = sw_strv_add(ended, l->notices.entries[i].key);
	for (char **repository = ended; repository != NULL && *repository != NULL; repository++)
		end_notice(l, *repository);
	for (size_t i = 0; i < l->notices.n_entries; i++) {
		struct notice *n = l->notices.entries[i].value;

		if (!n->is_listed)
			n->is_listed = has_room_in_list(l, n->trial->service);
		if (n->is_listed)
			sw_trouble_set_for(SW_TROUBLE_SERVICE, n->trial->service, PHRASE,
					   n->detail);
	}
	if (l->notices.n_entries > 0)
		sw_timer_set(timer, REVIEW_INTERVAL_MS);
}

static void record_refusal(struct logins *l, const char *repository, const struct attempt *a)
{
	struct notice *n = sw_strmap_get(&l->notices, repository);

	if (n != NULL && !sw_streq(n->trial->service, a->trial->service)) {
		end_notice(l, repository);
		n = NULL;
	}
	if (n == NULL && l->notices.n_entries == NOTICES_MAX)
		return;
	if (n == NULL) {
		n = sw_new(struct notice);
		sw_strmap_set(&l->notices, repository, n);
	}
	msg_cleanup(&n->trial);
	n->trial = msg_clone(&a->trial->base);
	n->logins_hash = sw_hash_str(a->logins);
	n->ends_ms = uv_now(l->env.loop) + a->trial->notice_ms;
	free(n->detail);
	n->detail = sw_strdup(a->refusal);
	sw_timer_set(&l->timer, 0);
}

/* ---- a trial, on its own thread ---- */

/* A certificate that is not trusted has the code of a refusal, but the registry saw no login then. */
static bool is_refusal(const struct sw_error *err)
{
	bool has_that_code = err->code == SW_EAUTH || err->code == SW_EDENIED;

	return has_that_code && strcasestr(err->msg, "certificate") == NULL;
}

/* The client's own advice follows a semicolon. It is meant for a pull that has failed. */
static char *describe_refusal(const struct img_ref *ref, const struct sw_error *err)
{
	size_t answer_len = strcspn(err->msg, ";");

	if (answer_len > ANSWER_MAX_BYTES)
		answer_len = ANSWER_MAX_BYTES;
	return sw_asprintf("%.*s; run \"swarmctl login %s\" and deploy again with "
			   "--with-registry-auth, or set registry-credential-helper in each "
			   "node's agent.conf",
			   (int)answer_len, err->msg, ref->domain);
}

/* This asks as a pull would, but with HEAD, which registries don't count against a quota. */
static int try_logins(struct rpc_thread *thread, struct sw_error *err)
{
	struct attempt *a = container_of(thread, struct attempt, thread);
	Pb__LoginVerdict verdict = PB__LOGIN_VERDICT__INIT;
	sw_autofree char *digest = NULL;
	struct img_ref ref = {0};
	struct sw_error answer;
	int rc = img_ref_parse_canonical(a->trial->image, &ref, err);

	if (rc != 0)
		return rc;
	struct img_registry *registry =
		img_registry_new(&ref, a->owner->env.registries, a->logins, &thread->is_canceled);
	const char *version = ref.digest != NULL ? ref.digest : ref.tag;

	img_registry_refuse_long_waits(registry);
	rc = img_registry_resolve_tag(registry, version, &digest, &answer);
	img_registry_free(registry);
	a->has_passed = rc == 0;
	verdict.is_refused = rc != 0 && is_refusal(&answer);
	if (verdict.is_refused)
		a->refusal = describe_refusal(&ref, &answer);
	img_ref_fini(&ref);
	if (!a->has_passed && !verdict.is_refused)
		return sw_fail(err, SW_EUNAVAIL, "%s", answer.msg);
	return rpc_blocking_send(&thread->call, &verdict.base, err);
}

static void attempt_on_end(struct rpc_thread *thread)
{
	struct attempt *a = container_of(thread, struct attempt, thread);
	sw_autofree char *repository = registry_login_repository(a->trial->image);
	struct notice *standing = sw_strmap_get(&a->owner->notices, repository);

	if (a->has_passed)
		end_notice(a->owner, repository);
	else if (a->refusal != NULL && a->trial->was_refused)
		record_refusal(a->owner, repository, a);
	else if (standing != NULL) /* a registry that is away does not end a notice either */
		standing->ends_ms = uv_now(a->owner->env.loop) + a->trial->notice_ms;
	msg_free(&a->trial->base);
	wipe_and_free(a->logins);
	free(a->refusal);
	free(a);
}

void logins_on_trial_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__LoginTrial *trial = (const Pb__LoginTrial *)m;
	struct logins *l = arg;
	char *logins = l->env.get_logins(l->env.arg, trial->task_id, trial->image);

	if (logins == NULL) {
		struct sw_error err;

		sw_fail(&err, SW_ENOTFOUND,
			"this node has no such task, or no login for its image");
		rpc_stream_finish(s, &err);
		return;
	}
	struct attempt *a = sw_new(struct attempt);

	*a = (struct attempt){{try_logins, attempt_on_end}, l, msg_clone(m), logins};
	rpc_thread_start(&a->thread, l->env.loop, s);
}

struct logins *logins_new(const struct logins_env *env)
{
	struct logins *l = sw_new(struct logins);

	l->env = *env;
	sw_timer_init(&l->timer, env->loop, NULL, logins_on_timer);
	return l;
}
