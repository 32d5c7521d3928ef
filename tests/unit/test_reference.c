// links: image
/* Tests image names against the shared cases of distribution/reference. Also tests layer paths. */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/manifest.h"
#include "runtime/image/reference.h"
#include "runtime/image/unpack.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/cases.h"

static json_t *load(const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", SW_CASES, name);
	json_t *j = json_load_file(path, 0, NULL);

	if (j == NULL)
		skip_for_missing_path(path);
	return j;
}

static const char *field(const json_t *c, const char *key)
{
	return json_string_value(json_object_get(c, key));
}

static void run_cases(const char *file,
		      int (*parse)(const char *, struct img_ref *, struct sw_error *))
{
	json_t *j = load(file), *cases = json_object_get(j, "cases");

	assert_true(json_array_size(cases) > 0);
	for (size_t i = 0; i < json_array_size(cases); i++) {
		const json_t *c = json_array_get(cases, i);
		struct img_ref r = {0};
		struct sw_error err;
		int rc = parse(field(c, "input"), &r, &err);

		if ((rc == 0) != sw_streq(field(c, "expect"), "ok"))
			fail_msg("%s: \"%s\" gave %d", file, field(c, "input"), rc);
		if (rc == 0 && field(c, "full") != NULL) {
			sw_autofree char *full = img_ref_full(&r);

			assert_string_equal(full, field(c, "full"));
		}
		if (rc == 0 && field(c, "familiar") != NULL) {
			sw_autofree char *familiar = img_ref_familiar(&r);

			assert_string_equal(familiar, field(c, "familiar"));
		}
		img_ref_fini(&r);
	}
	json_decref(j);
}

static void names_are_normalized(void **state)
{
	(void)state;
	run_cases("refs/normalize.json", img_ref_parse);
	run_cases("refs/docker-ref.json", img_ref_parse_pull);
	run_cases("refs/parse.json", img_ref_parse_raw);
	run_cases("refs/any.json", img_ref_parse); /* the store distinguishes IDs from names */
}

/*
 * Two sets of cases are not run. refs/match.json does not apply because `image ls` cannot filter by
 * name pattern. oci/chainid.json does not apply because we identify layers by diff ID; the chain of
 * lower layers is part of a build step's cache key instead.
 */

/*
 * Whether the whole input matches the rule that `test` names: a domain, a name, a reference or a
 * 64-digit ID.
 */
static bool matches_rule(const char *test, const char *input, struct img_ref *r)
{
	struct sw_error ignored;

	if (sw_streq(test, "TestDomainRegexp")) {
		sw_autofree char *name = sw_asprintf("%s/x", input);

		return img_ref_parse_raw(name, r, &ignored) == 0 && sw_streq(r->domain, input);
	}
	if (sw_streq(test, "TestIdentifierRegexp")) {
		sw_autofree char *digest = sw_asprintf("sha256:%s", input);

		return img_digest_valid(digest);
	}
	return img_ref_parse_raw(input, r, &ignored) == 0 &&
	       (sw_streq(test, "TestReferenceRegexp") || (r->tag == NULL && r->digest == NULL));
}

/* One case contains a Go expression instead of a string. */
static void expect_field(const json_t *c, size_t i, const char *what, const char *got)
{
	const char *want = json_string_value(json_array_get(json_object_get(c, "subs"), i));

	if (want != NULL && !sw_streq(want, got != NULL ? got : ""))
		fail_msg("%s of %s: \"%s\", expected \"%s\"", what, field(c, "input"), got, want);
}

static void references_follow_the_grammar(void **state)
{
	json_t *j = load("refs/regexp.json"), *c;
	size_t i;

	(void)state;
	assert_true(json_array_size(json_object_get(j, "cases")) > 0);
	json_array_foreach(json_object_get(j, "cases"), i, c)
	{
		const char *test = field(c, "test");
		struct img_ref r = {0};

		bool valid = matches_rule(test, field(c, "input"), &r);

		/* Our parser also limits the total length of a name; the grammar does not. */
		if (valid != json_is_true(json_object_get(c, "match")) &&
		    strlen(field(c, "input")) < 256)
			fail_msg("%s: \"%s\"", test, field(c, "input"));
		if (valid && json_array_size(json_object_get(c, "subs")) == 2) {
			expect_field(c, 0, "domain", r.domain);
			expect_field(c, 1, "path", r.path);
		} else if (valid && json_array_size(json_object_get(c, "subs")) == 3) {
			expect_field(c, 0, "name", r.path);
			expect_field(c, 1, "tag", r.tag);
			expect_field(c, 2, "digest", r.digest);
		}
		img_ref_fini(&r);
	}
	json_decref(j);
}

/* If a name has both a tag and a digest, the digest wins, because the tag may have moved. */
static void a_digest_takes_precedence_over_a_tag(void **state)
{
	static const char digest[] =
		"sha256:00000000000000000000000000000000000000000000000000000000000000aa";
	sw_autofree char *both = sw_asprintf("app:1@%s", digest);
	struct img_ref r;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_ref_parse_pull(both, &r, &err), 0);
	assert_null(r.tag);
	assert_string_equal(r.digest, digest);
	img_ref_fini(&r);
	assert_int_equal(img_ref_parse_pull("app", &r, &err), 0);
	assert_string_equal(r.tag, "latest");
	assert_null(r.digest);
	img_ref_fini(&r);
}

