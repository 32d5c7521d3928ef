// links: control compose
// with: lib/msg_text.c
/* Tests the risks of a forgotten .env or -f, and what a deploy says of other slips, from the files to the leader's verdict. */
#include "cli/compose/compose.h"
#include "manager/control/operator/hidden_values.h"
#include "proto/deploy/plan.h"
#include "tests/unit/risk_fixture.h"
#include "tests/unit/yes_fixture.h"

#define DB_WITH(settings) "services: {db: {image: app, " settings "}}"
#define PASSWORD          DB_WITH("environment: [\"PASS=${PW}\"]")
#define TWO \
	"services: {db: {image: app, command: 'db ${PW}'}, web: {image: app, environment: [PW]}}"

/** What a deploy finds, and how it is called. */
struct checkout {
	const char *file;
	const char *shell;    /* NAME=VALUE, with spaces between them */
	const char *env_file; /* the content of app.env, or NULL */
	char *service;        /* the only one to deploy, or NULL */
	const char *dotenv;
	bool is_of_0_6;
	bool is_stack;
	bool is_plan;
	bool lists_warnings; /* instead of the risks */
};

static char **shell;

static const char *checkout_on_getenv(void *arg, const char *name)
{
	(void)arg;
	return compose_find_value(shell, name);
}

static int checkout_on_read(void *arg, const char *path, size_t max_bytes, char **ret,
			    size_t *ret_len, struct sw_error *err)
{
	const struct checkout *c = arg;
	const char *text = sw_ends_with(path, ".yaml") ? c->file : NULL;

	(void)max_bytes;
	if (sw_ends_with(path, "app.env"))
		text = c->env_file;
	if (sw_ends_with(path, "/.env"))
		text = c->dotenv;
	if (text == NULL)
		return sw_fail(err, SW_ENOTFOUND, "no such file");
	*ret = sw_strdup(text);
	*ret_len = strlen(text);
	return 0;
}

static void load(struct checkout *c, struct compose_result *ret)
{
	const struct compose_options options = {
		.name = "shop",
		.files = (const char *[]){"compose.yaml"},
		.n_files = 1,
		.services = c->service != NULL ? (char *[]){c->service, NULL} : NULL,
		.working_dir = "/shop",
		.getenv = checkout_on_getenv,
		.read = checkout_on_read,
		.arg = c,
		.compose_rules = !c->is_stack,
		.build_images = true};

	shell = sw_strv_split(c->shell ?: "", ' ');
	if (compose_load(&options, ret) != 0)
		fail_msg("%s", ret->diagnostics);
	sw_strv_free(take_ptr(&shell));
}

/* Deploys whatever the risks, as with --yes. Returns their texts. */
static const char *deploy_checkout(struct checkout c)
{
	sw_auto(compose_result) struct compose_result files = {0};
	sw_automsg Pb__StackApplyReply *reply = NULL;
	Pb__StackApplyRequest r = PB__STACK_APPLY_REQUEST__INIT;
	Pb__RiskTerms terms = PB__RISK_TERMS__INIT;

	load(&c, &files);
	terms.variables = c.is_of_0_6 ? NULL : files.variable_uses;
	r.spec = files.spec;
	r.risk_terms = &terms;
	r.dry_run = c.is_plan;
	r.unselected = files.omitted_services;
	r.n_unselected = sw_strv_len(files.omitted_services);
	if (deploy_with_yes(w, &r, &reply) != 0)
		fail_msg("%s", w->err.msg);
	settle();
	sw_buf_reset(&said);
	for (size_t i = 0; c.lists_warnings && i < reply->n_command_warnings; i++)
		sw_buf_addf(&said, "%s\n", reply->command_warnings[i]);
	for (size_t i = 0; !c.lists_warnings && i < reply->risk_report->n_risks; i++)
		sw_buf_addf(&said, "%s: %s\n", risk_code(reply->risk_report->risks[i]->kind),
			    reply->risk_report->risks[i]->text);
	return sw_buf_str(&said);
}

#define DEPLOY(...)        deploy_checkout((struct checkout){__VA_ARGS__})
#define PLAN(...)          DEPLOY(__VA_ARGS__, .is_plan = true)
#define assert_passes(out) assert_string_equal(out, "")

/* ---- variables ---- */

