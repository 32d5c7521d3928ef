// links: cli
/*
 * Tests how the CLI chooses the version of an image that a service will run. The CLI pins the
 * image, which means that it appends a digest to the image's name. To get the digest, it asks a
 * manager to query the registry; that lookup is simulated.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/image/registry_auth.h"
#include "cli/image/resolve.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#define DIGEST1 "sha256:0000000000000000000000000000000000000000000000000000000000000001"
#define DIGEST2 "sha256:0000000000000000000000000000000000000000000000000000000000000002"

/* The answer that the fake client_call gives for every image. */
static struct {
	const char *pinned_name, *digests[2], *error, *platform;
	bool unverified;    /* the registry did not answer, so the digest came from a node */
	bool is_silent;     /* the manager does not answer a streaming call in time */
	unsigned n_lookups; /* the number of images that were looked up */
} lookup;

#define RESOLVER(deployed) (&(struct resolver){.facts = &(struct facts){.services = (deployed)}})

static char last_warning[300];

void reporter_warn(const struct reporter *r, const char *fmt, ...)
{
	va_list args;

	(void)r;
	va_start(args, fmt);
	vsnprintf(last_warning, sizeof last_warning, fmt, args);
	va_end(args);
}

char *registry_auth_for_image(const char *image)
{
	(void)image;
	return NULL;
}

int client_call(struct client *c, enum cli_method m, const ProtobufCMessage *request, void *ret,
		struct sw_error *err)
{
	Pb__ImageResolveReply *r = sw_new(Pb__ImageResolveReply);

	(void)c, (void)err;
	assert_int_equal(m, METHOD_ImageResolve);
	pb__image_resolve_reply__init(r);
	for (size_t i = 0; i < ((const Pb__ImageResolveRequest *)request)->n_images; i++) {
		Pb__ResolvedImage *resolved = sw_new(Pb__ResolvedImage);

		pb__resolved_image__init(resolved);
		resolved->unverified = lookup.unverified;
		msg_set_str(&resolved->pinned_name, lookup.pinned_name);
		msg_set_str(&resolved->error, lookup.error != NULL ? lookup.error : "");
		for (size_t k = 0; k < 2 && lookup.digests[k] != NULL; k++)
			msg_add_str(&resolved->digests, &resolved->n_digests, lookup.digests[k]);
		if (lookup.platform != NULL)
			msg_add_str(&resolved->platforms, &resolved->n_platforms, lookup.platform);
		msg_add(&r->images, &r->n_images, resolved);
		lookup.n_lookups++;
	}
	*(Pb__ImageResolveReply **)ret = r;
	return 0;
}

int client_call_streaming(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			  const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	sw_automsg Pb__ImageResolveReply *reply = NULL;

	assert_in_range(ops->timeout_ms, 1, 3000);
	if (lookup.is_silent)
		return sw_fail(err, SW_ETIMEOUT, "no answer");
	assert_int_equal(client_call(c, m, request, &reply, err), 0);
	ops->on_message(&reply->base, arg);
	return 0;
}

static Pb__Service *make_service(const char *image)
{
	Pb__Service *s = sw_new(Pb__Service);

	pb__service__init(s);
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "web");
	s->spec->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(s->spec->task);
	s->spec->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(s->spec->task->container);
	msg_set_str(&s->spec->task->container->image, image);
	return s;
}

/*
 * Checks how "app:1" in a stack file is resolved when the service is already running
 * `deployed_image`.
 */
static void expect_resolved(const char *deployed_image, enum resolve_policy policy,
			    const char *expected)
{
	Pb__Service *old_service = make_service(deployed_image),
		    *new_service = make_service("app:1");
	ProtobufCMessage *services[] = {&old_service->base};
	const struct object_list deployed_services = {services, 1};
	struct sw_error err;

	assert_int_equal(
		resolve_images(RESOLVER(deployed_services), &new_service->spec, 1, policy, &err),
		0);
	assert_string_equal(new_service->spec->task->container->image, expected);
	msg_free(&old_service->base);
	msg_free(&new_service->base);
}

static void the_digest_changes_only_if_the_content_has_changed(void **state)
{
	(void)state;
	lookup.pinned_name = "app:1@" DIGEST2;
	lookup.digests[0] = DIGEST2;
	expect_resolved("app:1@" DIGEST1, RESOLVE_ALWAYS, "app:1@" DIGEST2);
	expect_resolved("app:2@" DIGEST1, RESOLVE_IF_CHANGED, "app:1@" DIGEST2);
	lookup.digests[1] = DIGEST1; /* both digests now refer to the same image */
	expect_resolved("app:1@" DIGEST1, RESOLVE_ALWAYS, "app:1@" DIGEST1);
}

static void the_warning_about_a_failed_lookup_says_which_version_will_run(void **state)
{
	(void)state;
	lookup.error = "down";
	lookup.pinned_name = "app:1@" DIGEST2;
	lookup.unverified = true;
	expect_resolved("app:1", RESOLVE_IF_CHANGED, "app:1@" DIGEST2);
	assert_string_equal(last_warning,
			    "image app:1: down; using the version already on the nodes");
	lookup.pinned_name = "";
	lookup.unverified = false;
	expect_resolved("app:1", RESOLVE_ALWAYS, "app:1");
	assert_string_equal(last_warning,
			    "image app:1 could not be resolved to a digest: down. Each node will "
			    "pull it by its tag, so nodes may run different versions of it");
	lookup.error = NULL;
}

