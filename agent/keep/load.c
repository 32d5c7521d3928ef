/* Serves the calls that read from a target: Peer.KeptLoad and Local.KeptState. */
#include "agent/keep/internal.h"

#include "agent/volume/backup/restic_complaint.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

static int send_to_caller(void *arg, const void *p, size_t n, struct sw_error *err)
{
	const struct keep_call *call = arg;
	Pb__KeptEvent event = PB__KEPT_EVENT__INIT;

	return rpc_blocking_send_bytes(worker_get_call(call->worker), &event.base, &event.data, p,
				       n, err);
}

static int send_part(struct keep_call *call, const struct saved_part *part, struct sw_error *err)
{
	if (keep_read_part(call, part, send_to_caller, call, err) != 0)
		return err->code;
	return rpc_blocking_flush(worker_get_call(call->worker), err);
}

/* ---- a release ---- */

struct loader {
	struct keep_call *call;
	struct sw_strmap
		tried; /* a set of trees and images' references, so that none fails twice */
};

static bool is_first_try(struct loader *loader, const char *key)
{
	return sw_strmap_set(&loader->tried, key, loader) == NULL;
}

static int load_images(struct loader *loader, Pb__KeptImage *const *images, size_t n,
		       struct sw_error *err)
{
	for (size_t i = 0; i < n; i++) {
		sw_autofree char *what = keep_describe_image(images[i]);
		bool is_new = false;

		for (size_t k = 0; k < images[i]->n_references; k++)
			is_new |= is_first_try(loader, images[i]->references[k]);
		if (is_new && keep_load_image(loader->call, images[i], err) != 0 &&
		    keep_report_lack(loader->call, what, err) != 0)
			return err->code;
	}
	return 0;
}

static int load_trees(struct loader *loader, char *const *trees, size_t n, struct sw_error *err)
{
	for (size_t i = 0; i < n; i++) {
		sw_autofree char *what = sw_asprintf("the sent files %.12s", trees[i]);

		if (is_first_try(loader, trees[i]) &&
		    keep_load_tree(loader->call, trees[i], err) != 0 &&
		    keep_report_lack(loader->call, what, err) != 0)
			return err->code;
	}
	return 0;
}

static int load_release(struct loader *loader, const struct saved_part *part, struct sw_error *err)
{
	sw_automsg Pb__KeptRelease *release = NULL;

	if (keep_read_message(loader->call, part, &pb__kept_release__descriptor, &release, err) !=
		    0 ||
	    load_images(loader, release->images, release->n_images, err) != 0)
		return err->code;
	return load_trees(loader, release->trees, release->n_trees, err);
}

static void begin_report(void *arg, void *errand)
{
	peers_report_images(arg, rpc_errand_end, errand);
}

static int load_all(struct loader *loader, const struct saved_part *release,
		    const Pb__KeptLoadRequest *r, struct sw_error *err)
{
	struct keep_call *call = loader->call;

	if (release != NULL && load_release(loader, release, err) != 0)
		return err->code;
	if (load_images(loader, r->images, r->n_images, err) != 0 ||
	    load_trees(loader, r->trees, r->n_trees, err) != 0)
		return err->code;
	/* Other nodes find the images only once the managers know of them. */
	rpc_bridge_await(worker_get_call(call->worker)->bridge, begin_report,
			 call->env->images->peers);
	return rpc_blocking_flush(worker_get_call(call->worker), err);
}

int keep_serve_load(struct keep_call *call, struct sw_error *err)
{
	const Pb__KeptLoadRequest *r = (const Pb__KeptLoadRequest *)call->request;
	sw_autofree char *name = sw_asprintf(SAVED_RELEASE "%s", r->release);
	struct loader loader = {call};

	call->target = r->target;
	if (keep_list_parts(call, /* will_write */ false, err) != 0)
		return err->code;
	const struct saved_part *release = saved_list_find(&call->list, name);

	if (release == NULL && !r->is_release_optional)
		return sw_fail(err, SW_ENOTFOUND,
			       "%s does not have the release %.12s of %s: the cluster was not "
			       "saved there while that was deployed, or nothing needs it any more",
			       r->target->name, r->release, r->stack);
	if (r->only_reads)
		return send_part(call, release, err);
	int rc = load_all(&loader, release, r, err);

	sw_strmap_fini(&loader.tried, NULL);
	return rc;
}

/* ---- the state ---- */

/* Who has just lost all servers must not read that the backups are gone, unless the target says so. */
static int explain_failure_to_open(const char *where, struct sw_error *err)
{
	if (err->code == SW_EDENIED)
		return sw_fail(err, SW_EAUTH, "the password does not open the repository %.200s",
			       where);
	if (!restic_found_no_repository(err))
		return err->code;
	err->code = SW_ENOTFOUND;
	return sw_wrap(err, "found no repository at %.200s", where);
}

int keep_serve_state(struct keep_call *call, struct sw_error *err)
{
	const Pb__KeptStateRequest *r = (const Pb__KeptStateRequest *)call->request;
	const char *where = r->target != NULL ? r->target->repository : "";
	Pb__KeptEvent chosen = PB__KEPT_EVENT__INIT;
	const struct saved_wish wish = {*r->origin != 0 ? r->origin : NULL, r->until_ms, r->damaged,
					r->n_damaged};
	const struct saved_part *state;

	call->target = r->target;
	if (keep_list_parts(call, /* will_write */ false, err) != 0)
		return explain_failure_to_open(where, err);
	if (saved_list_pick_state(&call->list, &wish, where, &state, err) != 0)
		return err->code;
	chosen.snapshot = state->snapshot;
	chosen.origin = state->origin;
	chosen.saved_ms = state->saved_ms;
	if (keep_send(call, &chosen, err) == 0 && send_part(call, state, err) == 0)
		return 0;
	if (restic_missed_data(err))
		err->code = SW_ECORRUPT;
	return err->code;
}