static void a_variable_that_loses_its_value_is_a_risk_once(void **state)
{
	(void)state;
	assert_passes(DEPLOY(PASSWORD, "PW=x"));
	assert_string_equal(
		PLAN(PASSWORD),
		"lost-variable: PW had a value in service shop_db, and would now be empty\n");
	assert_has(PLAN(PASSWORD, "PW="), "lost-variable: PW");
	assert_passes(PLAN(PASSWORD, "PW=y"));
	assert_passes(PLAN(DB_WITH("environment: [A=1]")));
	assert_has(DEPLOY(PASSWORD), "lost-variable");
	assert_passes(DEPLOY(DB_WITH("environment: [\"PASS=${PW}\", A=1]")));
}

static void each_way_to_use_a_variable_counts(void **state)
{
	static const char *const files[] = {
		DB_WITH("command: 'db --requirepass ${PW}'"),
		DB_WITH("command: 'db ${PW:+--requirepass $PW}'"),
		DB_WITH("environment: [PW]"),
		DB_WITH("environment: {PW: }"),
		DB_WITH("environment: {A: '${PW:-}'}"),
		DB_WITH("environment: {A: '${OTHER:-$PW}'}"),
		DB_WITH("labels: ['a=${PW}']"),
		DB_WITH("deploy: {labels: ['a=${PW}']}"),
		DB_WITH("volumes: ['/srv/${PW}:/a:ro']"),
		DB_WITH("env_file: app.env"),
		DB_WITH("configs: [c]") "\nconfigs: {c: {content: 'a ${PW}'}}",
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		DEPLOY(files[i], "PW=x", "URL=db://u:${PW}@db");
		if (strstr(PLAN(files[i], "", "URL=db://u:${PW}@db"), "lost-variable: PW") == NULL)
			fail_msg("%s", files[i]);
	}
}

static void a_variable_that_empties_nothing_is_no_risk(void **state)
{
	static const char *const files[] = {
		DB_WITH("environment: {A: '${N:-y}'}"),
		DB_WITH("environment: {A: '${SET:-$PW}', B: '${N:-1}'}"),
		DB_WITH("environment: {A: '${NEVER}', B: '${N:-1}'}"),
		DB_WITH("environment: {B: '${N:-1}'}") "\nx-unused: '${PW}'",
		DB_WITH("environment: {A: '${PW}'}") "\n---\n" DB_WITH(
			"environment: {A: '${N:-1}'}"),
		("services: {db: {image: 'app:${N:-1}'}, tool: {image: app, profiles: [a], "
		 "command: $PW}}"),
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		DEPLOY(files[i], "PW=x SET=1 N=2");
		/* A laptop and CI take turns. */
		assert_passes(DEPLOY(files[i], "SET=1"));
		assert_passes(DEPLOY(files[i], "PW=x SET=1 N=2"));
	}
}

static void a_default_replaces_no_lasting_value_unasked(void **state)
{
	const char *debug = DB_WITH("environment: {A: '${DEBUG:-true}'}");
	const char *edited = DB_WITH("environment: {A: '${DEBUG:-true}', B: 1}");
	const char *password = DB_WITH("command: 'db ${DB_PASSWORD-dev}'");

	(void)state;
	DEPLOY(debug, .dotenv = "DEBUG=false");
	assert_passes(PLAN(debug, "DEBUG=1"));
	assert_string_equal(DEPLOY(debug), "lost-variable: DEBUG had a value in service shop_db, "
					   "and would now have its default\n");
	assert_passes(PLAN(edited));
	DEPLOY(edited, .dotenv = "DEBUG=true");
	assert_passes(PLAN(debug));
	DEPLOY(password, "DB_PASSWORD=x");
	assert_has(PLAN(password), "lost-variable: DB_PASSWORD had a value");
	DEPLOY(debug, .dotenv = "DEBUG=false");
	DEPLOY(edited, .dotenv = "DEBUG=false");
	assert_int_equal(try_roll_back(), 0);
	assert_has(PLAN(debug), "lost-variable: DEBUG");
	/* The advice names the shell. */
	DEPLOY(edited, "DEBUG=false");
	assert_has(PLAN(edited), "lost-variable: DEBUG");
	DEPLOY(edited);
	DEPLOY(debug, "DEBUG=1");
	assert_passes(PLAN(debug));
}

