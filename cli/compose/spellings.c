/* Other spellings that Compose accepts for a key's value. */
#include "cli/compose/spellings.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/check.h"

static const struct {
	const char *section, *key, *other, *ours;
} spellings[] = {
	{"deploy", "endpoint_mode", "", "vip"},
	{"deploy", "mode", "", "replicated"},
	{"limits", "pids", "-1", "0"},
	{"networks", "driver", "default", "overlay"},
	{"ports[]", "published", "", "0"},
	{"restart_policy", "condition", "no", "none"},
	{"restart_policy", "condition", "unless-stopped", "any"},
	{"services", "mem_limit", "-1", "0"},
	{"services", "platform", "amd64", "linux/amd64"},
	{"services", "platform", "arm64", "linux/arm64"},
	{"services", "platform", "linux", ""},
	{"services", "restart", "any", "always"},
	{"services", "restart", "none", "no"},
};

char *spelling_days_as_hours(const char *text)
{
	struct sw_buf out = SW_BUF_INIT(4096);

	for (size_t n; (n = strspn(text, "0123456789.")) > 0 && (text[n] == 'd' || text[n] == 'w');
	     text += n + 1) {
		sw_autofree char *number = sw_strndup(text, n);
		double value;

		if (!unit_parse_float(number, &value))
			break;
		sw_buf_addf(&out, "%.9gh", value * (text[n] == 'w' ? 7 * 24 : 24));
	}
	sw_buf_add_str(&out, text);
	return sw_buf_take(&out);
}

struct yaml_node *normalize_spelling(struct schema_checker *c, const struct schema_section *section,
				     const struct schema_key *k, struct yaml_node *n)
{
	if (n->kind != YAML_SCALAR || yaml_is_null(n) || n->has_reset_tag)
		return n;
	if (k->type == TYPE_DURATION) {
		sw_autofree char *hours = spelling_days_as_hours(n->text);
		int64_t ns;

		return unit_parse_duration(hours, &ns) ? yaml_new_string(c->pool, hours, n) : n;
	}
	for (size_t i = 0; i < SW_COUNT(spellings); i++)
		if (sw_streq(spellings[i].key, k->name) && sw_streq(spellings[i].other, n->text) &&
		    sw_streq(spellings[i].section, section->name))
			return yaml_new_string(c->pool, spellings[i].ours, n);
	return n;
}
