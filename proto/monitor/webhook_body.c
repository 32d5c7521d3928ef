#include "proto/monitor/webhook_body.h"

#include "base/json.h"
#include "base/str.h"
#include "base/template.h"

/* The quotes show whether a template pastes text into JSON without encoding it. */
static const char sample_body[] =
	"{\"text\":\"a\\\"\\n\",\"content\":\"a\\\"\\n\",\"events\":[{\"id\":\"1\",\"time_ms\":1,"
	"\"kind\":\"alert\",\"action\":\"begin\",\"object\":\"1\",\"name\":\"a\\\"\",\"message\":"
	"\"a\\\"\"}]}";

bool webhook_body_is_json(const char *body)
{
	return body[strspn(body, " \t\r\n[")] == '{';
}

int webhook_body_render(const char *body_template, const char *usual_body, struct sw_buf *out,
			struct sw_error *err)
{
	sw_autojson json_t *data = json_loads(usual_body, 0, NULL);
	sw_autojson json_t *result = NULL;
	struct sw_error reason;

	if (template_render_strict(body_template, &(struct template_options){0}, data, out,
				   &reason) != 0)
		return sw_fail(err, SW_EINVAL, "%s", reason.msg);
	if (!webhook_body_is_json(sw_buf_str(out)))
		return 0;
	result = json_loads(sw_buf_str(out), 0, NULL);
	if (result == NULL)
		return sw_fail(err, SW_EINVAL,
			       "the template does not make valid JSON: write text as {{json "
			       ".text}}, without quotes");
	return 0;
}

int webhook_check_body(const Pb__Webhook *w, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf body = SW_BUF_INIT(WEBHOOK_BODY_MAX_BYTES);

	if (w->is_ping && (w->n_events > 0 || *w->body_template != 0))
		return sw_fail(err, SW_EINVAL, "a ping has neither events nor a template");
	if (strlen(w->body_template) > WEBHOOK_TEMPLATE_MAX_BYTES)
		return sw_fail(err, SW_EINVAL, "the template is longer than %d bytes",
			       WEBHOOK_TEMPLATE_MAX_BYTES);
	return webhook_body_render(w->body_template, sample_body, &body, err);
}
