/*
 * Answers a registry's demands for authentication. If access is refused, the next login is tried:
 * first the caller's, then the credential helper's, and at last none, as the image may be public.
 * Mirrors and the targets of redirects never get a login.
 */
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/image/registry_login.h"
#include "runtime/image/registry_helper.h"
#include "runtime/image/registry_internal.h"

#include <jansson.h>

/* A server's explanation is cut to this length, to leave room in the message for our advice. */
enum { REASON_MAX_BYTES = 120 };
enum { TOKEN_REPLY_MAX_BYTES = 1 << 20 };

/* The value of key="value" in a WWW-Authenticate header; NULL if it is missing. */
static char *challenge_value(const char *challenge, const char *key)
{
	sw_autofree char *prefix = sw_asprintf("%s=\"", key);
	const char *value = strcasestr(challenge, prefix);
	const char *end;

	if (value == NULL)
		return NULL;
	value += strlen(prefix);
	end = strchr(value, '"');
	return end != NULL ? sw_strndup(value, (size_t)(end - value)) : NULL;
}

static bool asks_for_token(const struct registry_call *c)
{
	return c->status == 401 && c->challenge != NULL &&
	       strncasecmp(c->challenge, "Bearer", 6) == 0;
}

/*
 * Fails with a message like "registry URL answered 404 MANIFEST_UNKNOWN: manifest unknown".
 * `fallback_reason` is shown if the response is not an error document.
 */
static int fail_with_answer(const struct registry_call *c, int rc, const char *role,
			    const char *url, const char *fallback_reason, struct sw_error *err)
{
	sw_autojson json_t *reply =
		json_loadb(sw_buf_str(&c->response_body), c->response_body.len, 0, NULL);
	const json_t *first_error = json_array_get(json_object_get(reply, "errors"), 0);
	const char *code = json_string_value(json_object_get(first_error, "code"));
	const char *message = json_string_value(json_object_get(first_error, "message"));
	sw_autofree char *reason =
		sw_shorten(message != NULL ? message : fallback_reason, REASON_MAX_BYTES);

	reason[strcspn(reason, "\r\n")] = 0;
	sw_fail(err, rc, "%s %s answered %ld%s%.40s%s%s%s", role, url, c->status,
		code != NULL ? " " : "", code != NULL ? code : "", *reason != 0 ? ": " : "", reason,
		c->status != 429            ? ""
		: c->registry->push_enabled ? "; push again later"
					    : "; wait, log in for a higher limit, or use a mirror");
	return sw_status_is_outage(c->status) ? sw_mark_outage(err) : rc;
}

static int check_status(const struct registry_call *c, const char *server, struct sw_error *err)
{
	int rc = c->status == 404                 ? SW_ENOTFOUND
		 : c->status == 401               ? SW_EAUTH
		 : c->status == 403               ? SW_EDENIED
		 : sw_status_is_outage(c->status) ? SW_EUNAVAIL
						  : SW_EIO;

	return c->status / 100 == 2 ? 0 : fail_with_answer(c, rc, "registry", server, "", err);
}

/* ---- tokens ---- */

static char *url_escape(const struct img_registry *r, const char *text)
{
	char *escaped = text != NULL ? r->lib->easy_escape(r->curl, text, 0) : NULL;
	char *copy = sw_strdup(escaped != NULL ? escaped : "");

	if (escaped != NULL)
		r->lib->free(escaped);
	return copy;
}

/* Returns the parameters that say what a token is for. A `scope` replaces the client's own. */
static char *token_parameters(const struct img_registry *r, const char *challenge,
			      const char *scope, bool is_form)
{
	sw_autofree char *name = challenge_value(challenge, "service");
	sw_autofree char *service = url_escape(r, name), *escaped_scope = url_escape(r, scope);
	sw_autofree char *source = NULL;

	if (scope != NULL)
		return sw_asprintf("service=%s&scope=%s", service, escaped_scope);
	if (*r->repository == 0) /* a login needs no scope */
		return sw_asprintf("service=%s", service);
	if (r->blob_source_repo != NULL) /* a form has one list of scopes, with spaces */
		source = sw_asprintf("%srepository:%s:pull",
				     is_form ? "+" : "&scope=", r->blob_source_repo);
	return sw_asprintf("service=%s&scope=repository:%s:pull%s%s", service, r->repository,
			   r->push_enabled ? ",push" : "", source != NULL ? source : "");
}

static int read_token(const struct registry_call *c, const char *realm, char **ret,
		      struct sw_error *err)
{
	const char *body = sw_buf_str(&c->response_body);
	sw_autojson json_t *reply = json_loadb(body, c->response_body.len, 0, NULL);
	const char *token = json_string_value(json_object_get(reply, "token"));

