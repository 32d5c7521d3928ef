// links: base
/*
 * Tests the rendering of Go-style templates, including the position and message of each error. In
 * "check mode" (`check_only`), a template is validated before its values are known.
 * The "work limit" is the maximum number of steps that evaluating a template may take.
 */
#include "base/mem.h"
#include "base/str.h"
#include "base/template.h"
#include "base/template_functions.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

/* The field "Unknown" is null. In check mode, null stands for a value that is not yet known. */
static json_t *sample_data(void)
{
	return json_pack("{s:s, s:{s:s}, s:[s,s], s:i, s:{s:s, s:s}, s:n}", "Name", "web", "Sub",
			 "Deep", "x", "List", "a", "b", "N", 3, "Map", "k1", "v1", "k2", "v2",
			 "Unknown");
}

/*
 * Implements the template functions "env" and "secret". Sets `*ret` to "FUNCTION:KEY", or fails if
 * the key is "none". `arg` points to a counter of the calls.
 */
static int fake_lookup(void *arg, const char *function, const char *key, json_t **ret,
		       struct sw_error *err)
{
	++*(unsigned *)arg;
	if (sw_streq(key, "none"))
		return sw_fail(err, SW_ENOTFOUND, "there is no %s \"%s\"", function, key);
	*ret = json_pack("s++", function, ":", key);
	return 0;
}

static const char *const extra_function_names[] = {"env", "secret", NULL};

/* Returns the rendered text or the error message. */
static char *render_or_check(const char *text, bool check_only, unsigned *n_lookups)
{
	const struct template_options options = {.check_only = check_only,
						 .extra_function_names = extra_function_names,
						 .lookup = fake_lookup,
						 .arg = n_lookups};
	struct sw_buf out = SW_BUF_INIT(200);
	struct sw_error err = {0};
	json_t *data = sample_data();
	int rc = template_render_strict(text, &options, data, &out, &err);
	char *s = sw_strdup(rc == 0 ? sw_buf_str(&out) : err.msg);

	json_decref(data);
	sw_buf_fini(&out);
	return s;
}

static void assert_renders(const char *text, const char *expected)
{
	unsigned n_lookups = 0;
	sw_autofree char *rendered = render_or_check(text, false, &n_lookups);
	sw_autofree char *check_result = render_or_check(text, true, &n_lookups);

	assert_string_equal(rendered, expected);
	assert_null(strstr(check_result, "template:")); /* check mode accepts it too */
}

static void assert_render_fails(const char *text, const char *expected)
{
	unsigned n_lookups = 0;
	sw_autofree char *message = render_or_check(text, false, &n_lookups);

	assert_string_equal(message, expected);
}

/*
 * Asserts that the template is refused both when rendered and in check mode, and that check mode
 * performs no lookups.
 */
static void assert_refused_in_both_modes(const char *text, const char *expected)
{
	unsigned n_lookups = 0;
	sw_autofree char *message = render_or_check(text, true, &n_lookups);

	assert_string_equal(message, expected);
	assert_int_equal(n_lookups, 0);
	assert_render_fails(text, expected);
}

static void text_and_fields_are_printed(void **state)
{
	(void)state;
	assert_renders("", "");
	assert_renders("a}}b", "a}}b");
	assert_renders("a {{.Name}} b", "a web b");
	assert_renders("{{ .Sub.Deep }}{{$.Name}}", "xweb");
	assert_renders("{{.N}} {{true}} {{\"q\\\"\\n\"}}{{`r\\n`}}", "3 true q\"\nr\\n");
	assert_renders("a {{- .Name -}} b", "awebb");
	assert_renders("a{{/* b }} */}}c", "ac");
	assert_renders("{{.Map}} {{.List}}", "map[k1:v1 k2:v2] [a b]");
	assert_renders("a {{1 }}", "a 1");
	assert_renders("{{1 -}} {{- 2}}", "12");
	assert_renders("a {{- /* b */ -}} c", "ac");
}

