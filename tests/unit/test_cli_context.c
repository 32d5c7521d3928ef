// links: cli
/*
 * Tests an operator's contexts. A context is a file that holds a cluster's addresses and the
 * credentials for that cluster. Contexts are kept in the user's configuration directory.
 */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/context.h"
#include "cli/tunnel/saved.h"
#include "proto/pki/pki.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

static char config_home[] = "/tmp/test_cli_context.XXXXXX";

static int setup(void **state)
{
	(void)state;
	return mkdtemp(config_home) != NULL ? setenv("XDG_CONFIG_HOME", config_home, 1) : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(config_home, &err);
}

/*
 * Returns the text of a new context whose certificate has the given lifetime. The caller frees
 * the text.
 */
static char *make_context(int64_t lifetime_ms)
{
	sw_autofree char *csr = NULL;
	char *ca_key = NULL;
	struct context c = {.addresses = sw_strv_add(sw_strv_add(NULL, "n1:2377"), "n2:2377")};
	struct sw_error err;
	char *text;

	assert_int_equal(pki_new_root("c", &c.ca, &ca_key, &err), 0);
	assert_int_equal(pki_new_key_and_csr(&c.key, &csr, &err), 0);
	assert_int_equal(pki_sign(c.ca, ca_key, csr, "alice", PKI_OU_OPERATOR, "c", lifetime_ms,
				  &c.cert, &err),
			 0);
	text = context_serialize(&c);
	pki_free_secret(ca_key);
	context_fini(&c);
	return text;
}

static void a_saved_context_is_readable_only_by_its_owner(void **state)
{
	sw_autofree char *text = make_context(60 * 1000), *path = context_path("lab"),
			 *serialized = NULL;
	struct context c;
	struct sw_error err;
	struct stat st;

	(void)state;
	assert_int_equal(context_save("lab", text, &err), 0);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_int_equal(context_load("lab", &c, &err), 0);
	assert_string_equal(c.addresses[1], "n2:2377");
	serialized = context_serialize(&c);
	assert_string_equal(serialized, text);
	context_fini(&c);
}

static void expect_the_same_with_windows_line_ends(const char *text, const struct context *clean)
{
	sw_auto(sw_buf) struct sw_buf saved = SW_BUF_INIT(1 << 16);
	sw_auto(context) struct context c = {0};
	struct sw_error err;

	for (const char *p = text; *p != 0; p++)
		sw_buf_addf(&saved, "%s%c", *p == '\n' ? "\r" : "", *p);
	assert_int_equal(context_parse(sw_buf_str(&saved), &c, &err), 0);
	assert_string_equal(c.addresses[0], clean->addresses[0]);
}

static void a_context_needs_an_address_two_certificates_and_a_key(void **state)
{
	/*
	 * Each letter stands for a part of the file: a = address, e = empty address, r = root
	 * certificate, c = certificate, k = key, o = another key, t = truncated certificate.
	 */
	static const struct {
		const char *letters;
		int rc;
	} rows[] = {{"kraec", 0},       {"arckc", 0},        {"arcko", 0},
		    {"arckt", 0},       {"rck", SW_EINVAL},  {"erck", SW_EINVAL},
		    {"ark", SW_EINVAL}, {"arkt", SW_EINVAL}, {"ak", SW_EINVAL}};
	sw_autofree char *text = make_context(3600 * 1000), *csr = NULL, *other_key = NULL;
	struct context complete_context;
	struct sw_error err;

	(void)state;
	assert_int_equal(pki_new_key_and_csr(&other_key, &csr, &err), 0);
	text[strlen(text) - 1] = 0; /* the final newline is optional */
	assert_int_equal(context_parse(text, &complete_context, &err), 0);
	expect_the_same_with_windows_line_ends(text, &complete_context);
	sw_autofree char *key = sw_asprintf("%s\n", complete_context.key);
	const char *const parts[] = {['a'] = "address n1:2377\n",
				     ['e'] = "address \n",
				     ['r'] = complete_context.ca,
				     ['c'] = complete_context.cert,
				     ['k'] = key,
				     ['o'] = other_key,
				     ['t'] = "-----BEGIN CERTIFICATE-----\n"};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 16);
		struct context c = {0};

		for (const char *p = rows[i].letters; *p != 0; p++)
			sw_buf_add_str(&b, parts[(int)*p]);
		assert_int_equal(context_parse(sw_buf_str(&b), &c, &err), rows[i].rc);
		if (rows[i].rc == 0)
			assert_int_equal(sw_strv_len(c.addresses), 1);
		else
			assert_non_null(sw_skip_prefix(err.msg, "not a context"));
		context_fini(&c);
	}
	context_fini(&complete_context);
}

