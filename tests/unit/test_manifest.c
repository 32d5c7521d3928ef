// links: image
/* An image's manifests and configuration are untrusted: every field is checked. */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/manifest.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define DIGEST     "'sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef'"
#define DESCRIPTOR "'mediaType':'a/b','size':1,'digest':" DIGEST
#define MANIFEST   "'schemaVersion':2,'config':{" DESCRIPTOR "},'layers':[{" DESCRIPTOR "}]"
#define CONFIG \
	"'os':'linux','architecture':'arm','rootfs':{'type':'layers','diff_ids':[" DIGEST "]}"

/*
 * Returns a JSON object with the members of `valid`, overridden by those of `change`. Both use
 * single quotes.
 */
static char *make_document(const char *valid, const char *change)
{
	sw_autofree char *text = sw_asprintf("{%s,%s}", valid, change);
	char *result;
	json_t *j;

	for (char *p = text; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	assert_non_null(j = json_loads(text, 0, NULL));
	result = json_dumps(j, 0);
	json_decref(j);
	return result;
}

static bool is_accepted(const char *valid, const char *change)
{
	sw_autofree char *text = make_document(valid, change);
	struct img_manifest m = {0};
	struct img_config c = {0};
	struct img_desc d = {0};
	int rc = sw_streq(valid, CONFIG)     ? img_config_parse(text, strlen(text), &c, NULL)
		 : sw_streq(valid, MANIFEST) ? img_manifest_parse(text, strlen(text), &m, NULL)
					     : img_desc_parse(text, strlen(text), &d, NULL);

	img_manifest_fini(&m);
	img_config_fini(&c);
	img_desc_fini(&d);
	return rc == 0;
}

static void malformed_fields_are_refused(void **state)
{
	static const char *const rows[][3] = {
		/* document, a valid member, an invalid one */
		{DESCRIPTOR, "'size':0", "'size':-1"},
		{DESCRIPTOR, "'size':2", "'size':null"},
		{DESCRIPTOR, "'size':2", "'size':'2'"},
		{DESCRIPTOR, "'mediaType':'A/b+c'", "'mediaType':'a/+b'"},
		{DESCRIPTOR, "'artifactType':'a/b'", "'artifactType':'a/b/c'"},
		{DESCRIPTOR, "'digest':'a+b:C='", "'digest':'a+:c'"},
		{DESCRIPTOR, "'digest':'a:b'", "'digest':'a:../b'"},
		{DESCRIPTOR, "'digest':'other:12'", "'digest':'sha256:12'"},
		{DESCRIPTOR, "'data':'YQ=='", "'data':'a'"},
		{DESCRIPTOR, "'urls':['a']", "'urls':[1]"},
		{DESCRIPTOR, "'platform':null", "'platform':{'os':'linux'}"},
		{MANIFEST, "'schemaVersion':2", "'schemaVersion':1"},
		{MANIFEST, "'subject':null", "'subject':{}"},
		{MANIFEST, "'artifactType':'a/b'", "'artifactType':'a'"},
		{MANIFEST, "'annotations':{'a':'b'}", "'annotations':{'a':1}"},
		{MANIFEST, "'mediaType':null", "'layers':[]"},
		{CONFIG, "'history':null", "'history':{}"},
		{CONFIG, "'config':null", "'config':[]"},
		{CONFIG, "'rootfs':{'type':'layers'}", "'rootfs':{'type':'other'}"},
		{CONFIG, "'created':null", "'rootfs':{'type':'layers','diff_ids':['../a']}"},
		{CONFIG, "'config':{'Env':['A=']}", "'config':{'Env':['A']}"},
		{CONFIG, "'config':{'Env':null}", "'config':{'Env':['=a']}"},
		{CONFIG, "'config':{'Cmd':[]}", "'config':{'Cmd':'a'}"},
		{CONFIG, "'config':{'User':'0'}", "'config':{'User':0}"},
		{CONFIG, "'config':{'Volumes':{'/a':{}}}", "'config':{'Volumes':['/a']}"},
		{CONFIG, "'config':{'Healthcheck':null}",
		 "'config':{'Healthcheck':{'Timeout':-1}}"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		if (!is_accepted(rows[i][0], rows[i][1]))
			fail_msg("%s was refused", rows[i][1]);
		if (is_accepted(rows[i][0], rows[i][2]))
			fail_msg("%s was accepted", rows[i][2]);
	}
}

static void the_closest_platform_is_chosen(void **state)
{
	struct img_desc all[] = {
		{.platform = {"windows", "amd64"}},     {.platform = {"linux", "amd64", "v3"}},
		{.platform = {"linux", "amd64", "v1"}}, {.platform = {"linux", "arm"}},
		{.platform = {"linux", "arm", "v7"}},   {0}};
	const struct img_index index = {all, SW_COUNT(all)}, bare = {&all[5], 1};

	(void)state;
	assert_ptr_equal(img_index_choose(&index, &(struct img_platform){"linux", "amd64"}),
			 &all[2]);
	assert_ptr_equal(img_index_choose(&index, &(struct img_platform){"linux", "arm", "v6"}),
			 &all[3]);
	assert_ptr_equal(img_index_choose(&index, &all[4].platform), &all[4]);
	assert_null(img_index_choose(&index, &(struct img_platform){"linux", "amd64", "v2"}));
	assert_ptr_equal(img_index_choose(&bare, &all[4].platform), &all[5]);
}

static void an_index_is_recognized_by_its_type_or_else_by_its_content(void **state)
{
	static const struct {
		const char *type, *members;
		bool index;
	} rows[] = {
		{IMG_MT_OCI_INDEX "; charset=utf-8", "'a':1", true},
		{IMG_MT_DOCKER_LIST, "'a':1", true},
		{IMG_MT_DOCKER_V2, "'manifests':[]", false},
		{"text/plain", "'mediaType':'" IMG_MT_DOCKER_LIST "'", true},
		{NULL, "'mediaType':'" IMG_MT_OCI_INDEX "'", true},
		{NULL, "'mediaType':'a/b','manifests':[]", false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = make_document("'schemaVersion':2", rows[i].members);

		assert_int_equal(img_is_index(rows[i].type, text, strlen(text)), rows[i].index);
	}
}

static void docker_and_oci_layer_types_are_accepted(void **state)
{
	static const char *const types[] = {
		"application/vnd.oci.image.layer.v1.tar+zstd",
		"application/vnd.oci.image.layer.nondistributable.v1.tar",
		"application/vnd.docker.image.rootfs.diff.tar.gzip",
		"application/vnd.docker.image.rootfs.foreign.diff.tar.zstd",
		"application/octet-stream",
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(types); i++)
		assert_int_equal(img_layer_check(types[i], NULL), 0);
}

static void the_number_of_layers_is_limited(void **state)
{
	sw_auto(sw_buf) struct sw_buf descriptors = SW_BUF_INIT(1 << 20);

	(void)state;
	for (int n = 1; n <= IMG_LAYERS_MAX + 1; n++) {
		sw_buf_adds(&descriptors, ",{" DESCRIPTOR "}");
		if (n >= IMG_LAYERS_MAX) {
			sw_autofree char *layers =
				sw_asprintf("'layers':[%s]", descriptors.data + 1);

			assert_int_equal(is_accepted(MANIFEST, layers), n == IMG_LAYERS_MAX);
		}
	}
}

/*
 * Two parsers could read a repeated key differently, and so see different images under one digest.
 */
static void a_document_is_one_bounded_object_without_repeated_keys(void **state)
{
	sw_autofree char *valid = make_document(DESCRIPTOR, "'size':1");
	sw_autofree char *repeated = sw_asprintf("{\"size\":2,%s", valid + 1),
			 *list = sw_asprintf("[%s]", valid),
			 *padded = sw_asprintf("%*s", IMG_DOC_MAX + 1, valid);
	struct img_desc d = {0};

	(void)state;
	assert_int_equal(img_desc_parse(repeated, strlen(repeated), &d, NULL), SW_EINVAL);
	assert_int_equal(img_desc_parse(list, strlen(list), &d, NULL), SW_EINVAL);
	assert_int_equal(img_desc_parse(padded, IMG_DOC_MAX + 1, &d, NULL), SW_ETOOBIG);
	assert_int_equal(img_desc_parse(padded + 1, IMG_DOC_MAX, &d, NULL), 0);
	img_desc_fini(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(malformed_fields_are_refused),
		cmocka_unit_test(the_closest_platform_is_chosen),
		cmocka_unit_test(an_index_is_recognized_by_its_type_or_else_by_its_content),
		cmocka_unit_test(docker_and_oci_layer_types_are_accepted),
		cmocka_unit_test(the_number_of_layers_is_limited),
		cmocka_unit_test(a_document_is_one_bounded_object_without_repeated_keys),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
