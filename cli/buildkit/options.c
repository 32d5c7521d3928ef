/* Turns the options of BuildKit's Dockerfile frontend into our builder's, or refuses them by name. */
#include "cli/buildkit/solve.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/image/build.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/builder/front/program.h"
#include "runtime/builder/front/url.h"

#include <strings.h>

enum { REGISTRIES_MAX = 16, SECRETS_MAX = 256 };

struct solve_options options_of(const struct solve *s)
{
	if (s->gateway_request != NULL)
		return (struct solve_options){s->gateway_request->options,
					      s->gateway_request->n_options};
	return (struct solve_options){s->request->options, s->request->n_options};
}

const char *options_get(struct solve_options o, const char *prefix, const char *name)
{
	for (size_t i = 0; i < o.n; i++) {
		const char *rest = sw_skip_prefix(o.pairs[i]->key, prefix);

		if (rest != NULL && sw_streq(rest, name))
			return o.pairs[i]->value;
	}
	return NULL;
}

static void warn(char ***warnings, const char *what, const char *name)
{
	sw_autofree char *text = sw_asprintf("%s %.100s has no effect", what, name);

	*warnings = sw_strv_add(*warnings, text);
}

/* ---- the result ---- */

static int apply_exporter(const char *type, struct solve_options attributes, Pb__BuildStart *start,
			  char ***warnings, struct sw_error *err)
{
	static char *const known[] = {"name",           "push",           "unpack",
				      "name-canonical", "push-by-digest", NULL};
	const char *names = options_get(attributes, "", "name") ?: "";
	sw_autostrv char **tags = *names != 0 ? sw_strv_split(names, ',') : NULL;

	if (*type != 0 && !sw_streq(type, "moby"))
		return sw_fail(err, SW_EUNSUPP,
			       "--output type=%.40s is not supported: use \"swarmctl image build "
			       "--output\"",
			       type);
	for (size_t i = 0; i < attributes.n; i++) /* the client itself pushes */
		if (!sw_strv_has(known, attributes.pairs[i]->key))
			warn(warnings, "the output option", attributes.pairs[i]->key);
	for (char **tag = tags; tag != NULL && *tag != NULL; tag++)
		msg_add_str(&start->tags, &start->n_tags, *tag);
	return 0;
}

static int apply_request(const struct solve *s, Pb__BuildStart *start, char ***warnings,
			 struct sw_error *err)
{
	const Bk__SolveRequest *r = s->request;
	const char *frontend =
		s->gateway_request != NULL ? s->gateway_request->frontend : r->frontend;
	int rc = 0;

	/* buildx sends a graph of its own to look for a policy in a remote context. */
	if (*frontend == 0)
		return sw_fail(err, SW_EUNSUPP,
			       "a build graph (LLB) is not supported: if the context is a URL, add "
			       "\"--policy disabled=true\"");
	if (!sw_streq(frontend, "dockerfile.v0"))
		return sw_fail(
			err, SW_EUNSUPP,
			"the frontend %.60s is not supported: only a Dockerfile can be built",
			frontend);
	for (size_t i = 0; r->cache != NULL && i < r->cache->n_exports; i++) {
		if (!sw_streq(r->cache->exports[i]->type, "inline"))
			return sw_fail(err, SW_EUNSUPP,
				       "--cache-to is not supported: the cache stays on the node");
		warn(warnings, "the inline cache", "(BUILDKIT_INLINE_CACHE)");
	}
	if (r->source_policy.len > 0 || *r->policy_session != 0)
		return sw_fail(err, SW_EUNSUPP, "source policies are not supported");
	if (r->cache != NULL && r->cache->n_imports > 0)
		warn(warnings, "the option", "--cache-from");
	if (r->n_exporters == 0)
		return apply_exporter(r->old_exporter,
				      (struct solve_options){r->old_exporter_attributes,
							     r->n_old_exporter_attributes},
				      start, warnings, err);
	for (size_t i = 0; rc == 0 && i < r->n_exporters; i++)
		rc = apply_exporter(r->exporters[i]->type,
				    (struct solve_options){r->exporters[i]->attributes,
							   r->exporters[i]->n_attributes},
				    start, warnings, err);
	return rc;
}

