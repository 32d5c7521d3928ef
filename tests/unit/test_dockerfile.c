// links: front
/*
 * Tests the Dockerfile parser, with BuildKit's parser as the reference.
 *
 * Parsing has two steps. The text becomes a bld_dockerfile, which has one node per instruction. The
 * nodes are then validated and grouped into the stages of a bld_program. ("bld" is short for
 * "builder".)
 */
#include "base/buf.h"
#include "base/fs.h"
#include "runtime/builder/front/program.h"
#include "tests/unit/dockerfile_cases.h"

#include <dirent.h>

/* ---- the parser ---- */

static void append_quoted(struct sw_buf *b, const char *s)
{
	sw_buf_add_char(b, '"');
	for (; *s != 0; s++) {
		if (*s == '"' || *s == '\\')
			sw_buf_add_char(b, '\\');
		/* The string below pairs each control character with its escape letter. */
		const char *escape_pair = *s != 0 ? strchr("\bb\ff\nn\rr\tt", *s) : NULL;

		if (escape_pair != NULL && *s < ' ')
			sw_buf_addf(b, "\\%c", escape_pair[1]);
		else
			sw_buf_add_char(b, *s);
	}
	sw_buf_add_char(b, '"');
}

/*
 * Appends an instruction as an S-expression, in the format of the reference parser. The "trigger"
 * of an ONBUILD instruction is the instruction that it wraps.
 */
static void dump_node(struct sw_buf *b, const struct bld_ast_node *node)
{
	bool has_pairs = strcasecmp(node->name, "env") == 0 || strcasecmp(node->name, "label") == 0;

	sw_buf_add_char(b, '(');
	for (const char *s = node->name; *s != 0; s++)
		sw_buf_add_char(b, (char)(*s >= 'A' && *s <= 'Z' ? *s | 0x20 : *s));
	for (size_t i = 0; i < sw_strv_len(node->flags); i++) {
		sw_buf_add_str(b, i == 0 ? " [" : " ");
		append_quoted(b, node->flags[i]);
	}
	sw_buf_add_str(b, node->flags != NULL ? "]" : "");
	for (size_t i = 0; i < sw_strv_len(node->args); i++) {
		sw_buf_add_char(b, ' ');
		append_quoted(b, node->args[i]);
		if (has_pairs && i % 2 == 1)
			sw_buf_add_str(b, node->pair_form == BLD_PAIR_EQUALS ? " \"=\"" : " \"\"");
	}
	if (node->onbuild_trigger != NULL) {
		sw_buf_add_char(b, ' ');
		dump_node(b, node->onbuild_trigger);
	}
	sw_buf_add_char(b, ')');
}

static char *dump_file(const struct bld_dockerfile *f)
{
	struct sw_buf b = SW_BUF_INIT(1 << 20);

	for (size_t i = 0; i < f->n_nodes; i++) {
		if (i > 0)
			sw_buf_add_char(&b, '\n');
		dump_node(&b, &f->nodes[i]);
	}
	return sw_buf_take(&b);
}

/*
 * The reference parser accepts \u0000 in an argument. Our parser refuses it, because an argument
 * cannot contain a NUL byte. This function checks that `text` is refused, and then truncates `text`
 * and `expected` before the line with the NUL.
 */
static void truncate_before_nul_line(char *text, size_t *len, char *expected)
{
	char *text_line = strstr(text, "\\u0000");
	char *expected_line = strstr(expected, "\\x00");
	struct bld_dockerfile f;
	struct sw_error err;

	assert_non_null(text_line);
	assert_non_null(expected_line);
	assert_int_equal(bld_dockerfile_parse(text, *len, &f, NULL, &err), SW_EINVAL);
	while (text_line > text && text_line[-1] != '\n')
		text_line--;
	while (expected_line > expected && expected_line[-1] != '\n')
		expected_line--;
	*text_line = *expected_line = 0;
	*len = strlen(text);
}

