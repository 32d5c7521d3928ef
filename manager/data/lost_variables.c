/*
 * A forgotten .env turns passwords into empty strings, or into their defaults. A spec has only what the variables gave, so
 * the stack records which of them had a value, for each service (proto/container/variable_use.h).
 */
#include "manager/data/internal.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/spec_diagnoses.h"
#include "proto/container/variable_use.h"
#include "proto/msg.h"

enum { COMMAND_MAX_BYTES = 1 << 20 };

/* ---- what a deployed spec shows ---- */

static const char *find_value(const Pb__ContainerSpec *c, const char *name)
{
	return spec_get_variable(c, name) ?: "";
}

static char *read_setting(const Pb__ContainerSpec *c, const char *setting)
{
	const char *variable = sw_skip_prefix(setting, SETTING_OF_VARIABLE);
	const char *label = sw_skip_prefix(setting, SETTING_OF_LABEL);

	if (variable != NULL)
		return sw_strdup(find_value(c, variable));
	if (label != NULL)
		return sw_strdup(msg_kv_get(c->labels, c->n_labels, label) ?: "");
	if (sw_streq(setting, SETTING_IMAGE))
		return sw_strndup(c->image, strcspn(c->image, "@"));
	if (!sw_streq(setting, SETTING_COMMAND))
		return sw_strdup("");
	struct sw_buf words = SW_BUF_INIT(COMMAND_MAX_BYTES);

	for (size_t i = 0; i < c->n_entrypoint + c->n_command; i++)
		sw_buf_addf(&words, "%s ",
			    i < c->n_entrypoint ? c->entrypoint[i]
						: c->command[i - c->n_entrypoint]);
	return sw_buf_take(&words);
}

/* Whether the setting's new text is its old one with parts left out, as empty variables leave it. */
static bool only_shrinks(const struct service_change *c, const char *setting)
{
	sw_autofree char *old = read_setting(c->old->spec->task->container, setting);
	sw_autofree char *new = read_setting(c->new->spec->task->container, setting);
	const char *rest = new;

	for (const char *p = old; *p != 0; p++)
		rest += *p == *rest;
	return *rest == 0 && strlen(new) < strlen(old);
}

/* The value may have been the same as the default. Of other settings, that can't be told. */
static bool is_known_to_stay(const struct service_change *c, const char *setting)
{
	if (c->old == NULL)
		return false;
	sw_autofree char *old = read_setting(c->old->spec->task->container, setting);
	sw_autofree char *new = read_setting(c->new->spec->task->container, setting);

	return *old != 0 && sw_streq(old, new);
}

/* ---- the comparison ---- */

/** A VariableUse, for lookups. */
struct record {
	struct sw_strmap filled, empty; /* sets of "SERVICE NAME" */
	struct sw_strmap filled_names;  /* a set, whatever the service */
	struct sw_strmap services;      /* a set of those that have an entry */
	struct sw_strmap defaults; /* a set of "SERVICE NAME", for the defaults that are taken */
};

static struct record record_make(const Pb__VariableUse *uses)
{
	struct record record = {0};

	for (size_t i = 0; uses != NULL && i < uses->n_filled + uses->n_empty; i++) {
		bool is_filled = i < uses->n_filled;
		sw_auto(variable_use) struct variable_use use = variable_use_parse(
			is_filled ? uses->filled[i] : uses->empty[i - uses->n_filled]);
		sw_autofree char *key = variable_use_format(use.service, use.name, NULL);

		/* That a default was taken matters only to the deploy at hand, and is not stored. */
		if (!is_filled && sw_skip_prefix(use.name, DEFAULTED_PREFIX) != NULL) {
			sw_strmap_set(&record.defaults, key, NULL);
			continue;
		}
		sw_strmap_set(is_filled ? &record.filled : &record.empty, key, NULL);
		sw_strmap_set(&record.services, use.service, NULL);
		if (is_filled)
			sw_strmap_set(&record.filled_names, use.name, NULL);
	}
	return record;
}

