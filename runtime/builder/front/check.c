/*
 * Implements Docker's build checks, which warn about questionable Dockerfiles. Each function checks
 * one rule, or several rules about the same instruction. The rule names and the wording of the
 * messages are copied from Docker.
 */
#include "runtime/builder/front/check.h"

#include "base/mem.h"
#include "base/str.h"

struct checker {
	const struct bld_dockerfile *file;
	const struct bld_program *program; /* the file's instructions, grouped into stages */
	struct bld_warnings *warnings;
};

#define WARN(c, pos, rule, ...)                                          \
	do {                                                             \
		if (!bld_rule_is_skipped((c)->file, rule))               \
			bld_warn((c)->warnings, pos, rule, __VA_ARGS__); \
	} while (0)

/*
 * Returns the value of `key` in a directive such as "# check=skip=A,B;error=true", or NULL if the
 * key is absent. The caller frees the result.
 */
static char *get_check_directive_value(const struct bld_dockerfile *f, const char *key)
{
	char **parts = f->check_directive != NULL ? sw_strv_split(f->check_directive, ';') : NULL,
	     *found = NULL;

	for (char **p = parts; p != NULL && *p != NULL && found == NULL; p++) {
		const char *s = *p;

		while (*s == ' ')
			s++;
		s = sw_skip_prefix(s, key);
		if (s != NULL && *s == '=')
			found = sw_strdup(s + 1);
	}
	sw_strv_free(parts);
	return found;
}

bool bld_warnings_are_errors(const struct bld_dockerfile *f)
{
	sw_autofree char *value = get_check_directive_value(f, "error");

	return value != NULL && sw_streq(value, "true");
}

bool bld_rule_is_skipped(const struct bld_dockerfile *f, const char *rule)
{
	sw_autofree char *value = get_check_directive_value(f, "skip");
	char **names = value != NULL ? sw_strv_split(value, ',') : NULL;
	bool is_skipped = false;

	for (char **entry = names; entry != NULL && *entry != NULL; entry++) {
		char *name = *entry + strspn(*entry, " \t");

		name[strcspn(name, " \t")] = 0;
		is_skipped |= strcasecmp(name, rule) == 0 || strcasecmp(name, "all") == 0;
	}
	sw_strv_free(names);
	return is_skipped;
}

enum letter_case { LOWER = 1, UPPER = 2 };

/*
 * Returns a mask that has LOWER set if `s` contains a lowercase letter, and UPPER set if it
 * contains an uppercase one.
 */
static unsigned letter_cases(const char *s)
{
	unsigned found = 0;

	for (; *s != 0; s++)
		found |= *s >= 'a' && *s <= 'z' ? LOWER : *s >= 'A' && *s <= 'Z' ? UPPER : 0;
	return found;
}

static void check_casing(const struct checker *c)
{
	size_t n_lower = 0, n_upper = 0;
	bool expect_upper;

	for (size_t i = 0; i < c->file->n_nodes; i++) {
		unsigned cases = letter_cases(c->file->nodes[i].name);

		n_lower += cases == LOWER;
		n_upper += cases == UPPER;
	}
	expect_upper = n_upper >= n_lower;
	for (size_t i = 0; i < c->file->n_nodes; i++) {
		const struct bld_ast_node *node = &c->file->nodes[i];
		unsigned cases = letter_cases(node->name);

		if (cases == (LOWER | UPPER) || cases != (expect_upper ? UPPER : LOWER))
			WARN(c, node->pos, "ConsistentInstructionCasing",
			     "Command '%s' should match the case of the command majority (%s)",
			     node->name, expect_upper ? "uppercase" : "lowercase");
	}
}

static bool is_declared_arg(const struct bld_program *p, const char *name, size_t len)
{
	static const char *const built_in[] = {
		"TARGETPLATFORM", "TARGETOS", "TARGETARCH", "TARGETVARIANT", "TARGETSTAGE",
		"BUILDPLATFORM",  "BUILDOS",  "BUILDARCH",  "BUILDVARIANT",
	};

	for (size_t i = 0; i < SW_COUNT(built_in); i++)
		if (strncmp(built_in[i], name, len) == 0 && built_in[i][len] == 0)
			return true;
	for (size_t i = 0; i < p->n_global_args; i++)
		for (char **arg = p->global_args[i].node->args; *arg != NULL; arg++)
			if (strncmp(*arg, name, len) == 0 &&
			    ((*arg)[len] == 0 || (*arg)[len] == '='))
				return true;
	return false;
}