static void the_parser_agrees_with_the_reference_dumps(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/dockerfile/parser", SW_CASES_DIR);
	DIR *d = opendir(dir);
	int n_cases = 0;

	(void)state;
	if (d == NULL)
		skip_for_missing_path(dir);
	for (struct dirent *entry; (entry = readdir(d)) != NULL;) {
		sw_autofree char *input_path = sw_asprintf("%s/%s/Dockerfile", dir, entry->d_name);
		sw_autofree char *result_path = sw_asprintf("%s/%s/result", dir, entry->d_name);
		sw_autofree char *text = NULL, *expected = NULL, *actual = NULL;
		struct bld_dockerfile f;
		struct sw_error err;
		size_t len;

		if (*entry->d_name == '.')
			continue;
		assert_int_equal(sw_read_file(input_path, 1 << 20, &text, &len, &err), 0);
		assert_int_equal(sw_read_file(result_path, 1 << 20, &expected, NULL, &err), 0);
		if (sw_streq(entry->d_name, "json"))
			truncate_before_nul_line(text, &len, expected);
		if (bld_dockerfile_parse(text, len, &f, NULL, &err) != 0)
			fail_msg("%s: %s", entry->d_name, err.msg);
		actual = dump_file(&f);
		expected[strcspn(expected, "\r")] = 0;
		for (size_t k = strlen(expected); k > 0 && expected[k - 1] == '\n';)
			expected[--k] = 0;
		if (!sw_streq(actual, expected))
			fail_msg("%s:\n%s\n--- expected\n%s", entry->d_name, actual, expected);
		bld_dockerfile_fini(&f);
		n_cases++;
	}
	closedir(d);
	assert_true(n_cases > 10);
}

/* ---- instructions, converted to the JSON format of the reference cases ---- */

static json_t *strings_to_json(char **strv, size_t from, size_t to)
{
	json_t *array = json_array();

	for (size_t i = from; i < to; i++)
		json_array_append_new(array, json_string(strv[i]));
	return array;
}

static json_t *pairs_to_json(char **strv)
{
	json_t *array = json_array();

	for (size_t i = 0; strv[i] != NULL; i += 2)
		json_array_append_new(array, strings_to_json(strv, i, i + 2));
	return array;
}

static void set_string_field(json_t *object, const char *key, const char *value)
{
	if (value != NULL)
		json_object_set_new(object, key, json_string(value));
}

static void set_copy_fields(json_t *object, const struct bld_instr *instr)
{
	char **args = instr->node->args;
	size_t n_args = sw_strv_len(args);
	json_t *heredocs = json_array(), *sources = json_array();

	for (size_t k = 0; k + 1 < n_args; k++) {
		int heredoc = bld_heredoc_index(instr->node, k);

		if (heredoc < 0)
			json_array_append_new(sources, json_string(args[k]));
		else
			json_array_append_new(heredocs,
					      json_pack("{s:s, s:s}", "data",
							instr->node->heredocs[heredoc].text, "path",
							instr->node->heredocs[heredoc].name));
	}
	set_string_field(object, "dest", args[n_args - 1]);
	set_string_field(object, "from",
			 sw_is_empty(instr->flag_values[BLD_FLAG_FROM])
				 ? NULL
				 : instr->flag_values[BLD_FLAG_FROM]);
	set_string_field(object, "chown", instr->flag_values[BLD_FLAG_CHOWN]);
	set_string_field(object, "chmod", instr->flag_values[BLD_FLAG_CHMOD]);
	if (bld_instr_flag_is_true(instr, BLD_FLAG_LINK))
		json_object_set_new(object, "link", json_true());
	json_object_set_new(object, "sources",
			    json_array_size(sources) > 0 ? json_incref(sources) : json_null());
	if (json_array_size(heredocs) > 0)
		json_object_set(object, "heredocs", heredocs);
	json_decref(heredocs);
	json_decref(sources);
}