static void pipelines_and_functions_work(void **state)
{
	(void)state;
	assert_renders("{{.Name | upper | lower | title}}", "Web");
	assert_renders("{{index .Map \"k2\"}}{{index .List 1}}{{index .Map \"none\"}}", "v2b");
	assert_renders("{{join .List \"-\"}} {{len .Name}}", "a-b 3");
	assert_renders("{{printf \"%s/%04d/%-4s|%v|%%\" .Name .N \"x\" .List}}",
		       "web/0003/x   |[a b]|%");
	assert_renders("{{printf \"%d%s\" 1}}", "1%!s(MISSING)");
	assert_renders("{{print .Name 1 2 \"b\"}}", "web1 2b");
	assert_renders("{{or \"\" .Name}} {{and .Name \"\"}}{{(eq .Name \"web\")}}", "web true");
	assert_renders("{{println .Name 1}}{{truncate .Name 2}}|{{truncate .Name 9}}",
		       "web 1\nwe|web");
	assert_renders("{{pad .Name 1 2}}|{{pad \"\" 1 2}}|{{pad .Name}}", " web  ||web");
	assert_renders("{{pad .Name 1}}|{{pad .Name -2 -2}}|{{pad .Name 200 200}}", " web|web|web");
	assert_renders("{{len (pad .Name 199 199)}} {{truncate .Name -1}}", "401 web");
	assert_renders("{{printf \"%s|%q|%d\" 1 2 .Name}}", "1|2|web");
	assert_renders("{{printf \"%.3s|%-4.2s|%.2f|%.1000s\" \"abcdef\" \"xyz\" 2 \"a\"}}",
		       "abc|xy  |2.00|%!(BADFORMAT)s");
	assert_renders("{{printf \"%00003d|%000003d\" 1 2}}", "001|%!(BADFORMAT)d");
	assert_renders("{{slice .Name}} {{slice .Name 1 1}}|{{index .Map 1}}", "web |");
	assert_renders("{{ne .Name \"web\"}} {{ne .N 4}} {{not .Name}} {{not \"\"}}",
		       "false true false true");
	assert_renders("{{env \"A\"}} {{\"B\" | secret}}", "env:A secret:B");
	assert_renders("{{env \"A\" | secret}}", "secret:env:A");
}

static void functions_refuse_unsuitable_arguments(void **state)
{
	static const char *const texts[] = {"{{slice .List 2 1}}", "{{slice .N}}",
					    "{{lt \"a\" 1}}"};
	unsigned n_lookups = 0;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		sw_autofree char *result = render_or_check(texts[i], false, &n_lookups);

		assert_non_null(sw_skip_prefix(result, "template:1:3: "));
	}
}

static void values_are_printed_to_a_limited_depth(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(200);
	json_t *value = json_pack("[i[i]]", 1, 2);

	(void)state;
	template_format(value, &b, TEMPLATE_MAX_DEPTH - 1);
	template_format(NULL, &b, 0);
	assert_string_equal(sw_buf_str(&b), "[1 [<no value>]]<no value>");
	json_decref(value);
}

static void branches_and_loops_work(void **state)
{
	(void)state;
	assert_renders("{{if .Name}}y{{else}}n{{end}}", "y");
	assert_renders("{{if eq .Name \"a\"}}1{{else if eq .Name \"web\"}}2{{else}}3{{end}}", "2");
	assert_renders("{{if false}}1{{else if false}}2{{else if false}}3{{else}}4{{end}}", "4");
	assert_renders("{{if true}}1{{else if true}}2{{else}}3{{end}}", "1");
	assert_renders("{{range .List}}[{{.}}]{{end}}", "[a][b]");
	assert_renders("{{range .Map}}[{{.}}]{{end}}", "[v1][v2]");
	assert_renders("{{range .List}}x{{else}}none{{end}}", "xx");
	assert_renders("{{range split \"\" \",\"}}[{{.}}]{{end}}", "[]");
	assert_renders("{{with .Sub}}{{.Deep}}{{$.Name}}{{end}}", "xweb");
	assert_renders("{{with \"\"}}a{{else}}b{{end}}", "b");
	/* Branches that are not taken are not evaluated. */
	assert_renders("{{if false}}{{secret \"none\"}}{{end}}", "");
	assert_renders("{{if false}}{{if secret \"none\"}}{{end}}{{end}}", "");
	assert_renders("{{if false}}{{lt 1 \"a\" | not}}{{end}}", "");
}

