#include "manager/control/deploy/way_back.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/deploy_backup.h"
#include "manager/control/backup/lasting_policies.h"
#include "manager/control/backup/lasting_retention.h"
#include "manager/http/lasting_guards.h"
#include "proto/deploy/missing_parts.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"
#include "proto/service_state.h"

enum { NOTES_MAX = 10 }; /* of each kind */

struct way_back {
	const struct store_tx *tx;
	const struct store *store;
	const Pb__Stack *stack;
	Pb__StackSpec *earlier;
	const Pb__Service **present; /* the stack's services that it replaces or removes */
	size_t n_present;
	char **kept; /* phrases */
};

static void way_back_fini(struct way_back *w)
{
	free(w->present);
	sw_strv_free(w->kept);
}

static void add_notes(char *const *phrases, char ***notes, size_t *n_notes)
{
	size_t n = sw_strv_len(phrases);

	for (size_t i = 0; i < n && i < NOTES_MAX; i++)
		msg_add(notes, n_notes, sw_asprintf(PHRASE_KEEPING "%s", phrases[i]));
	if (n > NOTES_MAX)
		msg_add(notes, n_notes,
			sw_asprintf(PHRASE_KEEPING "state of %zu more such settings",
				    n - NOTES_MAX));
}

static void note(struct way_back *w, char *owned_phrase)
{
	sw_autofree char *phrase = owned_phrase;

	if (!sw_strv_has(w->kept, phrase))
		w->kept = sw_strv_add(w->kept, phrase);
}

static void list_present(struct way_back *w, int64_t keep_before_ms)
{
	struct store_iter it = {0};
	size_t capacity = 0;

	for (const Pb__Service *s;
	     (s = store_next_stack_service(w->store, w->stack->id, &it)) != NULL;) {
		bool stays = s->created_ms < keep_before_ms &&
			     stack_spec_find_service(w->earlier, s->spec->name) == NULL;

		if (s->removing || s->one_off || stays)
			continue;
		sw_grow(w->present, capacity, w->n_present + 1);
		w->present[w->n_present++] = s;
	}
}

static struct going_back as_going_back(const struct way_back *w)
{
	return (struct going_back){w->earlier->services, w->earlier->n_services, w->present,
				   w->n_present};
}

/* ---- the stack's other objects ---- */

/* The specs of all these kinds have their name in a field that is called so. */
static void *find_by_name(void *specs, size_t n, const char *name)
{
	ProtobufCMessage **items = specs;

	for (size_t i = 0; i < n; i++) {
		const ProtobufCFieldDescriptor *field =
			protobuf_c_message_descriptor_get_field_by_name(items[i]->descriptor,
									"name");

		if (sw_streq(*(char **)(void *)((char *)items[i] + field->offset), name))
			return items[i];
	}
	return NULL;
}

/* Pb__Secret and Pb__Config have the same layout. */
static void declare_file(struct way_back *w, Pb__Kind kind, const char *name)
{
	const Pb__Secret *file = (const Pb__Secret *)store_find_by_name(w->store, kind, name);
	bool is_secret = kind == PB__KIND__KIND_SECRET;
	Pb__SecretSpec ***specs =
		is_secret ? &w->earlier->secrets : (Pb__SecretSpec ***)&w->earlier->configs;
	size_t *n = is_secret ? &w->earlier->n_secrets : &w->earlier->n_configs;

	if (file != NULL && file->stack_id == w->stack->id &&
	    find_by_name(*specs, *n, name) == NULL)
		msg_add(specs, n, msg_clone(&file->spec->base));
}

static void declare_network(struct way_back *w, const char *name)
{
	const Pb__Network *network =
		(const Pb__Network *)store_find_by_name(w->store, PB__KIND__KIND_NETWORK, name);
	Pb__StackSpec *spec = w->earlier;

	if (network != NULL && network->stack_id == w->stack->id &&
	    find_by_name(spec->networks, spec->n_networks, name) == NULL)
		msg_add(&spec->networks, &spec->n_networks, msg_clone(&network->spec->base));
}

/* ---- passwords ---- */

static void keep_password(struct way_back *w, const Pb__HttpRoute *route)
{
	const Pb__Secret *present = (const Pb__Secret *)store_find_by_name(
		w->store, PB__KIND__KIND_SECRET, route->password_secret);
	Pb__SecretSpec *earlier =
		find_by_name(w->earlier->secrets, w->earlier->n_secrets, route->password_secret);

	if (present == NULL || earlier == NULL)
		return;
	const ProtobufCBinaryData *data = &present->spec->data;

	if (data->len == 0 || (earlier->data.len == data->len &&
			       memcmp(earlier->data.data, data->data, data->len) == 0))
		return;
	if (earlier->data.len > 0)
		explicit_bzero(earlier->data.data, earlier->data.len);
	free(earlier->data.data);
	earlier->data = (ProtobufCBinaryData){data->len, sw_memdup(data->data, data->len)};
	note(w, sw_asprintf("password of %s", http_route_place(route).text));
}

/* A secret that the earlier spec has only now begun to name must be in its generation too. */
static void keep_secrets_of_routes(struct way_back *w)
{
	for (size_t i = 0; i < w->earlier->n_services; i++)
		for (size_t k = 0; k < w->earlier->services[i]->n_http; k++) {
			const Pb__HttpRoute *route = w->earlier->services[i]->http[k];

			keep_password(w, route);
			declare_file(w, PB__KIND__KIND_SECRET, route->password_secret);
			declare_file(w, PB__KIND__KIND_SECRET, route->secret);
		}
}

/* ---- authenticators ---- */