static void set_run_fields(json_t *object, const struct bld_instr *instr)
{
	static const struct {
		enum bld_flag flag;
		const char *name;
	} compared_flags[] = {{BLD_FLAG_MOUNT, "mount"},
			      {BLD_FLAG_NETWORK, "network"},
			      {BLD_FLAG_SECURITY, "security"}};
	json_t *files = json_array(), *used_flags = json_array();

	for (size_t k = 0; k < instr->node->n_heredocs; k++)
		json_array_append_new(files,
				      json_pack("{s:s, s:s}", "name", instr->node->heredocs[k].name,
						"data", instr->node->heredocs[k].text));
	for (size_t k = 0; k < SW_COUNT(compared_flags); k++)
		if (instr->flag_values[compared_flags[k].flag] != NULL)
			json_array_append_new(used_flags, json_string(compared_flags[k].name));
	if (json_array_size(files) > 0)
		json_object_set(object, "files", files);
	if (json_array_size(used_flags) > 0)
		json_object_set(object, "flags", used_flags);
	json_decref(files);
	json_decref(used_flags);
}

static void set_healthcheck_fields(json_t *object, const struct bld_instr *instr)
{
	char **args = instr->node->args;
	json_t *health = json_object(), *test;

	if (strcasecmp(args[0], "NONE") == 0) {
		test = json_pack("[s]", "NONE");
	} else {
		test = json_array();
		json_array_append_new(test,
				      json_string(instr->node->is_json ? "CMD" : "CMD-SHELL"));
		json_t *rest = strings_to_json(args, 1, sw_strv_len(args));
		json_array_extend(test, rest);
		json_decref(rest);
	}
	json_object_set_new(health, "test", test);
	const struct {
		const char *key;
		uint64_t value;
	} options[] = {{"interval_ns", instr->health.interval_ns},
		       {"timeout_ns", instr->health.timeout_ns},
		       {"start_period_ns", instr->health.start_period_ns},
		       {"start_interval_ns", instr->health.start_interval_ns},
		       {"retries", (uint64_t)instr->health.retries}};
	for (size_t k = 0; k < SW_COUNT(options); k++)
		if (options[k].value != 0)
			json_object_set_new(health, options[k].key,
					    json_integer((json_int_t)options[k].value));
	json_object_set_new(object, "health", health);
}