static void each_error_includes_its_position(void **state)
{
	(void)state;
	assert_refused_in_both_modes("{{.Nope}}", "template:1:3: can't evaluate field Nope");
	assert_refused_in_both_modes("a\nbc {{ .Sub.Nope }}",
				     "template:2:11: can't evaluate field Nope");
	assert_refused_in_both_modes("{{.Name.X}}", "template:1:8: can't evaluate field X");
	assert_refused_in_both_modes("a {{", "template:1:5: expected a value");
	assert_refused_in_both_modes("{{.Name", "template:1:8: expected }}");
	assert_refused_in_both_modes("{{nope}}", "template:1:3: function \"nope\" not defined");
	assert_refused_in_both_modes("{{upper}}", "template:1:3: wrong number of args for upper");
	assert_refused_in_both_modes("{{if .Name}}", "template:1:13: {{if}} without {{end}}");
	assert_refused_in_both_modes("{{end}}", "template:1:8: unexpected {{end}}");
	assert_refused_in_both_modes("{{\"a}}", "template:1:7: unterminated quoted string");
	assert_refused_in_both_modes("{{/* a }}", "template:1:3: unclosed comment");
	assert_refused_in_both_modes("{{$x}}", "template:1:3: undefined variable \"$x\"");
	assert_refused_in_both_modes("{{env 1}}", "template:1:3: env: expected one string");
	assert_refused_in_both_modes("{{env}}", "template:1:3: env: expected one string");
	assert_refused_in_both_modes("{{.Name .Name}}", "template:1:9: expected }}");
}

static void check_mode_validates_branches_that_are_not_taken(void **state)
{
	unsigned n_lookups = 0;
	sw_autofree char *unknown_field_result =
		render_or_check("{{if false}}{{.Nope}}{{end}}", true, &n_lookups);
	sw_autofree char *unknown_function_result =
		render_or_check("{{range split \"\" \"\"}}{{nope}}{{end}}", true, &n_lookups);
	sw_autofree char *null_value_result =
		render_or_check("{{.Unknown.what.ever}}{{index .Unknown \"x\"}}", true, &n_lookups);

	(void)state;
	assert_string_equal(unknown_field_result, "template:1:15: can't evaluate field Nope");
	assert_string_equal(unknown_function_result,
			    "template:1:24: function \"nope\" not defined");
	assert_null(strstr(null_value_result, "template:"));
	/* Only rendering can detect this error, because it depends on the value. */
	assert_render_fails("{{.Unknown.what}}", "template:1:11: can't evaluate field what");
}

static void check_mode_accepts_expressions_that_depend_on_unknown_values(void **state)
{
	static const char *const texts[] = {
		"{{env .Unknown}}",
		"{{lt .Unknown 1}}",
		"{{(or (env \"A\") \"b\").Field}}",
		"{{range .List}}{{.Field}}{{end}}",
		"{{$a := .Sub}}{{if .Unknown}}{{$a = .Map}}{{end}}{{$a.k1}}",
		"{{$a := .Sub}}{{if .Unknown}}{{$a = .Map}}{{end}}{{$a.Deep}}",
	};
	unsigned n_lookups = 0;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		sw_autofree char *result = render_or_check(texts[i], true, &n_lookups);

		if (strstr(result, "template:") != NULL)
			fail_msg("%s: %s", texts[i], result);
	}
	assert_render_fails("{{env .Unknown}}", "template:1:3: env: expected one string");
	assert_refused_in_both_modes("{{with (.Sub)}}{{.Nope}}{{end}}",
				     "template:1:18: can't evaluate field Nope");
}

