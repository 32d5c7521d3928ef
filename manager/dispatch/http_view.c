/*
 * Builds the HttpView of each node that serves HTTP. A session tracks it like a network, so that it
 * is acknowledged in the same way: its services are the sites, and its endpoints the certificates.
 * A certificate is in the view only while a rule needs it.
 */
#include "manager/dispatch/assigner_internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"

enum { HTTP = PB__NETWORK_ID__NETWORK_HTTP };

static bool serves_http(const Pb__Node *n)
{
	return n != NULL && n->description != NULL && n->description->serves_http;
}

void http_view_attach(struct agent_session *s)
{
	const struct store *store = s->owner->store;

	if (store_count(store, PB__KIND__KIND_HTTP_SITE) > 0 &&
	    serves_http(store_node(store, s->node_id)) &&
	    !ordered_map_has(&s->networks, ordered_map_id_key(HTTP)))
		session_ref_network(s, HTTP);
}

static void count_certificate_uses(struct assigner *a, const Pb__HttpSite *site, bool add)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++) {
		if (!http_rule_needs_certificate(site->rules[i]))
			continue;
		struct ordered_map_key key = {http_certificate_id(site->rules[i]->host), 0};
		uintptr_t before = (uintptr_t)ordered_map_get(&a->certificate_uses, key);
		uintptr_t after = add ? before + 1 : before - 1;

		if (after > 0)
			ordered_map_set(&a->certificate_uses, key, (void *)after);
		else
			ordered_map_remove(&a->certificate_uses, key);
		if (before == 0 || after == 0)
			views_mark_dirty(a, HTTP, ENDPOINT, key.first);
	}
}

void http_view_rebuild_from_store(struct assigner *a)
{
	struct store_iter it = {0};

	ordered_map_fini(&a->certificate_uses);
	for (const struct store_object *o;
	     (o = store_next(a->store, PB__KIND__KIND_HTTP_SITE, &it)) != NULL;)
		count_certificate_uses(a, (const Pb__HttpSite *)o, true);
}

static void view_on_site_changed(struct assigner *a, const struct store_change *c)
{
	struct ordered_map_iter it = ordered_map_begin(&a->sessions);

	for (struct agent_session *s; c->old == NULL && (s = ordered_map_next(&it)) != NULL;)
		http_view_attach(s);
	count_certificate_uses(a, (const Pb__HttpSite *)c->new, true);
	count_certificate_uses(a, (const Pb__HttpSite *)c->old, false);
	views_mark_dirty(a, HTTP, SERVICE, c->id);
	views_on_site_changed(a, c->id, (const Pb__HttpSite *)c->old, (const Pb__HttpSite *)c->new);
}

static void view_on_node_changed(struct assigner *a, const struct store_change *c)
{
	struct agent_session *s = ordered_map_get(&a->sessions, ordered_map_id_key(c->id));
	struct session_network *net;

	if (s == NULL ||
	    serves_http((const Pb__Node *)c->old) == serves_http((const Pb__Node *)c->new))
		return;
	http_view_attach(s);
	if ((net = ordered_map_get(&s->networks, ordered_map_id_key(HTTP))) != NULL) {
		net->needs_full_view = true;
		session_wake(s);
	}
}

static bool same_chain(const Pb__Certificate *a, const Pb__Certificate *b)
{
	return a != NULL && b != NULL && a->chain.len == b->chain.len &&
	       (a->chain.len == 0 || memcmp(a->chain.data, b->chain.data, a->chain.len) == 0);
}

static bool same_thumbprint(const Pb__HttpAccount *a, const Pb__HttpAccount *b)
{
	return a != NULL && b != NULL && sw_streq(a->thumbprint, b->thumbprint);
}

void http_view_on_change(struct assigner *a, const struct store_change *c)
{
	if (c->kind == PB__KIND__KIND_HTTP_SITE)
		view_on_site_changed(a, c);
	else if (c->kind == PB__KIND__KIND_NODE)
		view_on_node_changed(a, c);
	else if (c->kind == PB__KIND__KIND_CERTIFICATE &&
		 !same_chain((const Pb__Certificate *)c->old, (const Pb__Certificate *)c->new))
		views_mark_dirty(a, HTTP, ENDPOINT, c->id);
	else if ((c->kind == PB__KIND__KIND_HTTP_ACCOUNT &&
		  !same_thumbprint((const Pb__HttpAccount *)c->old,
				   (const Pb__HttpAccount *)c->new)) ||
		 c->kind == PB__KIND__KIND_CLUSTER)
		views_mark_dirty(a, HTTP, PEER, 0); /* any view has the ports and the thumbprint */
}