/* ---- the frontend's options ---- */

/* Each row is the start of a key, and why it is refused. Without a reason, it needs nothing here. */
static const char *const other_options[][2] = {
	{"filename"},
	{"context:"},
	{"contextkey"},
	{"dockerfilekey"},
	{"local-sessionid:"},
	{"sharedkey:"},
	{"frontend.caps"},
	{"vcs:"},
	{"cache-from"},
	{"cache-imports"},
	{"input-metadata"},
	{"multi-platform"},
	{"context",
	 "a context from a URL or standard input is not supported: use a local directory or git"},
	{"requestid", "--call and --check are not supported"},
	{"attest:", "attestations (--provenance, --sbom) are not supported"},
};

static int apply_other_option(const Bk__Pair *p, char ***warnings, struct sw_error *err)
{
	for (size_t i = 0; i < SW_COUNT(other_options); i++) {
		if (sw_skip_prefix(p->key, other_options[i][0]) == NULL)
			continue;
		if (other_options[i][1] == NULL || strstr(p->value, "disabled=true") != NULL)
			return 0;
		return sw_fail(err, SW_EUNSUPP, "%s", other_options[i][1]);
	}
	warn(warnings, "the option", p->key);
	return 0;
}

static int apply_option(const Bk__Pair *p, Pb__BuildStart *start, char ***warnings,
			struct sw_error *err)
{
	const char *arg = sw_skip_prefix(p->key, "build-arg:"),
		   *label = sw_skip_prefix(p->key, "label:");

	if (arg != NULL) {
		msg_add(&start->args, &start->n_args, sw_asprintf("%s=%s", arg, p->value));
	} else if (label != NULL) {
		msg_add(&start->labels, &start->n_labels, sw_asprintf("%s=%s", label, p->value));
	} else if (sw_streq(p->key, "target")) {
		msg_set_str(&start->target, p->value);
	} else if (sw_streq(p->key, "no-cache")) {
		start->no_cache = true; /* for every stage, even if the value names some */
	} else if (sw_streq(p->key, "image-resolve-mode")) {
		start->pull = sw_streq(p->value, "pull");
	} else if (sw_streq(p->key, "force-network-mode")) {
		msg_set_str(&start->network, p->value);
	} else if (sw_streq(p->key, "add-hosts")) {
		return build_add_extra_hosts(start, p->value, err);
	} else if (sw_streq(p->key, "platform")) {
		if (strchr(p->value, ',') != NULL)
			return sw_fail(err, SW_EUNSUPP,
				       "--platform %.100s: a build can have only one platform",
				       p->value);
		msg_set_str(&start->platform, p->value);
	} else if (!sw_streq(p->key, "context") || !bld_url_is_git(p->value)) {
		return apply_other_option(p, warnings, err);
	}
	return 0;
}

int options_apply(const struct solve *s, Pb__BuildStart *start, char ***warnings,
		  struct sw_error *err)
{
	struct solve_options o = options_of(s);
	int rc = apply_request(s, start, warnings, err);

	for (size_t i = 0; rc == 0 && i < o.n; i++)
		rc = apply_option(o.pairs[i], start, warnings, err);
	return rc;
}

/* ---- what to ask the client for ---- */

static void add_once(char ***list, const char *text, size_t max)
{
	if (!sw_strv_has(*list, text) && sw_strv_len(*list) < max)
		*list = sw_strv_add(*list, text);
}

/* A Dockerfile with an error yields nothing here. The builder reports the error. */
static struct bld_dockerfile parse_dockerfile(const Pb__BuildStart *start)
{
	struct bld_dockerfile file = {0};
	struct sw_error ignored;

	if (start->dockerfile_text.len == 0) /* it is in a repository */
		return file;
	(void)!bld_dockerfile_parse((const char *)start->dockerfile_text.data,
				    start->dockerfile_text.len, &file, NULL, &ignored);
	return file;
}