static int compare_strings(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static json_t *build_args_to_json(char **args)
{
	json_t *out = json_array();

	for (; *args != NULL; args++) {
		const char *equals_sign = strchr(*args, '=');
		sw_autofree char *key = sw_strndup(*args, strcspn(*args, "="));

		json_array_append_new(out, json_pack("{s:s, s:s?}", "key", key, "value",
						     equals_sign != NULL ? equals_sign + 1 : NULL));
	}
	return out;
}

static json_t *instr_to_json(const struct bld_instr *instr)
{
	json_t *object = json_pack("{s:s}", "name", instr->node->name);
	char **args = instr->node->args;
	size_t n_args = sw_strv_len(args);
	sw_autofree char *trigger = NULL;

	switch (instr->kind) {
	case BLD_CMD:
	case BLD_ENTRYPOINT:
	case BLD_RUN:
		json_object_set_new(object, "cmd", strings_to_json(args, 0, n_args));
		json_object_set_new(object, "shell_form", json_boolean(!instr->node->is_json));
		if (instr->kind == BLD_RUN)
			set_run_fields(object, instr);
		break;
	case BLD_ADD:
	case BLD_COPY:
		set_copy_fields(object, instr);
		break;
	case BLD_ENV:
	case BLD_LABEL:
		json_object_set_new(object, instr->kind == BLD_ENV ? "env" : "labels",
				    pairs_to_json(args));
		break;
	case BLD_EXPOSE:
		qsort(args, n_args, sizeof *args, compare_strings);
		json_object_set_new(object, "ports", strings_to_json(args, 0, n_args));
		break;
	case BLD_VOLUME:
		json_object_set_new(object, "volumes", strings_to_json(args, 0, n_args));
		break;
	case BLD_SHELL:
		json_object_set_new(object, "shell", strings_to_json(args, 0, n_args));
		break;
	case BLD_ARG:
		json_object_set_new(object, "args", build_args_to_json(args));
		break;
	case BLD_HEALTHCHECK:
		set_healthcheck_fields(object, instr);
		break;
	case BLD_ONBUILD:
		trigger = bld_instr_onbuild_trigger(instr);
		set_string_field(object, "expression", trigger);
		break;
	default:
		set_string_field(object,
				 instr->kind == BLD_MAINTAINER   ? "maintainer"
				 : instr->kind == BLD_WORKDIR    ? "path"
				 : instr->kind == BLD_STOPSIGNAL ? "signal"
								 : "user",
				 args[0]);
	}
	return object;
}

/*
 * Removes the leading tabs from the <<- heredocs of an expected RUN command. Our parser strips
 * these tabs, whereas the reference parser leaves them for a later step.
 */
static void strip_heredoc_tabs(const struct bld_instr *instr, json_t *command)
{
	json_t *files = json_object_get(command, "files"), *file;
	size_t k;

	json_array_foreach (files, k, file) {
		struct sw_buf b = SW_BUF_INIT(1 << 20);
		const char *data = json_string_value(json_object_get(file, "data"));

		if (k >= instr->node->n_heredocs || !instr->node->heredocs[k].strip_tabs)
			continue;
		for (const char *s = data; *s != 0; s++)
			if (*s != '\t' || (s != data && s[-1] != '\n' && s[-1] != '\t'))
				sw_buf_add_char(&b, *s);
		json_object_set_new(file, "data", json_string(sw_buf_str(&b)));
		sw_buf_fini(&b);
	}
}

/* Removes nulls and empty lists, which are equivalent to missing members here. */
static void drop_empty_members(json_t *json)
{
	const char *key;
	json_t *value;
	void *tmp;

	json_object_foreach_safe (json, tmp, key, value)
		if (json_is_null(value) || (json_is_array(value) && json_array_size(value) == 0))
			json_object_del(json, key);
}

static void assert_stages_equal(const char *case_name, const struct bld_program *program,
				json_t *expected)
{
	assert_int_equal(program->n_stages, json_array_size(expected));
	for (size_t i = 0; i < program->n_stages; i++) {
		json_t *expected_stage = json_array_get(expected, i),
		       *expected_commands = json_object_get(expected_stage, "commands");
		const struct bld_stage *stage = &program->stages[i];

		assert_string_equal(stage->base, string_field(expected_stage, "base"));
		assert_string_equal(stage->name != NULL ? stage->name : "",
				    string_field(expected_stage, "name") != NULL
					    ? string_field(expected_stage, "name")
					    : "");
		assert_string_equal(stage->platform != NULL ? stage->platform : "",
				    string_field(expected_stage, "platform") != NULL
					    ? string_field(expected_stage, "platform")
					    : "");
		assert_int_equal(stage->n_instrs, json_array_size(expected_commands));
		for (size_t k = 0; k < stage->n_instrs; k++) {
			json_t *actual = instr_to_json(&stage->instrs[k]),
			       *expected_command = json_array_get(expected_commands, k);

			drop_empty_members(actual);
			drop_empty_members(expected_command);
			strip_heredoc_tabs(&stage->instrs[k], expected_command);
			if (!json_equal(actual, expected_command))
				fail_msg("%s: %s\n--- expected %s", case_name,
					 json_dumps(actual, JSON_SORT_KEYS),
					 json_dumps(expected_command, JSON_SORT_KEYS));
			json_decref(actual);
		}
	}
}

static void run_instruction_case(const json_t *test_case)
{
	sw_autofree char *text = sw_asprintf("%s%s",
					     string_field(test_case, "stage_prefix") != NULL
						     ? string_field(test_case, "stage_prefix")
						     : "",
					     string_field(test_case, "dockerfile"));
	struct bld_dockerfile f = {0};
	struct bld_program p = {0};
	struct sw_error err = {0};
	bool expect_ok = sw_streq(string_field(test_case, "expect"), "ok");
	const char *expected = string_field(test_case, "error_contains") != NULL
				       ? string_field(test_case, "error_contains")
				       : string_field(test_case, "error");
	int rc = bld_dockerfile_parse(text, strlen(text), &f, NULL, &err);

	if (rc == 0)
		rc = bld_program_from_dockerfile(&f, &p, NULL, &err);
	if ((rc == 0) != expect_ok)
		fail_msg("%s: returned %d (%s)", string_field(test_case, "name"), rc, err.msg);
	if (!expect_ok && expected != NULL) {
		const char *line_prefix = strstr(expected, "on line ");
		const char *colon = line_prefix != NULL ? strstr(line_prefix, ": ") : NULL;
		/*
		 * The error for an unknown instruction suggests a similar one. For "AS", ADD and
		 * ARG are equally good, so we may choose differently from BuildKit. Suggestions
		 * that begin with "A" or "a" are therefore not compared.
		 */
		const char *suggestion = strstr(expected, " (did you mean A");
		sw_autofree char *message = sw_strdup(colon != NULL ? colon + 2 : expected);

		if (suggestion != NULL)
			message[strcspn(message, "(") - 1] = 0;
		if (strchr(message, '(') != NULL && strstr(message, "did you mean a") != NULL)
			message[strcspn(message, "(") - 1] = 0;
		if (strstr(err.msg, message) == NULL)
			fail_msg("%s: got \"%s\", expected \"%s\"", string_field(test_case, "name"),
				 err.msg, message);
	}
	if (expect_ok) {
		const char *expected_dump = string_field(test_case, "dump");
		sw_autofree char *actual = dump_file(&f);
		json_t *warnings = json_object_get(test_case, "warnings"), *warning;
		size_t k;

		if (expected_dump != NULL && !sw_streq(actual, expected_dump))
			fail_msg("%s:\n%s\n--- expected\n%s", string_field(test_case, "name"),
				 actual, expected_dump);
		assert_int_equal(p.n_global_args > 0 ? 1 : 0,
				 json_array_size(json_object_get(test_case, "meta_args")) > 0 ? 1
											      : 0);
		assert_stages_equal(string_field(test_case, "name"), &p,
				    json_object_get(test_case, "stages"));
		assert_int_equal(f.warnings.n_items, json_array_size(warnings));
		json_array_foreach (warnings, k, warning)
			assert_string_equal(f.warnings.items[k].text, json_string_value(warning));
	}
	bld_program_fini(&p);
	bld_dockerfile_fini(&f);
}

static void run_instruction_cases(const char *file)
{
	json_t *json = load_cases(file), *test_case;
	size_t i;

	json_array_foreach (json_object_get(json, "cases"), i, test_case)
		run_instruction_case(test_case);
	json_decref(json);
}

static void instructions_are_parsed_as_in_buildkit(void **state)
{
	(void)state;
	run_instruction_cases("instructions.json");
}

static void whole_dockerfiles_are_parsed_as_in_buildkit(void **state)
{
	(void)state;
	run_instruction_cases("frontend.json");
}

static void invalid_files_are_refused(void **state)
{
	(void)state;
	run_instruction_cases("errors.json");
}

static void edge_cases_give_the_expected_instruction_or_error(void **state)
{
	static const char *const rows[][2] = {
		/*
		 * Each row has a Dockerfile and the expected result: either the dump of the last
		 * instruction, or an error message.
		 */
		{"FROM a AS Zz09-_.", "(from \"a\" \"AS\" \"Zz09-_.\")"},
		{"FROM a\rAS\rb", "(from \"a\" \"AS\" \"b\")"},
		{"FROM a\nCOPY --chown='a b'\\c -x y", "(copy [\"--chown=a bc\"] \"-x\" \"y\")"},
		{"FROM a\nCOPY --chown=\"a'b\" x y", "(copy [\"--chown=a'b\"] \"x\" \"y\")"},
		{"FROM a\nCOPY --chown=a\\ b x y", "(copy [\"--chown=a b\"] \"x\" \"y\")"},
		{"FROM a\nRUN a \\<<E", "(run \"a \\\\<<E\")"},
		{"FROM a\n\\\nUSER b\n\\\n", "(user \"b\")"},
		{"FROM a\nRUN [\"a\", \" <<E \"]", "(run \"a\" \" <<E \")"},
		{"FROM a\nRUN a <<<E << \\<<E 1234567<<E",
		 "(run \"a <<<E << \\\\<<E 1234567<<E\")"},
		{"FROM a\nRUN a <<E 'b", "(run \"a <<E 'b\")"},
		{"FROM a\nADD <<E /\nE2\nE", "(add \"<<E\" \"/\")"},
		{"#escape:`\nFROM \\\na", "(from \"a\")"},
		{"#escape=\nFROM a", "(from \"a\")"},
		{"# ESCAPE=`\n# Escape=`", "only one escape parser directive can be used"},
		{"xescape=`\nFROM a", "unknown instruction: xescape=`"},
		{"FROM a\n\xef\xbb\xbfRUN a", "unknown instruction: \xef\xbb\xbfRUN"},
		{"ARG a", "no build stage: the Dockerfile has no FROM"},
		{"FROM a\nONBUILD", "ONBUILD requires at least one argument"},
		{"FROM a AS b:", "invalid name for build stage: \"b:\", name can't start with a "
				 "number or contain symbols"},
		{"FROM a AS b~", "invalid name for build stage: \"b~\", name can't start with a "
				 "number or contain symbols"},
		{"FROM a AS ~", "invalid name for build stage: \"~\", name can't start with a "
				"number or contain symbols"},
		{"ad a", "unknown instruction: ad (did you mean add?)"},
		{"zun a", "unknown instruction: zun (did you mean run?)"},
		{"WORKDIRXX a", "unknown instruction: WORKDIRXX (did you mean WORKDIR?)"},
		{"XXXWORKDIR a", "unknown instruction: XXXWORKDIR"},
		{"FROM a\nHEALTHCHECK --timeout=1ms --interval=0 CMD a",
		 "(healthcheck [\"--timeout=1ms\" \"--interval=0\"] \"CMD\" \"a\")"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf result = SW_BUF_INIT(1000);
		struct bld_program p = {0};
		struct bld_dockerfile f = {0};
		struct sw_error err;

		if (bld_dockerfile_parse(rows[i][0], strlen(rows[i][0]), &f, NULL, &err) == 0 &&
		    bld_program_from_dockerfile(&f, &p, NULL, &err) == 0)
			dump_node(&result, &f.nodes[f.n_nodes - 1]);
		else
			sw_buf_add_str(&result, err.msg);
		assert_string_equal(sw_buf_str(&result), rows[i][1]);
		bld_program_fini(&p);
		bld_dockerfile_fini(&f);
	}
}

static void durations_are_parsed_as_in_go(void **state)
{
	static const struct {
		const char *text;
		uint64_t ns;
	} rows[] = {{"1h2m3s4ms5us6ns", 3723004005006},
		    {"0", 0},
		    {"1.5\xc2\xb5s", 1500},
		    {"2\xce\xbcs", 2000}};
	static const char *const invalid[] = {
		"1.2.3s", ".s", "", "1", "1d", "s", "2600000h", "9999999999999999999ns", "-1s"};
	uint64_t ns;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		assert_int_equal(bld_parse_duration(rows[i].text, &ns, NULL), 0);
		assert_int_equal(ns, rows[i].ns);
	}
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(bld_parse_duration(invalid[i], &ns, NULL), SW_EINVAL);
}

static void the_file_size_and_the_number_of_warnings_are_limited(void **state)
{
	sw_autofree char *text = sw_asprintf("FROM a\n#%*s", BLD_FILE_MAX_BYTES, "");
	struct bld_dockerfile f;

	(void)state;
	assert_int_equal(bld_dockerfile_parse(text, BLD_FILE_MAX_BYTES + 1, &f, NULL, NULL),
			 SW_ETOOBIG);
	assert_int_equal(bld_dockerfile_parse(text, BLD_FILE_MAX_BYTES, &f, NULL, NULL), 0);
	for (int i = 0; i < 1001; i++)
		bld_warn(&f.warnings, f.nodes[0].pos, "Rule", "text");
	assert_int_equal(f.warnings.n_items, 1000);
	bld_dockerfile_fini(&f);
}

/*
 * bld_stage_find searches only the first `n_searched` stages. If two stages have the same name,
 * the later one wins.
 */
static void stages_are_found_by_name_and_number(void **state)
{
	static const char text[] = "FROM a AS base\nFROM b AS base\nFROM c\nFROM d AS last\n";
	static const struct {
		const char *name;
		size_t n_searched;
		int index; /* -1 if no stage is found */
	} rows[] = {{"base", 3, 1},  {"BASE", 2, 1}, {"base", 1, 0}, {"base", 0, -1},
		    {"last", 3, -1}, {"last", 4, 3}, {"0", 3, 0},    {"2", 3, 2},
		    {"3", 3, -1},    {"2", 2, -1},   {"4", 4, -1},   {"4", 9, -1},
		    {"last", 9, 3},  {"none", 4, -1}};
	struct bld_program p;
	struct bld_dockerfile f;
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, NULL, &err), 0);
	assert_int_equal(bld_program_from_dockerfile(&f, &p, NULL, &err), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		if (bld_stage_find(&p, rows[i].name, rows[i].n_searched) != rows[i].index)
			fail_msg("wrong result for %s with n_searched=%zu", rows[i].name,
				 rows[i].n_searched);
	bld_program_fini(&p);
	bld_dockerfile_fini(&f);
}

