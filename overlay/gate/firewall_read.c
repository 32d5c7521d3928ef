/* Parses the output of nft and iptables. */
#include "overlay/gate/firewall_internal.h"

#include "base/str.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static const struct {
	const char *name;
	enum verdict verdict;
} verdicts[] = {
	{"accept", VERDICT_ACCEPT}, {"drop", VERDICT_DENY}, {"reject", VERDICT_DENY},
	{"return", VERDICT_RETURN}, {"jump", VERDICT_JUMP}, {"goto", VERDICT_GOTO},
	{"ACCEPT", VERDICT_ACCEPT}, {"DROP", VERDICT_DENY}, {"REJECT", VERDICT_DENY},
	{"RETURN", VERDICT_RETURN},
};

static bool parse_verdict(const char *name, enum verdict *ret)
{
	for (size_t i = 0; i < SW_COUNT(verdicts); i++)
		if (sw_streq(name, verdicts[i].name)) {
			*ret = verdicts[i].verdict;
			return true;
		}
	return false;
}

static void add_ports(struct rule *r, long long first, long long last)
{
	if (first < 0 || last < first || last > UINT16_MAX ||
	    r->n_tcp_ports == RULE_PORT_RANGES_MAX)
		r->has_other_matches = true;
	else
		r->tcp_ports[r->n_tcp_ports++] =
			(struct port_range){(uint16_t)first, (uint16_t)last};
}

static enum firewall_hook parse_hook(const char *name)
{
	if (strcasecmp(name, "forward") == 0)
		return FIREWALL_FORWARD;
	return strcasecmp(name, "input") == 0 ? FIREWALL_INPUT : FIREWALL_NO_HOOK;
}

/* ---- nft -j ---- */

static const char *get_string(const json_t *object, const char *key)
{
	const char *s = json_string_value(json_object_get(object, key));

	return s != NULL ? s : "";
}

static void read_port_range(struct rule *r, const json_t *value)
{
	const json_t *range = json_object_get(value, "range");
	const json_t *first = range != NULL ? json_array_get(range, 0) : value;
	const json_t *last = range != NULL ? json_array_get(range, 1) : value;

	add_ports(r, json_is_integer(first) ? json_integer_value(first) : -1,
		  json_integer_value(last));
}

/* Returns false if the match is not on the TCP destination port. */
static bool read_port_match(struct rule *r, const json_t *match)
{
	const json_t *payload = json_object_get(json_object_get(match, "left"), "payload");
	const json_t *right = json_object_get(match, "right"), *set = json_object_get(right, "set");

	if (!sw_streq(get_string(payload, "protocol"), "tcp") ||
	    !sw_streq(get_string(payload, "field"), "dport") ||
	    !sw_streq(get_string(match, "op"), "=="))
		return false;
	for (size_t i = 0; i < json_array_size(set); i++)
		read_port_range(r, json_array_get(set, i));
	if (json_array_size(set) == 0)
		read_port_range(r, right);
	return true;
}

/* Records a match on an interface name or a port. Any other match only sets has_other_matches. */
static void read_match(struct rule *r, const json_t *match)
{
	const json_t *meta = json_object_get(json_object_get(match, "left"), "meta");
	const char *key = get_string(meta, "key"), *name = get_string(match, "right");
	char *interface = sw_streq(key, "iifname")   ? r->in_interface
			  : sw_streq(key, "oifname") ? r->out_interface
						     : NULL;

	if (read_port_match(r, match))
		return;
	if (interface == NULL || *interface != 0 || *name == 0 ||
	    !sw_streq(get_string(match, "op"), "==") || strlen(name) >= IF_NAMESIZE)
		r->has_other_matches = true;
	else
		snprintf(interface, IF_NAMESIZE, "%s", name);
}

/* Reads an iptables extension ("xt"), for which nft lists only the name, not the arguments. */
static void read_xt_extension(struct rule *r, const json_t *xt)
{
	const char *name = get_string(xt, "name");

	if (sw_streq(get_string(xt, "type"), "target"))
		(void)parse_verdict(name, &r->verdict);
	else if (!sw_streq(name, "comment"))
		r->has_other_matches = true;
}

static void read_statement(struct rule *r, const char *key, const json_t *value)
{
	if (sw_streq(key, "match"))
		read_match(r, value);
	else if (sw_streq(key, "xt"))
		read_xt_extension(r, value);
	else if (parse_verdict(key, &r->verdict)) {
		free(r->target);
		r->target = sw_strdup(get_string(value, "target"));
	} else if (!sw_streq(key, "counter") && !sw_streq(key, "log")) {
		r->has_other_matches = true;
		if (sw_streq(key, "vmap"))
			r->verdict = VERDICT_ACCEPT; /* a verdict map may accept some packets */
	}
}

