#include "proto/route/http_maintenance.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/route/http_guard.h"

/* The text must be valid UTF-8, in which U+0080 to U+009F begin with 0xc2. */
static bool has_controls_besides_newline(const char *text)
{
	for (const unsigned char *p = (const unsigned char *)text; *p != 0; p++) {
		bool is_ascii_control = (*p < ' ' && *p != '\n') || *p == 0x7f;

		if (is_ascii_control || (*p == 0xc2 && p[1] < 0xa0))
			return true;
	}
	return false;
}

int http_maintenance_check(const Pb__HttpMaintenance *m, struct sw_error *err)
{
	if (strlen(m->message) > HTTP_MAINTENANCE_MAX_BYTES)
		return sw_fail(err, SW_EINVAL, "the message has %zu bytes: the limit is %d",
			       strlen(m->message), HTTP_MAINTENANCE_MAX_BYTES);
	if (sw_utf8_check(m->message, "the message", err) != 0)
		return err->code;
	if (has_controls_besides_newline(m->message))
		return sw_fail(
			err, SW_EINVAL,
			"the message has a control character: expected only text and newlines");
	return http_check_ranges(m->allow, m->n_allow, HTTP_MAINTENANCE_RANGES_MAX, err);
}

const Pb__HttpMaintenance *http_maintenance_of_site(const Pb__HttpSite *site)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		if (site->rules[i]->action == PB__HTTP_ACTION__ACTION_FORWARD)
			return site->rules[i]->maintenance;
	return NULL;
}

bool http_maintenance_is_automatic(const Pb__HttpMaintenance *m)
{
	return m != NULL && m->since_ms == 0 && m->n_allow == 0 &&
	       sw_streq(m->message, HTTP_RESTORE_MESSAGE);
}

bool http_maintenance_looks_alike(const Pb__HttpMaintenance *a, const Pb__HttpMaintenance *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	if (!sw_streq(a->message, b->message) || a->n_allow != b->n_allow)
		return false;
	for (size_t i = 0; i < a->n_allow; i++)
		if (!sw_streq(a->allow[i], b->allow[i]))
			return false;
	return true;
}

char *http_maintenance_describe(const Pb__HttpMaintenance *m)
{
	if (http_maintenance_is_automatic(m))
		return sw_strdup("on, for a restore");
	if (m->n_allow == 0)
		return sw_strdup("on");
	if (m->n_allow == 1)
		return sw_asprintf("on, except for %s", m->allow[0]);
	return sw_asprintf("on, except for %s and %zu more", m->allow[0], m->n_allow - 1);
}