static void instructions_have_the_right_line_numbers(void **state)
{
	json_t *json = load_cases("line-numbers.json"), *test_case;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(json, "cases"), i, test_case) {
		json_t *lines = json_object_get(test_case, "child_lines");
		const char *text = string_field(test_case, "dockerfile");
		struct bld_dockerfile f;
		struct sw_error err;

		assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, NULL, &err), 0);
		assert_int_equal(f.n_nodes, json_array_size(lines));
		for (size_t k = 0; k < f.n_nodes; k++) {
			json_t *range = json_array_get(lines, k);

			assert_int_equal(f.nodes[k].pos.line,
					 json_integer_value(json_array_get(range, 0)));
			assert_int_equal(f.nodes[k].pos.last_line,
					 json_integer_value(json_array_get(range, 1)));
		}
		bld_dockerfile_fini(&f);
	}
	json_decref(json);
}

static void a_diagnostic_shows_the_line_and_a_caret(void **state)
{
	static const char text[] = "FROM a\n\tFNTRYPOINT [\"x\"]\n";
	struct bld_dockerfile f = {0};
	struct bld_program p = {0};
	struct bld_pos pos = {0};
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, &pos, &err), 0);
	assert_int_equal(bld_program_from_dockerfile(&f, &p, &pos, &err), SW_EINVAL);
	sw_autofree char *diagnostic =
		bld_format_diagnostic("Dockerfile", text, strlen(text), pos, err.msg);
	assert_string_equal(
		diagnostic,
		"Dockerfile:2: unknown instruction: FNTRYPOINT (did you mean ENTRYPOINT?)\n"
		"    2 | \tFNTRYPOINT [\"x\"]\n"
		"      | \t^\n");
	bld_dockerfile_fini(&f);
}