	if (c->status != 200)
		return fail_with_answer(c, sw_status_is_outage(c->status) ? SW_EUNAVAIL : SW_EAUTH,
					"token server", realm, body, err);
	if (token == NULL)
		token = json_string_value(json_object_get(reply, "access_token"));
	if (token == NULL || strpbrk(token, "\r\n") != NULL)
		return sw_fail(err, SW_EAUTH, "token server %s sent no token", realm);
	*ret = sw_strdup(token);
	return 0;
}

/* Fetches the token that the response to `challenged` asks for. `login` and `scope` may be NULL. */
static int get_token(struct registry_call *challenged, const char *login, const char *scope,
		     char **ret, struct sw_error *err)
{
	struct img_registry *r = challenged->registry;
	sw_autofree char *realm = challenge_value(challenged->challenge, "realm");
	sw_autofree char *identity = login != NULL ? registry_login_identity_token(login) : NULL;
	sw_autofree char *parameters =
		token_parameters(r, challenged->challenge, scope, identity != NULL);
	sw_autofree char *url = NULL, *form = NULL, *header = NULL;
	struct registry_call c = {.registry = r,
				  .response_body = SW_BUF_INIT(TOKEN_REPLY_MAX_BYTES)};
	int rc;

	if (realm == NULL)
		return sw_fail(err, SW_EAUTH,
			       "the registry requires a token, but names no token server (realm)");
	if (identity != NULL) {
		sw_autofree char *escaped = url_escape(r, identity);

		form = sw_asprintf("grant_type=refresh_token&client_id=swarm&%s&refresh_token=%s",
				   parameters, escaped);
		c.url = realm;
		c.method = "POST";
		c.request_content_type = "application/x-www-form-urlencoded";
		c.request_body = form;
		c.request_body_len = strlen(form);
	} else {
		url = sw_asprintf("%s%c%s", realm, strchr(realm, '?') != NULL ? '&' : '?',
				  parameters);
		c.url = url;
		if (login != NULL)
			header = sw_asprintf("Authorization: Basic %s", login);
	}
	rc = img_registry_send(&c, header, NULL, 0, err);
	if (rc == 0)
		rc = read_token(&c, realm, ret, err);
	challenged->retry_after_s = c.retry_after_s;
	/* OAuth reports an expired refresh token with status 400. */
	challenged->access_refused = c.status == 400 || c.status == 401 || c.status == 403;
	img_registry_call_fini(&c);
	return rc;
}

/* ---- redirects ---- */

/* If the last response came from another host than the one we asked, returns its URL. */
static char *foreign_url(const struct registry_call *c)
{
	const struct img_registry *r = c->registry;
	sw_autofree char *requested_host = NULL, *final_host = NULL;
	long n_redirects = 0;
	char *final_url = NULL;

	r->lib->easy_getinfo(r->curl, CURLINFO_REDIRECT_COUNT, &n_redirects);
	if (n_redirects == 0)
		return NULL;
	r->lib->easy_getinfo(r->curl, CURLINFO_EFFECTIVE_URL, &final_url);
	requested_host = img_url_host(c->registry, c->url);
	final_host = img_url_host(c->registry, final_url ?: "");
	return strcasecmp(requested_host, final_host) != 0 ? sw_strdup(final_url ?: "") : NULL;
}

/*
 * Handles a 401 from `url`, to which the registry redirected us. The token is anonymous, because
 * that host could name a token server that steals our password.
 */
static int request_from_foreign_host(struct registry_call *c, const char *url, const char *accept,
				     int64_t offset, struct sw_error *err)
{
	sw_autofree char *host = img_url_host(c->registry, url), *scope = NULL, *token = NULL,
			 *header = NULL;
	const char *original_url = c->url;
	int rc;

	if (!asks_for_token(c))
		return check_status(c, host, err);
	scope = challenge_value(c->challenge, "scope");
	rc = get_token(c, NULL, scope, &token, err);
	c->access_refused = false; /* another login would not help */
	if (rc != 0)
		return rc;
	header = sw_asprintf("Authorization: Bearer %s", token);
	c->url = url;
	rc = img_registry_send(c, header, accept, offset, err);
	c->url = original_url;
	return rc != 0 ? rc : check_status(c, host, err);
}

/* ---- logins ---- */

static bool is_at_origin(const struct img_registry *r)
{
	return r->url_index >= r->first_origin_index;
}

/* Returns the login to use, or NULL. Runs the credential helper when its turn has come. */
static const char *current_login(struct img_registry *r)
{
	if (!is_at_origin(r))
		return NULL;
	if (r->helper != NULL && r->login_index == sw_strv_len(r->logins)) {
		sw_autofree char *login = NULL;

		if (img_helper_get_login(r->helper, r->domain, r->cancel, &login, &r->helper_err) ==
		    0)
			r->logins = sw_strv_add(r->logins, login);
		r->late_helper = r->helper_err.code == SW_ETIMEOUT ? r->helper : NULL;
		r->helper = NULL;
	}
	return r->login_index < sw_strv_len(r->logins) ? r->logins[r->login_index] : NULL;
}

static void select_login(struct img_registry *r, size_t index)
{
	if (index != r->login_index)
		free(take_ptr(&r->token));
	r->login_index = index;
}