static void add_mount_id(char ***ids, const char *mount, const char *type)
{
	sw_autostrv char **fields = sw_strv_split(mount, ',');
	const char *id = NULL, *target = "";

	for (char **f = fields; *f != NULL; f++) {
		const char *path = sw_skip_prefix(*f, "target=") ?: sw_skip_prefix(*f, "dst=") ?: sw_skip_prefix(*f, "destination=");

		id = sw_skip_prefix(*f, "id=") ?: sw_skip_prefix(*f, "source=") ?: sw_skip_prefix(*f, "src=") ?: id;
		target = path == NULL                 ? target
			 : strrchr(path, '/') != NULL ? strrchr(path, '/') + 1
						      : path;
	}
	if (sw_strv_has(fields, type))
		add_once(ids, id ?: target, SECRETS_MAX);
}

static char **find_mount_ids(const Pb__BuildStart *start, const char *type)
{
	sw_auto(bld_dockerfile) struct bld_dockerfile file = parse_dockerfile(start);
	char **ids = NULL;

	for (size_t i = 0; i < file.n_nodes; i++)
		for (char **flag = file.nodes[i].flags; flag != NULL && *flag != NULL; flag++)
			if (sw_skip_prefix(*flag, "--mount=") != NULL)
				add_mount_id(&ids, strchr(*flag, '=') + 1, type);
	return ids;
}

char **options_secret_ids(const Pb__BuildStart *start)
{
	char **ids = find_mount_ids(start, "type=secret");

	add_once(&ids, "GIT_AUTH_TOKEN", SECRETS_MAX);
	add_once(&ids, "GIT_AUTH_HEADER", SECRETS_MAX);
	return ids;
}

char **options_ssh_ids(const Pb__BuildStart *start)
{
	char **ids = find_mount_ids(start, "type=ssh");

	add_once(&ids, "default", SECRETS_MAX);
	return ids;
}

/* Variables are not expanded yet, so this takes every word that could be an image's registry. */
static void add_hosts_in(char ***hosts, const char *text)
{
	static const char host_characters[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:";

	for (const char *p = text; *p != 0;) {
		size_t n = strspn(p, host_characters);
		sw_autofree char *word = sw_strndup(p, n);
		const char *fallback = strstr(word, ":-"),
			   *host = fallback != NULL ? fallback + 2 : word; /* ${A:-host} */
		bool has_dot = host[strcspn(host, ".:")] == '.' && *host != '.';

		if (has_dot || sw_skip_prefix(host, "localhost") != NULL ||
		    (p[n] == '/' && strchr(host, ':') != NULL))
			add_once(hosts, host, REGISTRIES_MAX);
		p += n + (p[n] != 0);
	}
}

char **options_registry_hosts(const Pb__BuildStart *start)
{
	sw_auto(bld_dockerfile) struct bld_dockerfile file = parse_dockerfile(start);
	char **hosts = sw_strv_add(NULL, "registry-1.docker.io");
	bool has_variable = false;

	for (size_t i = 0; i < file.n_nodes; i++) {
		const struct bld_ast_node *node = &file.nodes[i];

		if (strcasecmp(node->name, "FROM") == 0) {
			add_hosts_in(&hosts, node->original_text);
			has_variable |= strchr(node->original_text, '$') != NULL;
		}
		for (char **flag = node->flags; flag != NULL && *flag != NULL; flag++)
			if (strstr(*flag, "from=") != NULL)
				add_hosts_in(&hosts, strstr(*flag, "from="));
	}
	for (size_t i = 0; i < start->n_contexts; i++)
		add_hosts_in(&hosts, start->contexts[i]->image);
	for (size_t i = 0; has_variable && i < start->n_args; i++)
		add_hosts_in(&hosts, start->args[i]);
	for (size_t i = 0;
	     has_variable && i < file.n_nodes && strcasecmp(file.nodes[i].name, "ARG") == 0; i++)
		add_hosts_in(&hosts, file.nodes[i].original_text);
	return hosts;
}