static void an_env_file_may_empty_a_value_too(void **state)
{
	const char *optional = DB_WITH("env_file: [{path: app.env, required: false}]");
	const char *required = DB_WITH("env_file: app.env");
	const char *overriding =
		DB_WITH("env_file: [{path: app.env, required: false}], environment: [PW=1]");

	(void)state;
	DEPLOY(optional, "", "PW=x\nA=1");
	assert_has(PLAN(optional, "", "PW=\nA=1"), "lost-variable: PW had a value");
	assert_passes(PLAN(optional, "", "A=1"));
	assert_has(DEPLOY(optional), "lost-variable: A and PW had values");
	DEPLOY(required, "", "PW=x");
	assert_has(PLAN(required, "", "\n"), "lost-variable: PW had a value");
	DEPLOY(overriding, "", "PW=x");
	assert_passes(DEPLOY(overriding));
}

static void a_partial_deploy_speaks_only_for_its_services(void **state)
{
	(void)state;
	DEPLOY(TWO, "PW=x");
	assert_lacks(DEPLOY(TWO, .service = "web"), "shop_db");
	assert_has(sw_buf_str(&said), "shop_web");
	assert_passes(DEPLOY(TWO, .service = "web"));
	assert_string_equal(
		PLAN(TWO),
		"lost-variable: PW had a value in service shop_db, and would now be empty\n");
	assert_has(PLAN("services: {new: {image: app, command: 'a $PW'}}"), "shop_new");
}

static void a_rollback_returns_to_the_variables_of_its_target(void **state)
{
	const char *file = DB_WITH("hostname: 'a${PW}'");

	(void)state;
	DEPLOY(file, "PW=x");
	DEPLOY(file);
	assert_int_equal(try_roll_back(), 0);
	assert_has(PLAN(file), "lost-variable");
	assert_int_equal(try_roll_back(), 0);
	assert_passes(PLAN(DB_WITH("hostname: 'b${PW}'")));
}

static void without_a_record_the_deployed_spec_tells(void **state)
{
	const char *unset = DB_WITH("environment: [\"A=${NEVER}\", B=10]");

	(void)state;
	DEPLOY(TWO, "PW=x", .is_of_0_6 = true);
	assert_has(PLAN(TWO), "PW had a value in service shop_db");
	assert_has(sw_buf_str(&said), "PW had a value in service shop_web");
	DEPLOY(unset, .is_of_0_6 = true);
	assert_passes(PLAN(DB_WITH("environment: [\"A=${NEVER}\", B=1]")));

	/* Such a client makes the record out of date. */
	DEPLOY(PASSWORD, "PW=x");
	DEPLOY(PASSWORD, .is_of_0_6 = true);
	assert_passes(PLAN(DB_WITH("environment: [\"PASS=${PW}\", A=1]")));
}

static void a_stack_file_is_judged_alike(void **state)
{
	const char *file = "version: '3.8'\n" DB_WITH("environment: {PASS: '${PW}', KEY: }");

	(void)state;
	DEPLOY(file, "PW=x KEY=y", .is_stack = true);
	assert_has(PLAN(file, .is_stack = true), "lost-variable: KEY and PW had values");
}

/* ---- files ---- */

#define ONE_FILE   "files: \"compose.yaml\" "
#define BOTH_FILES ONE_FILE "files: \"prod.yaml\" "
#define FORGOTTEN  ONE_FILE "present_files: \"prod.yaml\" "
#define WEB(env)   SERVICE("shop_web", "env: \"" env "\"")

static void a_file_that_is_still_here_is_missed_whatever_that_ends(void **state)
{
	(void)state;
	apply(BOTH_FILES, WEB("DEBUG=0"));
	assert_has(plan(FORGOTTEN, WEB("DEBUG=1")),
		   "missing-file: this deploy lacks prod.yaml, which the last one had;");
	assert_no_risk(plan(ONE_FILE, WEB("DEBUG=1")));
	assert_no_risk(plan(FORGOTTEN, WEB("DEBUG=0")));
}

static void a_yes_to_a_partial_deploy_is_not_asked_again(void **state)
{
	(void)state;
	apply(BOTH_FILES, WEB("A=0") DB("va"));
	assert_has(deploy_with("unselected: shop_db", FORGOTTEN, "shop", WEB("A=1") DB("va")),
		   "missing-file");
	assert_no_risk(deploy_with("unselected: shop_db", FORGOTTEN, "shop", WEB("A=2") DB("va")));
}