/* A node of an earlier release would ignore these fields, but it refuses an unknown action. */
static void mark_if_guarded(Pb__HttpRule *rule)
{
	bool is_guarded = rule->auth != NULL || rule->n_reserved_headers > 0;

	if (is_guarded && rule->action == PB__HTTP_ACTION__ACTION_FORWARD)
		rule->action = PB__HTTP_ACTION__ACTION_FORWARD_GUARDED;
}

static void view_update_site(const struct assigner *a, Pb__HttpView *view, uint64_t id)
{
	const Pb__HttpSite *site = store_http_site(a->store, id);
	Pb__HttpSite sent = PB__HTTP_SITE__INIT;

	if (site == NULL) {
		append_id(&view->removed_sites, &view->n_removed_sites, id);
		return;
	}
	sent.id = id;
	sent.rules = site->rules;
	sent.n_rules = site->n_rules;
	sent.auth_ports = site->auth_ports;
	sent.n_auth_ports = site->n_auth_ports;
	Pb__HttpSite *copy = msg_clone(&sent.base);

	for (size_t i = 0; i < copy->n_rules; i++)
		mark_if_guarded(copy->rules[i]);
	msg_add(&view->sites, &view->n_sites, copy);
}

static void view_update_certificate(const struct assigner *a, Pb__HttpView *view, uint64_t id)
{
	const Pb__Certificate *certificate = store_certificate(a->store, id);
	Pb__Certificate sent = PB__CERTIFICATE__INIT;

	if (certificate == NULL || certificate->chain.len == 0 ||
	    !ordered_map_has(&a->certificate_uses, ordered_map_id_key(id))) {
		if (!view->snapshot)
			append_id(&view->removed_certificates, &view->n_removed_certificates, id);
		return;
	}
	sent.id = id;
	sent.name = certificate->name;
	sent.chain = certificate->chain;
	sent.key = certificate->key;
	msg_add(&view->certificates, &view->n_certificates, msg_clone(&sent.base));
}

static void add_items(const struct assigner *a, Pb__HttpView *view,
		      const struct session_network *net)
{
	sw_auto(ordered_map) struct ordered_map changes = session_network_changes(net);
	struct ordered_map_iter it = ordered_map_begin(&changes);
	struct store_iter all = {0};

	for (const struct store_object *o;
	     view->snapshot && (o = store_next(a->store, PB__KIND__KIND_HTTP_SITE, &all)) != NULL;)
		view_update_site(a, view, o->id);
	while (ordered_map_next(&it) != NULL)
		if (it.key.first == SERVICE)
			view_update_site(a, view, it.key.second);
		else
			view_update_certificate(a, view, it.key.second);
	it = ordered_map_begin(&a->certificate_uses);
	while (view->snapshot && ordered_map_next(&it) != NULL)
		view_update_certificate(a, view, it.key.first);
}

Pb__HttpView *http_view_build(struct agent_session *s)
{
	const struct store *store = s->owner->store;
	const Pb__HttpAccount *account = store_http_account(store, HTTP_ACCOUNT_ID);
	struct session_network *net = ordered_map_get(&s->networks, ordered_map_id_key(HTTP));
	const Pb__HttpSettings *settings = http_settings(store_cluster(store));
	Pb__HttpView *view;

	if (net == NULL || !session_network_is_dirty(net))
		return NULL;
	view = msg_new(&pb__http_view__descriptor);
	view->version = net->sent_version = store_applied_index(store);
	view->snapshot = net->needs_full_view;
	view->port = http_entry_port(store_cluster(store), false);
	view->tls_port = http_entry_port(store_cluster(store), true);
	view->proxy_protocol = settings->proxy_protocol;
	view->log = settings->log;
	for (size_t i = 0; i < settings->n_trusted_proxies; i++)
		msg_add_str(&view->trusted_proxies, &view->n_trusted_proxies,
			    settings->trusted_proxies[i]);
	/* Without a thumbprint, the nodes leave all challenges to the applications. */
	if (account != NULL && http_uses_acme(settings))
		msg_set_str(&view->thumbprint, account->thumbprint);
	if (serves_http(store_node(store, s->node_id)))
		add_items(s->owner, view, net);
	session_network_mark_clean(net);
	return view;
}