static void the_caret_marks_the_column_if_the_line_exists(void **state)
{
	sw_autofree char *with_caret =
		bld_format_diagnostic("f", "abcd", 4, (struct bld_pos){1, 1, 3}, "m");
	sw_autofree char *past_last_line =
		bld_format_diagnostic("f", "abcd", 4, (struct bld_pos){2, 2, 0}, "m");

	(void)state;
	assert_string_equal(with_caret, "f:1: m\n    1 | abcd\n      |   ^\n");
	assert_string_equal(past_last_line, "f:2: m\n");
}

static void a_heredoc_after_onbuild_belongs_to_the_trigger(void **state)
{
	static const char text[] = "# syntax=b\nFROM a\nONBUILD RUN 3<<$E\n$Ex\n$E\n";
	const struct bld_ast_node *trigger;
	struct bld_dockerfile f;

	(void)state;
	assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, NULL, NULL), 0);
	assert_string_equal(f.syntax_directive, "b");
	trigger = f.nodes[1].onbuild_trigger;
	assert_int_equal(trigger->pos.line, 3);
	assert_int_equal(trigger->pos.last_line, 5);
	assert_int_equal(trigger->n_heredocs, 1);
	assert_int_equal(trigger->heredocs[0].fd, 3);
	assert_string_equal(trigger->heredocs[0].text, "$Ex\n");
	bld_dockerfile_fini(&f);
}