/*
 * Warns about undeclared variables in a FROM line. There is no warning for a form such as ${x:-y},
 * which handles the case where x is unset.
 */
static void check_base_image_variables(const struct checker *c, const struct bld_ast_node *node,
				       const char *text)
{
	for (const char *s = strchr(text, '$'); s != NULL; s = strchr(s + 1, '$')) {
		const char *name = s + 1 + (s[1] == '{');
		size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
					  "0123456789");

		if (len > 0 && name[len] != ':' && name[len] != '-' &&
		    !is_declared_arg(c->program, name, len))
			WARN(c, node->pos, "UndefinedArgInFrom",
			     "FROM argument '%.*s' is not declared", (int)len, name);
	}
}

/* Checks the FROM line of the stage at `index`. */
static void check_from_line(const struct checker *c, size_t index)
{
	static const char *const reserved[] = {"scratch", "context"};
	const struct bld_stage *s = &c->program->stages[index];
	const struct bld_ast_node *node = s->node;

	check_base_image_variables(c, node, s->base);
	if (s->platform != NULL) {
		if (sw_streq(s->platform, "$TARGETPLATFORM") ||
		    sw_streq(s->platform, "${TARGETPLATFORM}"))
			WARN(c, node->pos, "RedundantTargetPlatform",
			     "Setting platform to predefined %s in FROM is redundant as this is "
			     "the default behavior",
			     s->platform);
		else if (strchr(s->platform, '$') == NULL)
			WARN(c, node->pos, "FromPlatformFlagConstDisallowed",
			     "FROM --platform flag should not use constant value \"%s\"",
			     s->platform);
	}
	if (s->name == NULL)
		return;
	/*
	 * node->args holds the base image, the word "AS" and the stage's name, as the user wrote
	 * them.
	 */
	if (letter_cases(node->args[2]) & UPPER)
		WARN(c, node->pos, "StageNameCasing", "Stage name '%s' should be lowercase",
		     node->args[2]);
	if (letter_cases(node->args[1]) != letter_cases(node->name))
		WARN(c, node->pos, "FromAsCasing", "'%s' and '%s' keywords' casing do not match",
		     node->args[1], node->name);
	for (size_t i = 0; i < SW_COUNT(reserved); i++)
		if (sw_streq(s->name, reserved[i]))
			WARN(c, node->pos, "ReservedStageName",
			     "Stage name should not use the same name as reserved stage \"%s\"",
			     s->name);
	for (size_t i = 0; i < index; i++)
		if (c->program->stages[i].name != NULL &&
		    sw_streq(c->program->stages[i].name, s->name))
			WARN(c, node->pos, "DuplicateStageName",
			     "Duplicate stage name \"%s\", stage names should be unique", s->name);
}

/*
 * Whether a word in the name suggests a secret, as in DB_TOKEN or api-key. Names with the word
 * "public", such as PUBLIC_KEY, are exempt.
 */
static bool looks_like_secret(const char *name)
{
	static const char *const secret_words[] = {
		"apikey",   "auth",  "credential", "credentials", "key",
		"password", "pword", "passwd",     "secret",      "token"};
	bool has_secret_word = false;

	while (*name != 0) {
		size_t n = strcspn(name, "_-");

		if (n == 6 && strncasecmp(name, "public", 6) == 0)
			return false;
		for (size_t i = 0; i < SW_COUNT(secret_words); i++)
			has_secret_word |= n == strlen(secret_words[i]) &&
					   strncasecmp(name, secret_words[i], n) == 0;
		name += n + (name[n] != 0);
	}
	return has_secret_word;
}

static void warn_if_secret_name(const struct checker *c, const struct bld_instr *instr,
				const char *arg)
{
	sw_autofree char *name = sw_strndup(arg, strcspn(arg, "="));

	if (looks_like_secret(name))
		WARN(c, instr->node->pos, "SecretsUsedInArgOrEnv",
		     "Do not use ARG or ENV instructions for sensitive data (%s \"%s\")",
		     bld_instr_kind_name(instr->kind), name);
}

