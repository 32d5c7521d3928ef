/* Reports each address that is served, where it answers, and the state of its certificate. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/http_route.h"
#include "proto/http_status.h"
#include "proto/msg.h"
#include "proto/task_state.h"

enum { ADDRESSES_MAX = 5000, EXPLAINED_MAX = 20 };

static Pb__HttpAddress *new_address(const struct store *store, const Pb__Service *s,
				    const Pb__HttpRule *rule)
{
	const Pb__Certificate *stored = store_certificate(store, http_certificate_id(rule->host));
	uint32_t port = http_entry_port(store_cluster(store), rule->secure);
	sw_autofree char *port_text = sw_asprintf(":%u", port);
	Pb__HttpAddress *address = msg_new(&pb__http_address__descriptor);

	address->url = sw_asprintf("%s://%s%s%s", rule->secure ? "https" : "http", rule->host,
				   port != http_entry_port(NULL, rule->secure) ? port_text : "",
				   rule->path);
	msg_set_str(&address->service, s->spec->name);
	address->port = rule->port;
	address->secure = rule->secure;
	if (rule->secure && stored != NULL) {
		Pb__Certificate shown = *stored;

		shown.chain = shown.key = (ProtobufCBinaryData){0};
		address->certificate = msg_clone(&shown.base);
	}
	return address;
}

static void add_site(const struct store *store, const Pb__Service *s, const Pb__HttpSite *site,
		     Pb__HttpListReply *list)
{
	for (size_t i = 0; i < site->n_rules; i++)
		if (site->rules[i]->action == PB__HTTP_ACTION__ACTION_FORWARD)
			msg_add(&list->addresses, &list->n_addresses,
				new_address(store, s, site->rules[i]));
	for (size_t i = 0; i < site->n_problems; i++)
		msg_add(&list->problems, &list->n_problems,
			sw_asprintf("service %s: %s", s->spec->name, site->problems[i]));
}

/* `index` is the Raft index of the newest site in the list. */
static void add_nodes(const struct control *c, uint64_t index, Pb__HttpListReply *list)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__NodeDescription *d = ((const Pb__Node *)o)->description;
		Pb__HttpNode *node = msg_new(&pb__http_node__descriptor);

		msg_set_str(&node->name, store_object_name(PB__KIND__KIND_NODE, o));
		if (d == NULL || ((const Pb__Node *)o)->state != PB__NODE_STATE__NODE_READY) {
			msg_set_str(&node->problem, "it is down");
		} else if (*d->http_error != 0 || !d->serves_http) {
			msg_set_str(&node->problem,
				    *d->http_error != 0 ? d->http_error : HTTP_OFF_TEXT);
		} else if (*d->wireguard_key == 0 &&
			   http_settings(store_cluster(c->env.store))->encrypt_ingress) {
			node->problem = sw_asprintf("it can't encrypt: %s", d->wireguard_error);
		} else if (leader_network_applied_index(c->env.leader, o->id) < index) {
			msg_set_str(&node->problem, "it has yet to confirm the latest change");
			list->pending = true;
		}
		msg_add(&list->nodes, &list->n_nodes, node);
	}
}

static int compare_addresses(const void *a, const void *b)
{
	return strverscmp((*(Pb__HttpAddress *const *)a)->url, (*(Pb__HttpAddress *const *)b)->url);
}

static int compare_nodes(const void *a, const void *b)
{
	return strverscmp((*(Pb__HttpNode *const *)a)->name, (*(Pb__HttpNode *const *)b)->name);
}

static const Pb__Service *next_selected(const struct store *store, const Pb__HttpListRequest *r,
					struct store_iter *it)
{
	if (r->service_id != 0)
		return it->n_calls++ == 0 ? store_service(store, r->service_id) : NULL;
	return r->stack_id != 0
		       ? store_next_stack_service(store, r->stack_id, it)
		       : (const Pb__Service *)store_next(store, PB__KIND__KIND_SERVICE, it);
}