static void two_files_with_different_services_may_take_turns(void **state)
{
#define OF_SITE  "files: \"site.yaml\" present_files: \"tools.yaml\""
#define OF_TOOLS "files: \"tools.yaml\" present_files: \"site.yaml\""
	(void)state;
	deploy_with("", OF_SITE, "shop", WEB("A=0"));
	assert_has(plan(OF_TOOLS, SERVICE("shop_tool", "")), "missing-file");
	assert_no_risk(deploy_with("", OF_TOOLS, "shop", SERVICE("shop_tool", "")));
	assert_no_risk(deploy_with("", OF_SITE, "shop", WEB("A=0")));
	assert_no_risk(deploy_with("", OF_TOOLS, "shop", SERVICE("shop_tool", "env: \"A=1\"")));
	assert_no_risk(deploy_with("", OF_SITE, "shop", WEB("A=1")));
	assert_has(deploy_with("", OF_TOOLS, "shop", WEB("A=2")), "missing-file");
}

static void the_file_of_a_one_off_task_is_not_missed(void **state)
{
	(void)state;
	apply(ONE_FILE, WEB("A=0"));
	deploy_with("unselected: shop_tool",
		    BOTH_FILES "one_off { name: shop_tool task { container { image: app } } }",
		    "shop", WEB("A=0") DB("va"));
	assert_no_risk(plan(FORGOTTEN, WEB("A=1") DB("va")));
}

static void a_yes_to_a_one_off_task_changes_no_files(void **state)
{
	(void)state;
	apply("files: \"prod.yaml\"", WEB("A=0"));
	assert_has(deploy_with("",
			       FORGOTTEN
			       "one_off { name: shop_tool task { container { image: app } } }",
			       "shop", WEB("A=0") DB("va")),
		   "missing-file");
	assert_no_risk(
		plan("files: \"prod.yaml\" present_files: \"compose.yaml\"", WEB("A=1") DB("va")));
}

/* ---- a renamed folder ---- */

static void a_second_stack_beside_the_former_one_is_a_risk(void **state)
{
	const char *renamed = SERVICE("store_db", VOLUME_AT("store_rows", "/data"));

	(void)state;
	up(DB("shop_rows"));
	assert_has(deploy_with("dry_run: true", "former_stacks: shop", "store", renamed),
		   "hidden-data: service store_db starts empty at /data, in a second stack beside "
		   "shop");
	assert_lacks(sw_buf_str(&said), " rm ");
	assert_no_risk(deploy_with("dry_run: true", "former_stacks: shop " UNWRITTEN("shop_rows"),
				   "store", renamed));
	deploy_with("", "former_stacks: shop", "store", renamed);
	assert_false(is_hidden("shop_rows"));
}

/* ---- rewritten numbers ---- */

#define UMASK(value)  DB_WITH("environment: {UMASK: " value "}")
#define PYTHON(value) DB_WITH("build: {args: {PYTHON: " value "}}")

static void a_rewritten_number_is_a_risk_once(void **state)
{
	(void)state;
	assert_passes(PLAN(UMASK("'077'")));
	assert_passes(PLAN(UMASK("63")));
	assert_string_equal(
		DEPLOY(UMASK("077")),
		"rewritten-number: UMASK: 077 is read as a number, so service shop_db gets 63\n");
	assert_string_equal(db()->env[0], "UMASK=63");
	assert_passes(DEPLOY(DB_WITH("environment: {UMASK: 077, A: b}")));
	assert_has(PLAN(UMASK("022")), "rewritten-number");
}

static void a_deployed_number_is_no_risk(void **state)
{
	(void)state;
	assert_passes(DEPLOY(UMASK("077"), .is_of_0_6 = true));
	assert_passes(PLAN(UMASK("077")));
	assert_passes(DEPLOY(PYTHON("3.10")));
	assert_passes(DEPLOY(PYTHON("3.10")));
	assert_has(DEPLOY(DB_WITH("build: {args: {PYTHON: 3.10, GO: 1.20}}")),
		   "GO: 1.20 is read as a number, so the build of service shop_db gets 1.2");
}

/* ---- diagnoses ---- */

#define WARNINGS(...) DEPLOY(__VA_ARGS__, .lists_warnings = true)
#define SHOP(app, db)                                                                  \
	"services: {app: {image: app, " app "}, db: {image: 'postgres:17', " db "}}\n" \
	"volumes: {rows: {}}\nnetworks: {back: {}}"
#define ROWS_WITH(password) \
	"volumes: ['rows:/var/lib/postgresql/data'], environment: [POSTGRES_PASSWORD=" password "]"