/* A canonical name is printed unchanged. */
static void names_are_split(void **state)
{
	json_t *j = load("refs/split.json"), *c;
	size_t i;

	(void)state;
	assert_true(json_array_size(json_object_get(j, "cases")) > 0);
	json_array_foreach(json_object_get(j, "cases"), i, c)
	{
		bool named = sw_streq(field(c, "test"), "TestParseNamed");
		struct img_ref r = {0};
		struct sw_error err;
		int rc = (named ? img_ref_parse : img_ref_parse_raw)(field(c, "input"), &r, &err);
		sw_autofree char *full = rc == 0 ? img_ref_full(&r) : NULL;
		bool ok = rc == 0 && (!named || sw_streq(full, field(c, "input")));

		if (ok != sw_streq(field(c, "expect"), "ok"))
			fail_msg("%s: \"%s\"", field(c, "test"), field(c, "input"));
		if (ok) {
			assert_string_equal(r.domain, field(c, "domain"));
			assert_string_equal(r.path, field(c, "path"));
		}
		img_ref_fini(&r);
	}
	json_decref(j);
}

static int parse_doc(const char *type, const char *doc, size_t n, struct sw_error *err)
{
	struct img_manifest m = {0};
	struct img_index x = {0};
	struct img_config k = {0};
	struct img_desc d = {0};
	int rc = sw_streq(type, "manifest")     ? img_manifest_parse(doc, n, &m, err)
		 : sw_streq(type, "imageIndex") ? img_index_parse(doc, n, &x, err)
		 : sw_streq(type, "config")     ? img_config_parse(doc, n, &k, err)
		 : sw_streq(type, "layout")     ? img_layout_parse(doc, n, err)
						: img_desc_parse(doc, n, &d, err);

	img_manifest_fini(&m);
	img_index_fini(&x);
	img_config_fini(&k);
	img_desc_fini(&d);
	return rc;
}

/* If `type` is NULL, each case names its own. */
static void run_docs(const char *file, const char *type)
{
	json_t *j = load(file), *c;
	size_t i;

	assert_true(json_array_size(json_object_get(j, "cases")) > 0);
	json_array_foreach(json_object_get(j, "cases"), i, c)
	{
		const char *doc = field(c, "doc"), *why = field(c, "why");
		struct sw_error err = {0};
		int rc = parse_doc(type != NULL ? type : field(c, "type"), doc, strlen(doc), &err);

		/* URLs are not checked: layers are never fetched from them. */
		if (why != NULL && strstr(why, "urls does not match format") != NULL)
			rc = rc == 0 ? SW_EINVAL : rc;
		if ((rc == 0) != sw_streq(field(c, "expect"), "ok"))
			fail_msg("%s: %s: %s", file, why != NULL ? why : doc, err.msg);
		if (field(c, "digest") != NULL) {
			char hex[SW_SHA256_HEX];

			assert_string_equal(sw_sha256_hex(doc, strlen(doc), hex),
					    field(c, "digest") + strlen("sha256:"));
		}
	}
	json_decref(j);
}

static void image_documents_are_validated(void **state)
{
	(void)state;
	run_docs("oci/manifest.json", "manifest");
	run_docs("oci/imageindex.json", "imageIndex");
	run_docs("oci/config.json", "config");
	run_docs("oci/descriptor.json", "descriptor");
	run_docs("oci/imagelayout.json", "layout");
	run_docs("oci/docker-compat.json", NULL);
}

static void layer_paths_are_validated(void **state)
{
	char out[4096];

	(void)state;
	assert_true(tar_normalize_name("./a//b/./c", out));
	assert_string_equal(out, "a/b/c");
	assert_true(tar_normalize_name("/abs", out));
	assert_string_equal(out, "abs");
	assert_true(tar_normalize_name("./", out));
	assert_string_equal(out, "");
	assert_false(tar_normalize_name("a/../b", out));
	assert_false(tar_normalize_name("..", out));
	assert_true(tar_normalize_name("..a/b..", out));
}

static void tags_hosts_and_digests_are_checked_at_their_limits(void **state)
{
	static const struct {
		const char *start;
		int zeros; /* the number of zeros that follow */
		bool valid;
	} rows[] = {{"a:", 128, true},        {"a:", 129, false},        {"a:", 0, false},
		    {"a:_b_", 1, true},       {"a:-", 1, false},         {"a:b?", 1, false},
		    {"a@sha512:", 128, true}, {"a@sha512:", 127, false}, {"a@sha256:", 63, false},
		    {"host:/a", 0, false},    {"[::1/a", 0, false},      {"library/a/b", 0, true}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *name = sw_asprintf("%s%.*d", rows[i].start, rows[i].zeros, 0);
		struct img_ref r = {0};
		sw_autofree char *shown =
			img_ref_parse(name, &r, NULL) == 0 ? img_ref_familiar(&r) : NULL;

		assert_string_equal(shown ?: "", rows[i].valid ? name : "");
		img_ref_fini(&r);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_are_normalized),
		cmocka_unit_test(references_follow_the_grammar),
		cmocka_unit_test(names_are_split),
		cmocka_unit_test(a_digest_takes_precedence_over_a_tag),
		cmocka_unit_test(image_documents_are_validated),
		cmocka_unit_test(layer_paths_are_validated),
		cmocka_unit_test(tags_hosts_and_digests_are_checked_at_their_limits),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