static void a_pinned_image_is_kept_and_looked_up_only_when_new(void **state)
{
	Pb__Service *pinned_service = make_service("app:1@" DIGEST1),
		    *unpinned_service = make_service("db:1");
	Pb__ServiceSpec *specs[] = {pinned_service->spec, unpinned_service->spec};
	ProtobufCMessage *services[] = {&pinned_service->base};

	(void)state;
	lookup.pinned_name = "db:1@" DIGEST2;
	for (size_t n_deployed = 0; n_deployed <= 1; n_deployed++) {
		const struct object_list deployed_services = {services, n_deployed};

		lookup.n_lookups = 0;
		msg_set_str(&unpinned_service->spec->task->container->image, "db:1");
		assert_int_equal(
			resolve_images(RESOLVER(deployed_services), specs, 2, RESOLVE_ALWAYS, NULL),
			0);
		assert_int_equal(lookup.n_lookups, 2 - n_deployed);
		assert_string_equal(pinned_service->spec->task->container->image, "app:1@" DIGEST1);
		assert_string_equal(unpinned_service->spec->task->container->image,
				    "db:1@" DIGEST2);
	}
	msg_free(&pinned_service->base);
	msg_free(&unpinned_service->base);
}

static void keeping_the_deployed_version_does_not_need_the_registry(void **state)
{
	(void)state;
	lookup.n_lookups = 0;
	expect_resolved("app:1@" DIGEST1, RESOLVE_IF_CHANGED, "app:1@" DIGEST1);
	expect_resolved("app:1@" DIGEST1, RESOLVE_NEVER, "app:1@" DIGEST1);
	assert_int_equal(lookup.n_lookups, 0);
	lookup.pinned_name = "";
	lookup.error = "the registry is down";
	expect_resolved("app:1@" DIGEST1, RESOLVE_ALWAYS, "app:1@" DIGEST1);
	/* The deployed digest can't be kept if the tag has changed, here from app:2 to app:1. */
	expect_resolved("app:2@" DIGEST1, RESOLVE_ALWAYS, "app:1");
}

/* Deploys "app:1" over *service, and returns the recorded platform. */
static const char *redeploy(Pb__Service **service, enum resolve_policy policy)
{
	Pb__Service *next = make_service("app:1");
	ProtobufCMessage *services[] = {&(*service)->base};
	const struct object_list deployed = {services, 1};
	const Pb__Placement *p;

	assert_int_equal(resolve_images(RESOLVER(deployed), &next->spec, 1, policy, NULL), 0);
	msg_free(&(*service)->base);
	*service = next;
	p = next->spec->task->placement;
	return p != NULL ? p->image_platforms->platforms[0] : "none";
}

static void platforms_change_only_with_the_image(void **state)
{
	Pb__Service *s = make_service("app:1@" DIGEST1); /* as release 0.1 deployed it */
	Pb__Platform from_docker = PB__PLATFORM__INIT;
	Pb__Placement *p;

	(void)state;
	memset(&lookup, 0, sizeof lookup);
	lookup.platform = "linux/arm64";
	lookup.pinned_name = "app:1@" DIGEST1;
	assert_string_equal(redeploy(&s, RESOLVE_ALWAYS), "none");
	lookup.pinned_name = "app:1@" DIGEST2;
	assert_string_equal(redeploy(&s, RESOLVE_ALWAYS), "linux/arm64");
	lookup.platform = NULL;
	assert_string_equal(redeploy(&s, RESOLVE_ALWAYS), "linux/arm64");
	assert_string_equal(redeploy(&s, RESOLVE_NEVER), "linux/arm64");
	p = s->spec->task->placement;
	assert_string_equal(p->image_platforms->digest, DIGEST2);

	msg_add(&p->platforms, &p->n_platforms, msg_clone(&from_docker.base));
	msg_set_str(&s->spec->task->container->image, "app:2");
	lookup.pinned_name = "app:2@" DIGEST1;
	assert_int_equal(resolve_service_image(&(struct resolver){.facts = &(struct facts){0}},
					       s->spec, RESOLVE_ALWAYS, NULL),
			 0);
	assert_null(p->image_platforms);
	assert_int_equal(p->n_platforms, 0);
	msg_free(&s->base);
}

static void a_newer_image_is_named_only_if_the_answer_comes_soon(void **state)
{
	sw_automsg Pb__Service *s = make_service("app:1@" DIGEST1);
	ProtobufCMessage *services[] = {&s->base};
	const struct facts facts = {.stack_name = "shop", .services = {services, 1}};
	const struct resolver resolver = {.facts = &facts};

	(void)state;
	msg_set_str(&s->spec->name, "shop_web");
	lookup = (typeof(lookup)){.pinned_name = "app:1@" DIGEST2, .is_silent = true};
	*last_warning = 0;
	resolve_warn_of_newer_images(&resolver, &s->spec, 1);
	assert_string_equal(last_warning, "");
	lookup.is_silent = false;
	resolve_warn_of_newer_images(&resolver, &s->spec, 1);
	assert_string_equal(
		last_warning,
		"service shop_web keeps its image although a newer app:1 exists, because its "
		"pull_policy is \"missing\"; to get the newer one, add \"--pull always "
		"web\"");
	assert_string_equal(s->spec->task->container->image, "app:1@" DIGEST1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_digest_changes_only_if_the_content_has_changed),
		cmocka_unit_test(the_warning_about_a_failed_lookup_says_which_version_will_run),
		cmocka_unit_test(a_pinned_image_is_kept_and_looked_up_only_when_new),
		cmocka_unit_test(keeping_the_deployed_version_does_not_need_the_registry),
		cmocka_unit_test(platforms_change_only_with_the_image),
		cmocka_unit_test(a_newer_image_is_named_only_if_the_answer_comes_soon),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