static void heredoc_text_and_options_are_parsed(void **state)
{
	static const char text[] =
		"FROM a\nRUN <<-\"E\" cat\n\t\tx $y\n\tE\nCOPY <<A <<B /d/\n1\nA\n2\nB\n";
	struct bld_dockerfile f;
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_dockerfile_parse(text, strlen(text), &f, NULL, &err), 0);
	assert_int_equal(f.n_nodes, 3);
	assert_int_equal(f.nodes[1].n_heredocs, 1);
	assert_string_equal(f.nodes[1].heredocs[0].text, "x $y\n");
	assert_false(f.nodes[1].heredocs[0].expand_vars);
	assert_int_equal(f.nodes[2].n_heredocs, 2);
	assert_string_equal(f.nodes[2].heredocs[1].text, "2\n");
	assert_true(f.nodes[2].heredocs[1].expand_vars);
	assert_int_equal(bld_heredoc_index(&f.nodes[2], 1), 1);
	assert_int_equal(bld_heredoc_index(&f.nodes[2], 2), -1);
	bld_dockerfile_fini(&f);
	assert_int_equal(bld_dockerfile_parse("FROM a\nRUN <<E\nx\n", 17, &f, NULL, &err),
			 SW_EINVAL);
}

/* ---- parsing a single instruction ---- */