static void rendering_fails_if_a_lookup_fails(void **state)
{
	(void)state;
	assert_render_fails("a{{secret \"none\"}}", "template:1:4: there is no secret \"none\"");
}

static void nesting_depth_and_output_size_are_limited(void **state)
{
	struct sw_buf nested_template = SW_BUF_INIT(1 << 16);
	char text[400];

	(void)state;
	memset(text, 'x', sizeof text);
	text[sizeof text - 1] = 0;
	assert_render_fails(text, "template:1:400: the result is longer than 200 bytes");
	strcpy(text + 201, "{{1}}{{nope}}"); /* evaluation stops once the output is full */
	assert_render_fails(text, "template:1:207: the result is too long");
	for (int i = 0; i < 100; i++)
		sw_buf_add_str(&nested_template, "{{if true}}");
	assert_refused_in_both_modes(sw_buf_str(&nested_template),
				     "template:1:171: nested too deeply, or too complex");
	sw_buf_reset(&nested_template);
	sw_buf_add_str(&nested_template, "{{");
	for (int i = 0; i < 100; i++)
		sw_buf_add_char(&nested_template, '(');
	assert_refused_in_both_modes(sw_buf_str(&nested_template),
				     "template:1:18: nested too deeply, or too complex");
	sw_buf_fini(&nested_template);
}

static void a_missing_field_is_an_error_but_a_missing_map_key_is_not(void **state)
{
	struct sw_buf out = SW_BUF_INIT(200);
	struct sw_error err = {0};
	json_t *row =
		json_pack("{ss, s{ss}, sn}", "Name", "web", "Labels", "env", "live", "Update");

	(void)state;
	assert_int_equal(
		template_render("{{.Name}} {{.Labels.zone}} {{.Update.State}}", row, &out, &err),
		0);
	assert_string_equal(sw_buf_str(&out), "web <no value> <no value>");
	assert_int_equal(template_render("{{.Nope}}", row, &out, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "can't evaluate field Nope"));
	assert_int_equal(template_render("{{if false}}{{.Nope}}{{end}}", row, &out, &err), 0);
	assert_int_equal(template_render("{{env \"A\"}}", row, &out, &err), SW_EINVAL);
	assert_string_equal(err.msg,
			    "template:1:3: function \"env\" not defined near \"env \"A\"}}\"");
	sw_buf_fini(&out);
	json_decref(row);
}

static void only_the_branch_that_is_taken_produces_output(void **state)
{
	(void)state;
	assert_renders("{{if .N}}{{.Name}}{{else}}{{.N}}{{end}}", "web");
	assert_renders("{{if -1}}{{-1}}{{end}}", "-1");
	assert_renders("{{if 0}}{{.Name}}{{else}}{{.N}}{{end}}", "3");
	assert_renders("{{if false}}{{if .N}}a{{else}}b{{end}}{{range .List}}c{{end}}{{end}}", "");
	assert_renders("{{if .List}}{{printf \"%q\" .Name}}{{end}}", "\"web\"");
}

static void functions_handle_every_kind_of_argument(void **state)
{
	(void)state;
	assert_renders("{{upper \"ab c\"}} {{lower \"AB C\"}} {{title \"ab c\"}}",
		       "AB C ab c Ab C");
	assert_renders("{{split \"a::b::\" \"::\" | json}}", "[\"a\",\"b\",\"\"]");
	assert_renders("{{len .List}} {{len .Sub}} {{json .Sub}}", "2 1 {\"Deep\":\"x\"}");
	assert_renders("{{and 1 0 2}} {{and 1 2 3}} {{or 0 1 2}} {{or 0 false}}", "0 3 1 false");
	assert_renders("{{.Name | printf \"%s\\t%s\\r\" \"a\"}}", "a\tweb\r");
	assert_renders("{{printf \"%9999999\"}} {{printf \"%\"}}", "%!(BADFORMAT) %!(BADFORMAT)");
	assert_renders("a {{-1}} {{ if true }}b{{ else if env \"none\" }}c{{ end }}d", "a -1 bd");
	assert_renders("{{range .Unknown}}a{{else}}{{.N}}{{end}}{{with 0}}a{{else}}{{.N}}{{end}}",
		       "33");
	assert_renders("{{range split \",,,,,,,,,,,,,,,,,,,,\" \",\"}}{{.}}{{end}}", "");
}