static void a_diagnosis_is_told_only_when_it_is_new(void **state)
{
	(void)state;
	assert_has(WARNINGS(SHOP("environment: [DB_HOST=localhost]", ""), .is_plan = true),
		   "service shop_app: DB_HOST points to localhost");
	assert_has(WARNINGS(SHOP("environment: [DB_HOST=localhost]", "")), "localhost");
	assert_passes(WARNINGS(SHOP("environment: [DB_HOST=localhost]", "")));
	assert_passes(WARNINGS(SHOP("environment: [DB_HOST=localhost, A=1]", "")));
	assert_has(WARNINGS(SHOP("environment: [DB_HOST=db, A=0, A=1]", "")), "lists A twice");
	assert_passes(WARNINGS(SHOP("environment: [DB_HOST=db, A=0, A=1]", ""), .service = "db"));
	assert_passes(WARNINGS(SHOP("environment: [DB_HOST=db, A=0, A=1]", "")));
	/* Only its sibling has changed. */
	assert_has(WARNINGS(SHOP("environment: [DB_HOST=db, A=1]", "networks: [back]")),
		   "service shop_app: It shares no network with db");
}

static void an_unused_variable_is_told_only_when_it_is_added(void **state)
{
	(void)state;
	assert_passes(WARNINGS(PASSWORD, .dotenv = "PW=x\nOLD=1\n"));
	assert_passes(WARNINGS(PASSWORD, .dotenv = "PW=y\nOLD=1\n"));
	assert_has(WARNINGS(PASSWORD, .dotenv = "PW=y\nOLD=1\nSMTP=a\n"), "SMTP");
}

/* read-only-at-first-start */
static void a_database_with_data_keeps_its_first_password(void **state)
{
	(void)state;
	assert_passes(WARNINGS(SHOP("", ROWS_WITH("pear"))));
	assert_passes(WARNINGS(SHOP("", ROWS_WITH("pear, A=1"))));
	assert_has(WARNINGS(SHOP("", ROWS_WITH("plum"))),
		   "service shop_db: POSTGRES_PASSWORD has changed, but");
	assert_passes(WARNINGS(SHOP("", ROWS_WITH("plum"))));
	assert_passes(WARNINGS(SHOP("environment: [POSTGRES_PASSWORD=a]", ROWS_WITH("plum"))));
	assert_passes(WARNINGS(SHOP("", "environment: [POSTGRES_PASSWORD=without-data]")));
}

static void a_viewer_gets_no_fingerprint(void **state)
{
	(void)state;
	assert_passes(DEPLOY(SHOP("", ROWS_WITH("pear"))));
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop");
	sw_automsg Pb__Stack *seen = msg_clone_of(Pb__Stack, stack);

	hidden_values_hide(&seen->base);
	assert_true(seen->variables->n_first_values > 0);
	for (size_t i = 0; i < seen->variables->n_first_values; i++)
		assert_string_equal(seen->variables->first_values[i]->value, HIDDEN_VALUE);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down_all)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_variable_that_loses_its_value_is_a_risk_once),
		CASE(each_way_to_use_a_variable_counts),
		CASE(a_variable_that_empties_nothing_is_no_risk),
		CASE(a_default_replaces_no_lasting_value_unasked),
		CASE(an_env_file_may_empty_a_value_too),
		CASE(a_partial_deploy_speaks_only_for_its_services),
		CASE(a_rollback_returns_to_the_variables_of_its_target),
		CASE(without_a_record_the_deployed_spec_tells),
		CASE(a_stack_file_is_judged_alike),
		CASE(a_file_that_is_still_here_is_missed_whatever_that_ends),
		CASE(a_yes_to_a_partial_deploy_is_not_asked_again),
		CASE(two_files_with_different_services_may_take_turns),
		CASE(the_file_of_a_one_off_task_is_not_missed),
		CASE(a_yes_to_a_one_off_task_changes_no_files),
		CASE(a_second_stack_beside_the_former_one_is_a_risk),
		CASE(a_rewritten_number_is_a_risk_once),
		CASE(a_deployed_number_is_no_risk),
		CASE(a_diagnosis_is_told_only_when_it_is_new),
		CASE(an_unused_variable_is_told_only_when_it_is_added),
		CASE(a_database_with_data_keeps_its_first_password),
		CASE(a_viewer_gets_no_fingerprint),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