static void a_context_name_has_at_most_64_characters(void **state)
{
	sw_autofree char *name = sw_asprintf("%065d", 0);

	(void)state;
	assert_false(context_name_is_valid(name));
	assert_true(context_name_is_valid(name + 1));
}

static void the_context_directory_follows_the_xdg_specification(void **state)
{
	static const char *const rows[][2] = {{"/xdg", "/xdg/swarm"},
					      {"relative", "/home/ann/.config/swarm"},
					      {"", "/home/ann/.config/swarm"}};

	(void)state;
	setenv("HOME", "/home/ann", 1);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		setenv("XDG_CONFIG_HOME", rows[i][0], 1);
		sw_autofree char *directory = saved_config_dir();
		assert_string_equal(directory, rows[i][1]);
	}
	unsetenv("HOME");
	sw_autofree char *dir_without_home = saved_config_dir();
	setenv("XDG_CONFIG_HOME", config_home, 1);
	assert_string_equal(dir_without_home, "/.config/swarm");
}

static void invalid_contexts_are_refused(void **state)
{
	sw_autofree char *expired_text = make_context(-60 * 1000), *text = make_context(60 * 1000);
	struct context c;
	struct sw_error err;

	(void)state;
	assert_int_not_equal(context_parse(expired_text, &c, &err), 0);
	assert_non_null(strstr(err.msg, "swarmctl operator renew"));
	*strstr(strstr(text, "PRIVATE KEY") - 20, "-----BEGIN") = 0; /* removes the private key */
	assert_int_equal(context_parse(text, &c, &err), SW_EINVAL);
	assert_int_equal(context_save("../lab", text, &err), SW_EINVAL);
}

static void the_current_context_is_remembered(void **state)
{
	struct sw_error err;

	(void)state;
	sw_autofree char *initial_name = context_read_current_name();
	assert_string_equal(initial_name, "");
	assert_int_equal(context_use("lab", &err), 0);
	sw_autofree char *name = context_read_current_name();
	assert_string_equal(name, "lab");
}

static void the_warning_comes_in_proportion_to_the_lifetime(void **state)
{
	static const struct {
		int64_t life_h, notice_h;
	} cases[] = {{8760, 720}, {2160, 540}, {12, 3}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *text = make_context(cases[i].life_h * 3600000);
		sw_auto(context) struct context c = {0};
		struct pki_cert_info info;

		assert_int_equal(context_parse(text, &c, NULL), 0);
		assert_int_equal(pki_cert_info_from_pem(c.cert, &info, NULL), 0);
		int64_t due_ms = info.not_after_ms - cases[i].notice_h * 3600000;
		sw_autofree char *warning = context_expiry_warning(&c, due_ms + 60000);

		assert_null(context_expiry_warning(&c, due_ms - 60000));
		assert_non_null(strstr(warning, "swarmctl operator renew"));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_warning_comes_in_proportion_to_the_lifetime),
		cmocka_unit_test(a_saved_context_is_readable_only_by_its_owner),
		cmocka_unit_test(a_context_needs_an_address_two_certificates_and_a_key),
		cmocka_unit_test(a_context_name_has_at_most_64_characters),
		cmocka_unit_test(the_context_directory_follows_the_xdg_specification),
		cmocka_unit_test(invalid_contexts_are_refused),
		cmocka_unit_test(the_current_context_is_remembered),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
