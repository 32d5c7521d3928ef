/* Brings one Certificate up to date. What a row has is served until there is something better. */
#include "manager/certs/internal.h"

enum { PROBLEM_MAX = 700, SHOWN_TIME_SLACK_MS = 60 * 1000 };

#define LIMIT_TEXT "it waits, to stay within the authority's limits"

static void set_bytes(ProtobufCBinaryData *field, const char *text)
{
	if (field->len > 0)
		explicit_bzero(field->data, field->len);
	free(field->data);
	*field = text != NULL ? (ProtobufCBinaryData){strlen(text), (uint8_t *)sw_strdup(text)}
			      : (ProtobufCBinaryData){0};
}

void row_set_cert(Pb__Certificate *row, const struct web_cert *cert, uint64_t origin)
{
	set_bytes(&row->chain, cert->chain);
	set_bytes(&row->key, cert->key);
	row->not_before_ms = cert->not_before_ms;
	row->not_after_ms = cert->not_after_ms;
	row->origin = origin;
	row->from_secret = false;
	msg_set_str(&row->issuer, cert->issuer);
}

/* The text may come from the authority, and ends up on terminals and in JSON. */
void row_set_problem(Pb__Certificate *row, const char *text)
{
	char clean[PROBLEM_MAX + 1] = "";

	for (size_t i = 0; i < PROBLEM_MAX && text[i] != 0; i++) {
		unsigned char byte = (unsigned char)text[i];

		clean[i] = (char)(byte < ' ' ? ' ' : byte > '~' ? '?' : byte);
	}
	msg_set_str(&row->problem, clean);
}

static void set_alarm(struct ordered_map *alarms, uint64_t time_ms, const Pb__Certificate *row)
{
	ordered_map_set(alarms, ordered_map_pair_key(time_ms, row->id), alarms);
}

static bool is_fresh(const Pb__Certificate *row, uint64_t origin, int64_t wall_ms)
{
	return row->origin == origin && wall_ms < policy_renewal_ms(row);
}

static void await_renewal(struct certs *c, Pb__Certificate *row)
{
	row_set_problem(row, "");
	row->next_ms = policy_renewal_ms(row);
	set_alarm(&c->wall_alarms, (uint64_t)row->next_ms, row);
}

static void copy_from_secret(struct certs *c, Pb__Certificate *row, const char *name)
{
	const Pb__Secret *secret =
		(const Pb__Secret *)store_find_by_name(c->env.store, PB__KIND__KIND_SECRET, name);
	sw_auto(web_cert) struct web_cert cert = {0};
	struct sw_error err = {0};

	ordered_map_set(&c->secret_users, ordered_map_pair_key(sw_hash_str(name), row->id), c);
	if (secret == NULL) {
		sw_fail(&err, SW_ENOTFOUND, "it does not exist");
	} else if (row->origin != secret->id &&
		   web_cert_parse(secret->spec->data.data, secret->spec->data.len, &cert, &err) ==
			   0 &&
		   web_cert_check_host(&cert, row->name, &err) == 0) {
		snprintf(cert.issuer, sizeof cert.issuer, "secret %s", name);
		row_set_cert(row, &cert, secret->id);
		row->from_secret = true;
	}
	if (err.code != 0)
		sw_wrap(&err, "secret %s", name);
	row_set_problem(row, err.msg);
	row->next_ms = INT64_MAX;
}

static void issue_internally(struct certs *c, Pb__Certificate *row, int64_t wall_ms)
{
	const Pb__HttpAccount *account = store_http_account(c->env.store, HTTP_ACCOUNT_ID);
	sw_auto(web_cert) struct web_cert cert = {0};
	uint64_t origin = sw_hash_str("internal");
	struct sw_error err;

	if (!is_fresh(row, origin, wall_ms) || wall_ms < row->not_before_ms) {
		if (c->env.issue(account, row->name, wall_ms, &cert, &err) != 0) {
			row_set_problem(row, err.msg);
			set_alarm(&c->wall_alarms, (uint64_t)wall_ms + SHOWN_TIME_SLACK_MS, row);
			return;
		}
		snprintf(cert.issuer, sizeof cert.issuer, "the internal CA");
		row_set_cert(row, &cert, origin);
	}
	await_renewal(c, row);
}

uint64_t row_goal(const struct certs *c, uint64_t id)
{
	const struct demand *demand = certs_demand(c, id);
	const char *directory = certs_directory(c, demand);

	if (directory == NULL)
		return 0;
	sw_autofree char *text =
		sw_asprintf("%s %s %s", directory, certs_settings(c)->email,
			    *demand->host == '*' ? certs_settings(c)->dns_hook : "");
	const struct store_object *binding = store_find_by_name(c->env.store, PB__KIND__KIND_SECRET,
								certs_settings(c)->eab_secret);

	return (sw_hash_str(text) + (binding != NULL ? binding->id : 0)) ?: 1;
}