static void malformed_actions_are_refused(void **state)
{
	(void)state;
	assert_refused_in_both_modes("{{upper 1 2}}",
				     "template:1:3: wrong number of args for upper");
	assert_refused_in_both_modes("{{env \"a\" \"b\"}}",
				     "template:1:3: env: expected one string");
	assert_refused_in_both_modes("{{.No_2}}", "template:1:3: can't evaluate field No_2");
	assert_refused_in_both_modes("{{ending}}", "template:1:3: function \"ending\" not defined");
	assert_refused_in_both_modes("{{(1}}", "template:1:5: unclosed left paren");
	assert_refused_in_both_modes("{{1|2}}", "template:1:5: expected a function");
	assert_refused_in_both_modes("{{with 1}}", "template:1:11: {{with}} without {{end}}");
	assert_refused_in_both_modes("{{range .List}}", "template:1:16: {{range}} without {{end}}");
	assert_refused_in_both_modes("{{\"a\\", "template:1:6: unterminated quoted string");
	assert_refused_in_both_modes("{{trueish}}",
				     "template:1:3: function \"trueish\" not defined");
	assert_refused_in_both_modes("{{1 | true}}", "template:1:7: function \"true\" not defined");
	assert_refused_in_both_modes("{{-x}}", "template:1:3: bad number syntax");
	assert_refused_in_both_modes("{{/ a */}}", "template:1:3: expected a value");
	assert_refused_in_both_modes("{{1* a */}}", "template:1:4: expected }}");
	assert_refused_in_both_modes("{{if true}}{{nope}}{{end}}",
				     "template:1:14: function \"nope\" not defined");
	assert_refused_in_both_modes("{{if true}}{{else range 1}}{{end}}",
				     "template:1:19: expected }}");
	assert_refused_in_both_modes("{{if true}}{{end if true}}{{end}}",
				     "template:1:18: expected }}");
	assert_refused_in_both_modes("{{range nope}}{{end}}",
				     "template:1:9: function \"nope\" not defined");
	assert_refused_in_both_modes("{{range .List 1}}{{end}}", "template:1:15: expected }}");
	assert_refused_in_both_modes("{{a := 1}}", "template:1:5: expected a value");
	assert_refused_in_both_modes("{{range $a|$b := .List}}{{end}}",
				     "template:1:9: undefined variable \"$a\"");
	assert_refused_in_both_modes("{{range $a, $b, $c := .List}}{{end}}",
				     "template:1:9: undefined variable \"$a\"");
}

static void the_work_limit_applies_to_loops_without_output(void **state)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(10);
	sw_auto(sw_buf) struct sw_buf comment_loop = SW_BUF_INIT(10000);
	json_t *list = json_array();
	struct sw_error err;

	(void)state;
	for (int i = 0; i < 110000; i++)
		json_array_append_new(list, json_null());
	assert_int_equal(template_render("{{range $}}{{range $}}{{end}}{{end}}", list, &out, &err),
			 SW_EINVAL);
	assert_non_null(strstr(err.msg, "too complex"));
	/* Loops in a branch that is not taken cost nothing. */
	assert_int_equal(template_render("{{if false}}{{range $}}{{range $}}{{end}}{{end}}{{end}}",
					 list, &out, &err),
			 0);
	/* Comments count toward the work limit too. */
	sw_buf_add_str(&comment_loop, "{{range $}}");
	for (int i = 0; i < 10; i++)
		sw_buf_add_str(&comment_loop, "{{/**/}}");
	sw_buf_add_str(&comment_loop, "{{end}}");
	assert_int_equal(template_render(sw_buf_str(&comment_loop), list, &out, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "too complex"));
	json_decref(list);
}