static bool was_challenged(const struct img_registry *r)
{
	return r->origin_uses_tokens || r->basic_server != NULL;
}

/* Returns false if nothing is left to try. Only a pull can succeed without a login. */
static bool select_next_login(struct img_registry *r)
{
	if (!was_challenged(r) || current_login(r) == NULL)
		return false;
	select_login(r, r->login_index + 1);
	return current_login(r) != NULL ||
	       (r->origin_uses_tokens && !r->push_enabled && *r->repository != 0);
}

static char *authorization_header(struct img_registry *r, const char *server)
{
	const char *login = NULL;

	if (r->token != NULL)
		return sw_asprintf("Authorization: Bearer %s", r->token);
	if (r->basic_server != NULL && sw_streq(r->basic_server, server))
		login = current_login(r);
	return login != NULL ? sw_asprintf("Authorization: Basic %s", login) : NULL;
}

/* Sends the request with the current login, and once more if that answers a challenge. */
static int request_with_login(struct registry_call *c, const char *accept, int64_t offset,
			      struct sw_error *err)
{
	struct img_registry *r = c->registry;

	if (img_registry_load_curl(r, err) != 0)
		return err->code;
	sw_autofree char *host = img_url_host(r, c->url);
	sw_autofree char *server =
		sw_asprintf("%.*s://%s", (int)strcspn(c->url, ":"), c->url, host);

	c->access_refused = false;
	for (int attempt = 0;; attempt++) {
		sw_autofree char *header = authorization_header(r, server), *other_url = NULL;
		bool sent_password = header != NULL && r->token == NULL;
		int rc = img_registry_send(c, header, accept, offset, err);

		if (rc != 0)
			return rc;
		other_url = foreign_url(c);
		if (other_url != NULL)
			return c->status == 401 ? request_from_foreign_host(c, other_url, accept,
									    offset, err)
						: check_status(c, r->urls[r->url_index], err);
		if (c->status != 401 || attempt == 1 || c->challenge == NULL)
			break;
		free(take_ptr(&r->token));
		if (asks_for_token(c)) {
			r->origin_uses_tokens |= is_at_origin(r);
			rc = get_token(c, current_login(r), NULL, &r->token, err);
			if (rc != 0)
				return rc;
		} else if (sent_password || current_login(r) == NULL) {
			break;
		} else {
			free(r->basic_server);
			r->basic_server = sw_strdup(server);
		}
	}
	c->access_refused = c->status == 401 || c->status == 403;
	return check_status(c, r->urls[r->url_index], err);
}

/* Fails with `refusal`, followed by what the user can do about it. */
static int fail_with_advice(const struct img_registry *r, const struct sw_error *refusal,
			    struct sw_error *err)
{
	if (r->helper_err.code != 0)
		return sw_fail(err, refusal->code, "%s; %s", refusal->msg, r->helper_err.msg);
	if (refusal->code == SW_EDENIED && !was_challenged(r)) /* nobody asked for a login */
		return sw_fail(err, refusal->code, "%s", refusal->msg);
	if (*r->repository == 0)
		return sw_fail(err, refusal->code, "%s; check the user name and password",
			       refusal->msg);
	return sw_fail(err, refusal->code, "%s; %s run \"swarmctl login %s\"%s", refusal->msg,
		       r->logins != NULL ? "the login is wrong, expired or lacks access:"
					 : "check the name, or",
		       r->domain, r->push_enabled ? "" : " and deploy --with-registry-auth");
}

/* A helper that did not answer may have a good login, so the refusal is no verdict yet. */
static int fail_until_helper_answers(struct img_registry *r, const struct sw_error *refusal,
				     struct sw_error *err)
{
	sw_fail(err, SW_EUNAVAIL, "%s; %s", refusal->msg, r->helper_err.msg);
	r->helper = take_ptr(&r->late_helper);
	r->helper_err = (struct sw_error){0};
	return sw_mark_outage(err);
}

int img_registry_request(struct registry_call *c, size_t url_index, const char *accept,
			 int64_t offset, struct sw_error *err)
{
	struct img_registry *r = c->registry;
	struct sw_error first_err = {0}, last_err;
	int rc;

	if (r->url_index != url_index) {
		r->idle_tokens[r->url_index] = r->token;
		r->token = take_ptr(&r->idle_tokens[url_index]);
		r->url_index = url_index;
	}
	rc = request_with_login(c, accept, offset, &first_err);
	last_err = first_err;
	while (c->access_refused && select_next_login(r))
		rc = request_with_login(c, accept, offset, &last_err);
	if (c->access_refused && is_at_origin(r)) {
		select_login(r, 0); /* the next request may need fewer rights */
		if (r->late_helper != NULL)
			return fail_until_helper_answers(r, &first_err, err);
		return fail_with_advice(r, &first_err, err);
	}
	if (rc != 0 && err != NULL)
		*err = last_err;
	return rc;
}