static bool lacks_hook(const struct certs *c, const Pb__Certificate *row)
{
	return *row->name == '*' && *certs_settings(c)->dns_hook == 0;
}

bool row_may_be_ordered(const struct certs *c, const Pb__Certificate *row, int64_t wall_ms)
{
	const char *directory = certs_directory(c, certs_demand(c, row->id));

	return directory != NULL && row->ordering == 0 && !lacks_hook(c, row) &&
	       !is_fresh(row, sw_hash_str(directory), wall_ms) &&
	       policy_name_allows_at(row, sw_hash_str(directory)) <= certs_clock_ms(c);
}

static void plan_order(struct certs *c, Pb__Certificate *row, uint64_t authority, int64_t wall_ms)
{
	uint64_t allowed_ms = policy_name_allows_at(row, authority), clock_ms = certs_clock_ms(c);
	int64_t next_ms = wall_ms + ((int64_t)allowed_ms - (int64_t)clock_ms);

	if (is_fresh(row, authority, wall_ms)) {
		await_renewal(c, row);
	} else if (lacks_hook(c, row)) {
		row_set_problem(row, "a wildcard is proved through DNS: run \"swarmctl update "
				     "--http-dns-hook SERVICE\"");
		row->next_ms = INT64_MAX;
	} else if (allowed_ms > clock_ms) {
		if (*row->problem == 0)
			row_set_problem(row, LIMIT_TEXT);
		if (row->next_ms < next_ms - SHOWN_TIME_SLACK_MS ||
		    row->next_ms > next_ms + SHOWN_TIME_SLACK_MS)
			row->next_ms = next_ms;
		set_alarm(&c->clock_alarms, allowed_ms, row);
	} else {
		if (*row->problem == 0 && policy_account_allows_at(store_http_account(
						  c->env.store, HTTP_ACCOUNT_ID)) > clock_ms)
			row_set_problem(row, LIMIT_TEXT);
		if (row->next_ms > wall_ms)
			row->next_ms = 0;
		set_alarm(&c->queue, allowed_ms, row);
	}
}

/* Returns false if the row holds nothing that a later deploy of its host could need. */
static bool keep_unused(struct certs *c, Pb__Certificate *row, int64_t wall_ms)
{
	if (row->from_secret) /* the copy must not outlive the secret */
		row_set_cert(row, &(struct web_cert){0}, 0);
	if (row->not_after_ms > wall_ms)
		set_alarm(&c->wall_alarms, (uint64_t)row->not_after_ms, row);
	else if (policy_charged_until(row) > certs_clock_ms(c))
		set_alarm(&c->clock_alarms, policy_charged_until(row), row);
	else
		return false;
	return true;
}

/* Returns false if the row is to be removed. */
static bool update(struct certs *c, struct store_tx *tx, Pb__Certificate *row)
{
	const struct demand *demand = certs_demand(c, row->id);
	const char *directory = certs_directory(c, demand);
	uint64_t goal = row_goal(c, row->id);

	if (row->ordering != 0) {
		policy_record_outcome(row, ACME_LOST, certs_save_clock(c, tx)->clock_ms);
		row_set_problem(row, "the order was interrupted by a change of leader or settings");
	}
	if (demand != NULL && row->goal != goal) {
		row->goal = goal;
		row->retry_clock_ms = row->failures = row->postponements = 0;
		row_set_problem(row, "");
	}
	c->clock_needed_until_ms =
		MAX(c->clock_needed_until_ms, MAX(row->retry_clock_ms, policy_charged_until(row)));
	if (demand == NULL)
		return keep_unused(c, row, store_tx_now(tx));
	if (demand->source == PB__CERTIFICATE_SOURCE__CERTIFICATE_SECRET)
		copy_from_secret(c, row, demand->secret);
	else if (directory == NULL)
		issue_internally(c, row, store_tx_now(tx));
	else
		plan_order(c, row, sw_hash_str(directory), store_tx_now(tx));
	return true;
}

void row_reconcile(struct certs *c, struct store_tx *tx, uint64_t id)
{
	const Pb__Certificate *old = store_certificate(c->env.store, id);
	const struct demand *demand = certs_demand(c, id);

	if (id == c->attempt.id || (old == NULL && demand == NULL))
		return;
	sw_automsg Pb__Certificate *row =
		old != NULL ? msg_clone(&old->base) : msg_new(&pb__certificate__descriptor);

	row->id = id;
	if (old == NULL)
		msg_set_str(&row->name, demand->host);
	bool keep = update(c, tx, row);

	if (keep && old != NULL && msg_equal(&old->base, &row->base))
		return;
	if (old != NULL)
		store_tx_remove(tx, PB__KIND__KIND_CERTIFICATE, id);
	if (keep)
		store_tx_create(tx, PB__KIND__KIND_CERTIFICATE, take_ptr(&row));
}