static void an_env_value_begins_after_the_first_equals_sign(void **state)
{
	struct bld_ast_node node = {0};

	(void)state;
	assert_int_equal(bld_ast_node_parse("ENV A=-Db=c D==", '\\', &node, NULL), 0);
	assert_int_equal(sw_strv_len(node.args), 4);
	assert_string_equal(node.args[0], "A");
	assert_string_equal(node.args[1], "-Db=c");
	assert_string_equal(node.args[3], "=");
	bld_ast_node_fini(&node);
}

/* If nesting were allowed, each ONBUILD would add a level of recursion to the parser. */
static void nested_onbuild_is_refused_regardless_of_case_and_flags(void **state)
{
	struct bld_ast_node node = {0};

	(void)state;
	assert_int_equal(
		bld_ast_node_parse("onbuild -- Onbuild\t-- ONBUILD RUN a", '\\', &node, NULL),
		SW_EINVAL);
	bld_ast_node_fini(&node);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_parser_agrees_with_the_reference_dumps),
		cmocka_unit_test(instructions_are_parsed_as_in_buildkit),
		cmocka_unit_test(whole_dockerfiles_are_parsed_as_in_buildkit),
		cmocka_unit_test(invalid_files_are_refused),
		cmocka_unit_test(edge_cases_give_the_expected_instruction_or_error),
		cmocka_unit_test(durations_are_parsed_as_in_go),
		cmocka_unit_test(the_file_size_and_the_number_of_warnings_are_limited),
		cmocka_unit_test(stages_are_found_by_name_and_number),
		cmocka_unit_test(instructions_have_the_right_line_numbers),
		cmocka_unit_test(a_diagnostic_shows_the_line_and_a_caret),
		cmocka_unit_test(the_caret_marks_the_column_if_the_line_exists),
		cmocka_unit_test(a_heredoc_after_onbuild_belongs_to_the_trigger),
		cmocka_unit_test(heredoc_text_and_options_are_parsed),
		cmocka_unit_test(an_env_value_begins_after_the_first_equals_sign),
		cmocka_unit_test(nested_onbuild_is_refused_regardless_of_case_and_flags),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