static void read_rule(struct firewall *f, const json_t *object)
{
	struct rule *r = firewall_add_rule(firewall_ensure_chain(f, get_string(object, "family"),
								 get_string(object, "table"),
								 get_string(object, "chain")));
	const json_t *expr = json_object_get(object, "expr");

	r->handle = (uint64_t)json_integer_value(json_object_get(object, "handle"));
	for (size_t i = 0; i < json_array_size(expr); i++) {
		json_t *statement = json_array_get(expr, i), *value;
		const char *key;

		json_object_foreach (statement, key, value)
			read_statement(r, key, value);
	}
}

static void read_chain(struct firewall *f, const json_t *object)
{
	const char *family = get_string(object, "family");
	struct chain *c = firewall_ensure_chain(f, family, get_string(object, "table"),
						get_string(object, "name"));

	if (sw_streq(family, "ip") || sw_streq(family, "ip6") || sw_streq(family, "inet"))
		c->hook = parse_hook(get_string(object, "hook"));
	c->has_drop_policy = sw_streq(get_string(object, "policy"), "drop");
}

int firewall_read_nft(struct firewall *f, const char *json, struct sw_error *err)
{
	json_error_t json_err;
	json_t *root = json_loads(json, 0, &json_err);
	const json_t *list = json_object_get(root, "nftables");

	if (!json_is_array(list)) {
		json_decref(root);
		return sw_fail(err, SW_EIO, "the nftables ruleset can't be parsed: %s",
			       json_err.text);
	}
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *object = json_array_get(list, i), *item;

		if ((item = json_object_get(object, "chain")) != NULL)
			read_chain(f, item);
		else if ((item = json_object_get(object, "rule")) != NULL)
			read_rule(f, item);
	}
	json_decref(root);
	return 0;
}

/* ---- iptables -S ---- */

/* Returns the next token without its quotes, or "" at the end. */
static const char *next_token(char **cursor)
{
	char *s = *cursor + strspn(*cursor, " "), *end;
	bool quoted = *s == '"';

	s += quoted;
	for (end = s; *end != 0 && *end != (quoted ? '"' : ' '); end++)
		end += *end == '\\' && end[1] != 0;
	*cursor = *end != 0 ? end + 1 : end;
	*end = 0;
	return s;
}

/* Skips a match on one TCP port or range, if the options begin with one. */
static void read_port_option(struct rule *r, char **cursor)
{
	const char *first = sw_skip_prefix(*cursor, "-p tcp -m tcp --dport ");
	long long port;

	if (first == NULL)
		return;
	port = strtoll(first, cursor, 10);
	add_ports(r, port, **cursor == ':' ? strtoll(*cursor + 1, cursor, 10) : port);
}

/*
 * Parses the options that follow "-A CHAIN", for example:
 *   -o eth0 -m comment --comment "a b" -j ACCEPT
 */
static void read_options(struct rule *r, char *cursor)
{
	read_port_option(r, &cursor);
	for (const char *token; *(token = next_token(&cursor)) != 0;) {
		char *interface = sw_streq(token, "-i")   ? r->in_interface
				  : sw_streq(token, "-o") ? r->out_interface
							  : NULL;

		if (interface != NULL) {
			snprintf(interface, IF_NAMESIZE, "%s", next_token(&cursor));
		} else if (sw_streq(token, "-j") || sw_streq(token, "-g")) {
			bool is_goto = sw_streq(token, "-g");

			token = next_token(&cursor);
			if (!parse_verdict(token, &r->verdict)) {
				/* The token names a chain, or a target such as LOG. */
				r->verdict = is_goto ? VERDICT_GOTO : VERDICT_JUMP;
				r->target = sw_strdup(token);
			}
			return; /* the rest belongs to the target */
		} else if (sw_streq(token, "!")) {
			r->has_other_matches = true;
			(void)next_token(&cursor); /* the negated option, which may be -i or -o */
		} else if (sw_streq(token, "--comment")) {
			(void)next_token(&cursor);
		} else if (!sw_streq(token, "-m") || !sw_streq(next_token(&cursor), "comment")) {
			r->has_other_matches = true;
		}
	}
}

void firewall_read_iptables(struct firewall *f, const char *family, const char *listing)
{
	sw_autostrv char **lines = sw_strv_split(listing, '\n');

	for (char **line = lines; *line != NULL; line++) {
		char *cursor = *line;
		const char *command = next_token(&cursor), *name;
		struct chain *c;

		if (*command != '-' || (name = next_token(&cursor), *name == 0))
			continue;
		c = firewall_ensure_chain(f, family, "filter", name);
		if (sw_streq(command, "-P")) {
			c->hook = parse_hook(name);
			c->has_drop_policy = sw_streq(next_token(&cursor), "DROP");
		} else if (sw_streq(command, "-A")) {
			read_options(firewall_add_rule(c), cursor);
		}
	}
}