static void check_expose(const struct checker *c, const struct bld_instr *instr)
{
	for (char **arg = instr->node->args; *arg != NULL; arg++) {
		const char *slash = strchr(*arg, '/');

		if (strchr(*arg, '$') != NULL)
			continue;
		if (slash != NULL && (letter_cases(slash) & UPPER))
			WARN(c, instr->node->pos, "ExposeProtoCasing",
			     "Defined protocol '%s' in EXPOSE instruction should be lowercase",
			     *arg);
		if (strchr(*arg, ':') != NULL)
			WARN(c, instr->node->pos, "ExposeInvalidFormat",
			     "EXPOSE instruction should not define an IP address or host-port "
			     "mapping, found '%s'",
			     *arg);
	}
}

/* Runs the checks that look at a single instruction. */
static void check_instr(const struct checker *c, const struct bld_instr *instr)
{
	const struct bld_ast_node *node = instr->node;

	switch (instr->kind) {
	case BLD_MAINTAINER:
		WARN(c, node->pos, "MaintainerDeprecated",
		     "Maintainer instruction is deprecated in favor of using label");
		return;
	case BLD_ENV:
	case BLD_LABEL:
		if (node->pair_form == BLD_PAIR_SPACE)
			WARN(c, node->pos, "LegacyKeyValueFormat",
			     "\"%s key=value\" should be used instead of legacy \"%s key value\" "
			     "format",
			     bld_instr_kind_name(instr->kind), bld_instr_kind_name(instr->kind));
		for (char **arg = node->args; instr->kind == BLD_ENV && *arg != NULL; arg += 2)
			warn_if_secret_name(c, instr, *arg);
		return;
	case BLD_ARG:
		for (char **arg = node->args; *arg != NULL; arg++)
			warn_if_secret_name(c, instr, *arg);
		return;
	case BLD_EXPOSE:
		check_expose(c, instr);
		return;
	default:
		return;
	}
}

static void check_not_repeated(const struct checker *c, const struct bld_stage *s,
			       enum bld_instr_kind kind)
{
	const struct bld_instr *later_instr = NULL;

	for (size_t k = s->n_instrs; k-- > 0;) {
		if (s->instrs[k].kind != kind)
			continue;
		if (later_instr != NULL)
			WARN(c, s->instrs[k].node->pos, "MultipleInstructionsDisallowed",
			     "Multiple %s instructions should not be used in the same stage "
			     "because only the last one will be used",
			     bld_instr_kind_name(kind));
		later_instr = &s->instrs[k];
	}
}

static void check_stage_body(const struct checker *c, const struct bld_stage *s)
{
	bool has_absolute_workdir = false, has_shell = false;

	for (size_t k = 0; k < s->n_instrs; k++) {
		const struct bld_instr *instr = &s->instrs[k];
		const char *first_arg =
			sw_strv_len(instr->node->args) > 0 ? instr->node->args[0] : "";

		check_instr(c, instr);
		has_shell |= instr->kind == BLD_SHELL;
		if (instr->kind == BLD_WORKDIR) {
			has_absolute_workdir |= *first_arg == '/' || *first_arg == '$';
			if (!has_absolute_workdir)
				WARN(c, instr->node->pos, "WorkdirRelativePath",
				     "Relative workdir \"%s\" can have unexpected results if the "
				     "base image changes",
				     first_arg);
		}
		if ((instr->kind == BLD_CMD || instr->kind == BLD_ENTRYPOINT) && !has_shell &&
		    !instr->node->is_json && *first_arg != 0)
			WARN(c, instr->node->pos, "JSONArgsRecommended",
			     "JSON arguments recommended for %s to prevent unintended behavior "
			     "related to OS signals",
			     bld_instr_kind_name(instr->kind));
	}
	check_not_repeated(c, s, BLD_CMD);
	check_not_repeated(c, s, BLD_ENTRYPOINT);
	check_not_repeated(c, s, BLD_HEALTHCHECK);
}

void bld_check_dockerfile(const struct bld_dockerfile *f, const struct bld_program *p,
			  struct bld_warnings *w)
{
	struct checker c = {f, p, w};

	for (size_t i = 0; i < f->warnings.n_items; i++)
		WARN(&c, f->warnings.items[i].pos, f->warnings.items[i].rule, "%s",
		     f->warnings.items[i].text);
	check_casing(&c);
	for (size_t i = 0; i < p->n_global_args; i++)
		check_instr(&c, &p->global_args[i]);
	for (size_t i = 0; i < p->n_stages; i++) {
		check_from_line(&c, i);
		check_stage_body(&c, &p->stages[i]);
	}
}