static Pb__HttpListReply *new_list(const struct control *c, const Pb__HttpListRequest *r)
{
	Pb__HttpListReply *list = msg_new(&pb__http_list_reply__descriptor);
	struct store_iter it = {0};
	uint64_t index = 0;

	for (const Pb__Service *s; (s = next_selected(c->env.store, r, &it)) != NULL;) {
		const Pb__HttpSite *site = store_http_site(c->env.store, s->id);

		list->pending |= leader_site_is_pending(c->env.leader, s->id);
		if (site == NULL)
			continue;
		if (list->n_addresses + list->n_problems >= ADDRESSES_MAX) {
			msg_add_str(&list->problems, &list->n_problems,
				    "the list is cut short: ask for one stack");
			break;
		}
		add_site(c->env.store, s, site, list);
		index = site->version > index ? site->version : index;
	}
	if (list->n_addresses == 0)
		return list;
	add_nodes(c, index, list);
	qsort(list->addresses, list->n_addresses, sizeof(Pb__HttpAddress *), compare_addresses);
	if (list->n_nodes > 1)
		qsort(list->nodes, list->n_nodes, sizeof(Pb__HttpNode *), compare_nodes);
	return list;
}

void ctl_on_http_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct control *c = arg;
	const Pb__HttpAccount *account = store_http_account(c->env.store, HTTP_ACCOUNT_ID);
	sw_automsg Pb__HttpListReply *list = new_list(c, (const Pb__HttpListRequest *)m);
	Pb__HttpListReply reply = *list;

	if (account != NULL)
		reply.ca_cert = account->ca_cert;
	rpc_stream_reply(s, &reply.base);
}

static void add_line(Pb__ExplainReply *reply, char *owned_line)
{
	msg_add(&reply->lines, &reply->n_lines, sw_asprintf("  %s", owned_line));
	msg_add(&reply->http, &reply->n_http, owned_line);
}

/* Returns what a task says of the port if it does not listen there, or else NULL. */
static const char *find_closed_port(const struct store *store, uint64_t service_id, uint32_t port)
{
	sw_autofree char *prefix = sw_asprintf(TASK_PORT_CLOSED "%u;", port);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, service_id, &it)) != NULL;)
		if (sw_skip_prefix(task_closed_port(t) ?: "", prefix) != NULL)
			return task_closed_port(t);
	return NULL;
}

void ctl_explain_http(const struct control *c, uint64_t service_id, Pb__ExplainReply *reply)
{
	const Pb__HttpSite *site = store_http_site(c->env.store, service_id);

	if (site == NULL)
		return;
	sw_automsg Pb__HttpListReply *list =
		new_list(c, &(Pb__HttpListRequest){.service_id = service_id});
	sw_autofree char *nodes = http_describe_nodes(list);

	for (size_t i = 0; i < list->n_addresses && i < EXPLAINED_MAX; i++) {
		const Pb__HttpAddress *a = list->addresses[i];
		sw_autofree char *certificate = http_describe_certificate(
			a->certificate, c->env.proposer.wall_ms(c->env.proposer.arg));
		const char *closed = find_closed_port(c->env.store, service_id, a->port);

		add_line(reply, sw_asprintf("%s → port %u: %s%s", a->url, a->port,
					    closed != NULL ? "" : "answers on ", closed ?: nodes));
		if (a->secure)
			add_line(reply, sw_asprintf("  %s", certificate));
	}
	if (list->n_addresses > EXPLAINED_MAX)
		add_line(reply, sw_asprintf("and %zu more: see \"swarmctl http ls\"",
					    list->n_addresses - EXPLAINED_MAX));
	for (size_t i = 0, n = 0; i < list->n_nodes; i++)
		if (*list->nodes[i]->problem != 0 && n++ < EXPLAINED_MAX)
			add_line(reply, sw_asprintf("not on %s: %s", list->nodes[i]->name,
						    list->nodes[i]->problem));
	for (size_t i = 0; i < site->n_problems; i++)
		add_line(reply, sw_strdup(site->problems[i]));
}