static void record_fini(struct record *record)
{
	sw_strmap_fini(&record->filled, NULL);
	sw_strmap_fini(&record->empty, NULL);
	sw_strmap_fini(&record->filled_names, NULL);
	sw_strmap_fini(&record->services, NULL);
	sw_strmap_fini(&record->defaults, NULL);
}

static const Pb__Service *if_live(const void *object)
{
	const Pb__Service *s = object;

	return s != NULL && !s->removing ? s : NULL;
}

static struct service_change find_change(const struct data_review *r, const char *service)
{
	const struct store *store = store_tx_get_store(r->tx);

	return (struct service_change){
		if_live(store_find_by_name(store, PB__KIND__KIND_SERVICE, service)),
		if_live(store_tx_find_by_name(r->tx, PB__KIND__KIND_SERVICE, service))};
}

/* A service that is left out, or whose spec stays, runs with the values that it had. */
static bool gets_new_spec(const struct service_change *c)
{
	if (c->new == NULL || c->new == c->old)
		return false;
	return c->old == NULL || !msg_equal(&c->old->spec->base, &c->new->spec->base);
}

struct comparison {
	struct record before, now;
	struct sw_strmap lost;      /* a service's name -> a vector of variables' names; owned */
	struct sw_strmap defaulted; /* likewise, for those that their defaults replace */
};

static void free_names(void *names)
{
	sw_strv_free(names);
}

static void comparison_fini(struct comparison *c)
{
	record_fini(&c->before);
	record_fini(&c->now);
	sw_strmap_fini(&c->lost, free_names);
	sw_strmap_fini(&c->defaulted, free_names);
}

static void note_loss(struct sw_strmap *losses, const char *service, const char *name)
{
	char **names = sw_strmap_get(losses, service);

	if (!sw_strv_has(names, name))
		sw_strmap_set(losses, service, sw_strv_add(names, name));
}

/* A file may only have overridden values, and then nothing is emptied without it. */
static void note_values_of_file(struct comparison *c, const struct service_change *change)
{
	const Pb__ContainerSpec *old = change->old->spec->task->container;

	for (size_t i = 0; i < old->n_env; i++) {
		sw_autofree char *name = sw_strndup(old->env[i], strcspn(old->env[i], "="));

		if (*find_value(old, name) != 0 &&
		    *find_value(change->new->spec->task->container, name) == 0)
			note_loss(&c->lost, change->new->spec->name, name);
	}
}

static void judge_empty_use(const struct data_review *r, struct comparison *c, const char *entry)
{
	sw_auto(variable_use) struct variable_use use = variable_use_parse(entry);
	sw_autofree char *key = variable_use_format(use.service, use.name, NULL);
	const struct service_change change = find_change(r, use.service);

	if (sw_strmap_has(&c->before.empty, key) || !gets_new_spec(&change))
		return;
	bool had_value = sw_strmap_has(&c->before.filled, key);
	bool has_record = sw_strmap_has(&c->before.services, use.service);
	const char *defaulted = sw_skip_prefix(use.name, DEFAULTED_PREFIX);

	if (sw_skip_prefix(use.name, ENV_FILE_PREFIX) != NULL) {
		if (change.old != NULL && (had_value || !has_record))
			note_values_of_file(c, &change);
		return;
	}
	/* Without a record, as after release 0.6, the other services or the deployed spec must tell. */
	if (change.old == NULL)
		had_value |= sw_strmap_has(&c->before.filled_names, use.name) &&
			     !sw_strmap_has(&c->now.filled_names, use.name);
	else if (!has_record)
		had_value = defaulted == NULL && only_shrinks(&change, use.setting);
	else if (defaulted != NULL)
		had_value &= !is_known_to_stay(&change, use.setting);
	if (had_value)
		note_loss(defaulted != NULL ? &c->defaulted : &c->lost, use.service,
			  defaulted ?: use.name);
}