static void an_argument_may_be_negative(void **state)
{
	(void)state;
	assert_renders("{{eq .N -1}} {{print -2 -}} !", "false -2!");
}

static void variables_are_scoped_to_their_block(void **state)
{
	(void)state;
	assert_renders("{{$s := .Sub}}{{$s.Deep}} {{$s | len}}", "x 1");
	assert_renders("{{range $k, $v := .Map}}{{$k}}={{$v}} {{end}}", "k1=v1 k2=v2 ");
	assert_renders("{{range $i, $v := .List}}{{if $i}},{{end}}{{$v}}{{.}}{{end}}", "aa,bb");
	assert_renders("{{range $v := .List}}{{$v}}{{end}}", "ab");
	assert_renders("{{with $s := .Sub}}{{$s.Deep}}{{end}}{{if $n := .N}}{{$n}}{{end}}", "x3");
	assert_renders("{{$a := 1}}{{$ab := 2}}{{if true}}{{$a := 3}}{{$a}}{{end}}{{$a}}", "31");
	assert_renders("{{$a := 1}}{{range .List}}{{$a = .}}{{end}}{{$a}}", "b");
	assert_renders("{{$a := 1}}{{if false}}{{$a = 2}}{{$b := 3}}{{$b}}{{end}}{{$a}}", "1");
	assert_renders("{{$a := 1}}{{if true}}{{$a = .Sub}}{{end}}{{$a.Deep}}", "x");
	assert_refused_in_both_modes("{{if $a := 1}}{{end}}{{$a}}",
				     "template:1:24: undefined variable \"$a\"");
	assert_refused_in_both_modes("{{$a = 1}}", "template:1:3: undefined variable \"$a\"");
	assert_refused_in_both_modes("{{$a, $b := 1}}",
				     "template:1:3: only range can declare two variables");
	assert_renders("{{$a_b := 1}}{{$a_b=23}}{{$a_b}}", "23");
	assert_renders("{{$v := 0}}{{range $v = .List}}{{end}}{{$v}}", "b");
	assert_refused_in_both_modes("{{if false}}{{$b := 1}}{{else}}{{$b}}{{end}}",
				     "template:1:34: undefined variable \"$b\"");
}

static void the_examples_from_the_docker_manual_work(void **state)
{
	static const char *const rows[][2] = {
		{"{{range $p, $conf := .Ports}}{{$p}} -> {{(index $conf 0).HostPort}} {{end}}",
		 "443/tcp -> 8443 80/tcp -> 8080 "},
		{"{{(index (index .Ports \"80/tcp\") 0).HostPort}}", "8080"},
		{"{{index .Ports \"80/tcp\" 0 \"HostPort\"}}", "8080"},
		{"{{slice .ID 0 4}} {{slice .ID 4}} {{slice (split .ID \"c\") 1}}",
		 "abcd ef [def]"},
		{"{{gt (len .Ports) 1}} {{lt 2 2}} {{le 2 2}} {{ge \"a\" \"b\"}}",
		 "true false true false"},
		{"{{eq .ID \"x\" \"abcdef\"}} {{eq .ID \"x\" \"y\"}}", "true false"},
	};
	json_t *data = json_pack("{ss, s{s[{ss}], s[{ss}]}}", "ID", "abcdef", "Ports", "80/tcp",
				 "HostPort", "8080", "443/tcp", "HostPort", "8443");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(200);

		assert_int_equal(template_render(rows[i][0], data, &out, NULL), 0);
		assert_string_equal(sw_buf_str(&out), rows[i][1]);
	}
	json_decref(data);
	assert_render_fails("{{lt 1 \"a\"}}", "template:1:3: invalid arguments for lt");
	assert_render_fails("{{slice \"ab\" 1 3}}", "template:1:3: invalid arguments for slice");
}