static bool is_route_free(void *route, const void *earlier)
{
	const Pb__StackSpec *spec = earlier;
	const struct http_place place = http_route_place(route);

	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->n_http; k++)
			if (sw_streq(http_route_place(spec->services[i]->http[k]).text, place.text))
				return false;
	return true;
}

static bool is_port_free(void *port, const void *earlier)
{
	const Pb__StackSpec *spec = earlier;
	uint32_t published = ((const Pb__PortConfig *)port)->published;

	for (size_t i = 0; published != 0 && i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->n_ports; k++)
			if (spec->services[i]->ports[k]->published == published)
				return false;
	return true;
}

/* Returns the service if the way back would remove it, or else NULL. */
static const Pb__Service *find_leaving(const struct way_back *w, const char *name)
{
	for (size_t i = 0; i < w->n_present; i++)
		if (sw_streq(w->present[i]->spec->name, name))
			return stack_spec_find_service(w->earlier, name) == NULL ? w->present[i]
										 : NULL;
	return NULL;
}

static bool is_declared(void *dependency, const void *earlier)
{
	return stack_spec_find_service((Pb__StackSpec *)earlier,
				       ((const Pb__Dependency *)dependency)->service) != NULL;
}

static void keep_service(struct way_back *w, const Pb__Service *s)
{
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	const Pb__ContainerSpec *c = spec->task->container;

	/* A conflict would refuse the whole rollback. */
	msg_filter(spec->http, &spec->n_http, is_route_free, w->earlier);
	msg_filter(spec->ports, &spec->n_ports, is_port_free, w->earlier);
	msg_add(&w->earlier->services, &w->earlier->n_services, spec);
	for (size_t i = 0; i < spec->task->n_networks; i++)
		declare_network(w, spec->task->networks[i]->name);
	for (size_t i = 0; i < c->n_secrets; i++)
		declare_file(w, PB__KIND__KIND_SECRET, c->secrets[i]->name);
	for (size_t i = 0; i < c->n_configs; i++)
		declare_file(w, PB__KIND__KIND_CONFIG, c->configs[i]->name);
	note(w, sw_asprintf("service %s, which a guard needs", spec->name));
}

static void keep_if_leaving(struct way_back *w, const char *name)
{
	const Pb__Service *s = find_leaving(w, name);

	if (s != NULL)
		keep_service(w, s);
}

/* The loop also sees the services that it adds, so it follows dependencies to their end. */
static void keep_providers(struct way_back *w)
{
	sw_autostrv char **names = lasting_guards_list_providers(w->tx, as_going_back(w));
	const size_t first = w->earlier->n_services;

	for (char **name = names; name != NULL && *name != NULL; name++)
		keep_if_leaving(w, *name);
	for (size_t i = first; i < w->earlier->n_services; i++) {
		Pb__ServiceSpec *spec = w->earlier->services[i];

		for (size_t k = 0; k < spec->n_depends_on; k++)
			keep_if_leaving(w, spec->depends_on[k]->service);
		for (size_t k = 0; k < spec->task->n_anchors; k++)
			keep_if_leaving(w, spec->task->anchors[k]->service);
		msg_filter(spec->depends_on, &spec->n_depends_on, is_declared, w->earlier);
	}
}

static bool removes_services(const struct way_back *w)
{
	for (size_t i = 0; i < w->n_present; i++)
		if (stack_spec_find_service(w->earlier, w->present[i]->spec->name) == NULL)
			return true;
	return false;
}

/* ---- the whole ---- */

static void keep_guards(const struct store_tx *tx, const Pb__Stack *stack, Pb__StackSpec *earlier,
			int64_t keep_before_ms, Pb__StackApplyReply *reply)
{
	sw_auto(way_back) struct way_back w = {tx, store_tx_get_store(tx), stack, earlier};

	list_present(&w, keep_before_ms);
	w.kept = lasting_guards_apply(tx, as_going_back(&w));
	if (removes_services(&w))
		keep_providers(&w);
	keep_secrets_of_routes(&w);
	add_notes(w.kept, &reply->notes, &reply->n_notes);
}

/* A saved release comes from outside, and is checked only when it is applied. */
static bool has_whole_services(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (spec->services[i]->task == NULL || spec->services[i]->task->container == NULL)
			return false;
	return true;
}

void way_back_keep_protections(const struct store_tx *tx, Pb__StackSpec *earlier,
			       int64_t keep_before_ms, Pb__StackApplyReply *reply)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(store, PB__KIND__KIND_STACK, earlier->name);

	if (stack != NULL && has_whole_services(earlier)) {
		keep_guards(tx, stack, earlier, keep_before_ms, reply);
		sw_autostrv char **policies = policies_carry_back(store, stack, earlier);

		add_notes(policies, &reply->notes, &reply->n_notes);
	}
	if (retention_carry_back(tx, earlier))
		msg_add_str(&reply->notes, &reply->n_notes,
			    "The larger of each \"keep\" stays in force, so that no later backup "
			    "is removed");
	if (deploy_backup_keep_key(store, earlier))
		msg_add_str(&reply->notes, &reply->n_notes,
			    "The \"before: deploy\" of x-swarm-backup stays in force");
}

void way_back_keep_guards(const struct store_tx *tx, Pb__ServiceSpec *earlier,
			  const Pb__Service *present, Pb__IdReply *reply)
{
	sw_autostrv char **kept = lasting_guards_apply_to_service(tx, earlier, present);

	for (char **phrase = kept; phrase != NULL && *phrase != NULL; phrase++)
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("the rollback keeps the present %s", *phrase));
}