static void add_risk(struct data_review *r, const char *service, char *const *names,
		     bool has_default)
{
	sw_autofree char *list = review_join_names(names);
	bool is_one = names[1] == NULL;
	struct risk risk = {PB__RISK_KIND__RISK_LOST_VARIABLE, service, "",
			    review_hash_names(names)};
	const char *fallback = is_one ? "have its default" : "have their defaults";

	risk.owned_text = sw_asprintf("%s had %s in service %s, and would now %s", list,
				      is_one ? "a value" : "values", service,
				      has_default ? fallback : "be empty");
	risk.owned_advice = sw_asprintf(
		"to keep %s, set %s in the shell, or bring back the env file "
		"that has %s, such as .env",
		is_one ? "that" : "those", is_one ? "it" : "them", is_one ? "it" : "them");
	review_add_risk(r, risk);
}

void lost_variables_find(struct data_review *r, const Pb__Stack *old)
{
	const Pb__VariableUse *uses = r->terms != NULL ? r->terms->variables : NULL;

	if (old == NULL || uses == NULL || uses->n_empty == 0)
		return;
	sw_auto(comparison) struct comparison c = {record_make(old->variables), record_make(uses)};

	for (size_t i = 0; i < uses->n_empty; i++)
		judge_empty_use(r, &c, uses->empty[i]);
	for (size_t i = 0; i < c.lost.n_entries; i++)
		add_risk(r, c.lost.entries[i].key, c.lost.entries[i].value,
			 /* has_default */ false);
	for (size_t i = 0; i < c.defaulted.n_entries; i++)
		add_risk(r, c.defaulted.entries[i].key, c.defaulted.entries[i].value,
			 /* has_default */ true);
}

/* ---- the record ---- */

/* Takes the entries of the stack's services whose specs are new, or else of those whose specs stay. */
static void take_entries(const struct data_review *r, const struct sw_strmap *from,
			 bool of_new_specs, struct sw_strmap *to)
{
	for (size_t i = 0; i < from->n_entries; i++) {
		sw_auto(variable_use) struct variable_use use =
			variable_use_parse(from->entries[i].key);
		const struct service_change change = find_change(r, use.service);

		/* After `down`, a deploy of some services must not forget the others. */
		bool is_awaited = !of_new_specs && review_leaves_out(r, use.service);

		if ((change.new != NULL || is_awaited) && gets_new_spec(&change) == of_new_specs)
			sw_strmap_set(to, from->entries[i].key, NULL);
	}
}

/* A value that was meant to last still is after a deploy that has had it from the shell. */
static void keep_lasting_values(const struct data_review *r, const struct record *before,
				const struct record *now, struct record *next)
{
	for (size_t i = 0; i < before->filled.n_entries; i++) {
		const char *key = before->filled.entries[i].key;
		sw_auto(variable_use) struct variable_use use = variable_use_parse(key);

		if (sw_skip_prefix(use.name, DEFAULTED_PREFIX) != NULL &&
		    !sw_strmap_has(&now->defaults, key) && find_change(r, use.service).new != NULL)
			sw_strmap_set(&next->filled, key, NULL);
	}
}

Pb__VariableUse *lost_variables_make_record(const struct data_review *r, const Pb__VariableUse *old)
{
	sw_auto(record) struct record before = record_make(old), next = {0};
	sw_auto(record) struct record now =
		record_make(r->terms != NULL ? r->terms->variables : NULL);

	take_entries(r, &now.filled, /* of_new_specs */ true, &next.filled);
	take_entries(r, &now.empty, /* of_new_specs */ true, &next.empty);
	take_entries(r, &before.filled, /* of_new_specs */ false, &next.filled);
	take_entries(r, &before.empty, /* of_new_specs */ false, &next.empty);
	keep_lasting_values(r, &before, &now, &next);
	/* A deploy that changes nothing gives a stack of release 0.6 its record. */
	take_entries(r, &now.filled, /* of_new_specs */ false, &next.filled);
	if (next.filled.n_entries + next.empty.n_entries == 0)
		return NULL;
	Pb__VariableUse *uses = msg_new(&pb__variable_use__descriptor);

	for (size_t i = 0; i < next.filled.n_entries; i++)
		msg_add_str(&uses->filled, &uses->n_filled, next.filled.entries[i].key);
	for (size_t i = 0; i < next.empty.n_entries; i++)
		msg_add_str(&uses->empty, &uses->n_empty, next.empty.entries[i].key);
	return uses;
}