static void the_size_of_values_and_the_number_of_variables_are_limited(void **state)
{
	sw_auto(sw_buf) struct sw_buf declarations = SW_BUF_INIT(1000);

	(void)state;
	/* Each call to the json function doubles the number of backslashes. */
	assert_render_fails(
		"{{$a := `a`}}{{range split `,,,,,,,,,,,,,,,,,,,,,,,,` `,`}}{{$a = json "
		"$a}}{{end}}",
		"template:1:67: an argument of json is too long");
	/* A single operation on a large value uses up a large part of the work limit. */
	assert_render_fails(
		"{{$a := `a`}}{{range split `,,,,,,,,,,,,,,,,,` `,`}}{{$a = print $a "
		"$a}}{{end}}{{range split `,,,,,,,,,` `,`}}{{if split $a `a`}}{{end}}{{end}}",
		"template:1:130: too complex to evaluate");
	assert_render_fails("{{$a := `a`}}{{range split `,,,,,,,,,,,,,,,,,,,` `,`}}{{$a = print $a "
			    "$a}}{{end}}{{range split `,,,,,,,,,,,,,,,,,,,` `,`}}{{if eq $a $a $a "
			    "$a}}{{end}}{{end}}",
			    "template:1:128: too complex to evaluate");
	for (int i = 0; i < 33; i++)
		sw_buf_add_str(&declarations, "{{$a:=1}}");
	assert_refused_in_both_modes(sw_buf_str(&declarations),
				     "template:1:291: too many variables");
}

static void templates_exactly_at_the_limits_are_accepted(void **state)
{
	sw_auto(sw_buf) struct sw_buf declarations = SW_BUF_INIT(1000);

	(void)state;
	for (int i = 0; i < 32; i++)
		sw_buf_add_str(&declarations, "{{$a:=1}}");
	sw_buf_add_str(&declarations, "{{$a = 2}}{{$a}}");
	assert_renders(sw_buf_str(&declarations), "2");
	/* A loop's variables count toward the limit of 32 once, not once per iteration. */
	assert_renders("{{range $i, $v := split `,,,,,,,,,,,,,,,,,,,,` `,`}}{{$v}}{{end}}", "");
	assert_renders("{{$a := `a`}}{{range split `,,,,,,,,,,,,,,,,,,,` `,`}}{{$a = print $a "
		       "$a}}{{end}}{{len $a}}",
		       "1048576");
}

/* The sanitizer's strstr() measures the whole text each time, so a long split would take minutes. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
	return "intercept_strstr=0";
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(text_and_fields_are_printed),
		cmocka_unit_test(pipelines_and_functions_work),
		cmocka_unit_test(functions_refuse_unsuitable_arguments),
		cmocka_unit_test(values_are_printed_to_a_limited_depth),
		cmocka_unit_test(branches_and_loops_work),
		cmocka_unit_test(the_size_of_values_and_the_number_of_variables_are_limited),
		cmocka_unit_test(templates_exactly_at_the_limits_are_accepted),
		cmocka_unit_test(the_examples_from_the_docker_manual_work),
		cmocka_unit_test(variables_are_scoped_to_their_block),
		cmocka_unit_test(each_error_includes_its_position),
		cmocka_unit_test(check_mode_validates_branches_that_are_not_taken),
		cmocka_unit_test(check_mode_accepts_expressions_that_depend_on_unknown_values),
		cmocka_unit_test(rendering_fails_if_a_lookup_fails),
		cmocka_unit_test(nesting_depth_and_output_size_are_limited),
		cmocka_unit_test(a_missing_field_is_an_error_but_a_missing_map_key_is_not),
		cmocka_unit_test(only_the_branch_that_is_taken_produces_output),
		cmocka_unit_test(functions_handle_every_kind_of_argument),
		cmocka_unit_test(malformed_actions_are_refused),
		cmocka_unit_test(the_work_limit_applies_to_loops_without_output),
		cmocka_unit_test(an_argument_may_be_negative),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
