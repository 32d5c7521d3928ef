/* Begins and ends a service's maintenance. */
#include "manager/control/internal.h"

#include "manager/http/maintenance.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_route.h"

/* The site of a service that was deployed a moment ago may not be written yet. */
static bool has_forwarding_route(const Pb__Service *s, const Pb__HttpSite *site)
{
	for (size_t i = 0; !s->one_off && i < s->spec->n_http; i++)
		if (*s->spec->http[i]->redirect == 0)
			return true;
	return http_site_forwards(site);
}

static int check_page(const struct store *store, const Pb__Service *s,
		      const Pb__HttpMaintenance *page, struct sw_error *err)
{
	const Pb__HttpSite *site = store_http_site(store, s->id);

	if (http_maintenance_check(page, err) != 0)
		return err->code;
	if (!has_forwarding_route(s, site))
		return sw_fail(err, SW_EPRECOND,
			       "no route leads to service %s, so nobody would see the page: see "
			       "\"swarmctl http ls\"",
			       s->spec->name);
	if (site != NULL && !maintenance_fits(site, page))
		return sw_fail(err, SW_ETOOBIG,
			       "service %s has too many routes for this page: shorten the message, "
			       "or allow fewer ranges",
			       s->spec->name);
	return 0;
}

/* Another message or other ranges don't begin the maintenance anew. */
static Pb__HttpMaintenance *new_record(const struct control *c, const struct store_tx *tx,
				       const Pb__Service *s, const Pb__HttpMaintenance *page)
{
	Pb__HttpMaintenance *m = msg_new(&pb__http_maintenance__descriptor);
	const char *caller = c->writer != NULL ? c->writer->name : "";

	msg_set_str(&m->message, page->message);
	for (size_t i = 0; i < page->n_allow; i++)
		msg_add_str(&m->allow, &m->n_allow, page->allow[i]);
	m->since_ms = s->maintenance != NULL ? s->maintenance->since_ms : store_tx_now(tx);
	msg_set_str(&m->actor, s->maintenance != NULL ? s->maintenance->actor : caller);
	return m;
}

int ctl_tx_for_http_maintain(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__HttpMaintainRequest *r = (const Pb__HttpMaintainRequest *)m;
	const Pb__Service *old;
	int rc = ctl_find_service(c, r->ref, &old, err);

	if (rc != 0)
		return rc;
	if (r->maintenance != NULL && check_page(c->env.store, old, r->maintenance, err) != 0)
		return err->code;
	((Pb__IdReply *)reply)->id = old->id;
	if (http_maintenance_looks_alike(old->maintenance, r->maintenance))
		return 0;
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id);

	msg_cleanup(&s->maintenance);
	s->maintenance = r->maintenance != NULL ? new_record(c, tx, old, r->maintenance) : NULL;
	return 0;
}
