#include "manager/monitor/http_metrics.h"

#include "base/id.h"
#include "base/metrics.h"
#include "base/strmap.h"
#include "proto/node/node_fault.h"
#include "proto/route/http_route.h"

static void write_nodes(const struct store *s, struct sw_buf *out)
{
	struct sw_metric m =
		sw_metric_begin(out, "swarm_http_node_up", "gauge",
				"Whether a node that should answer for the routes does.");
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)o;
		const Pb__NodeDescription *d = n->description;

		if (d != NULL && (d->serves_http || node_http_fault(d) != NULL))
			sw_metric_add(m,
				      n->state == PB__NODE_STATE__NODE_READY &&
					      node_http_fault(d) == NULL,
				      "node", d->hostname, "id", sw_id_format(n->id).text, NULL);
	}
}

/* Adds each host that needs a certificate to `certificates`. */
static void write_sites(const struct store *s, struct sw_strmap *certificates, struct sw_buf *out)
{
	static const Pb__Certificate none = PB__CERTIFICATE__INIT;
	struct sw_metric m = sw_metric_begin(out, "swarm_http_problems", "gauge",
					     "Routes or options of a service that are not served.");
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_HTTP_SITE, &it)) != NULL;) {
		const Pb__HttpSite *site = (const Pb__HttpSite *)o;
		const Pb__Service *service = store_service(s, o->id);

		if (service != NULL)
			sw_metric_add(m, (double)site->n_problems, "service", service->spec->name,
				      NULL);
		for (size_t i = 0; i < site->n_rules; i++) {
			const char *host = site->rules[i]->host;

			if (http_rule_needs_certificate(site->rules[i]))
				sw_strmap_set(
					certificates, host,
					(void *)(store_certificate(s, http_certificate_id(host))
							 ?: &none));
		}
	}
}

void http_metrics_write(const struct store *s, struct sw_buf *out)
{
	static const struct {
		const char *name, *help;
	} metrics[] = {
		{"swarm_http_certificate_start_timestamp_seconds",
		 "When a host's certificate became valid; 0 if it has none."},
		{"swarm_http_certificate_expiry_timestamp_seconds",
		 "When a host's certificate expires; 0 if it has none."},
		{"swarm_http_certificate_failures", "Failed orders since the last successful one."},
	};
	struct sw_strmap certificates = {0};

	if (store_count(s, PB__KIND__KIND_HTTP_SITE) == 0)
		return;
	write_nodes(s, out);
	write_sites(s, &certificates, out);
	for (size_t k = 0; k < SW_COUNT(metrics); k++) {
		struct sw_metric m =
			sw_metric_begin(out, metrics[k].name, "gauge", metrics[k].help);

		for (size_t i = 0; i < certificates.n_entries; i++) {
			const Pb__Certificate *c = certificates.entries[i].value;
			const double values[] = {(double)c->not_before_ms / 1000,
						 (double)c->not_after_ms / 1000, c->failures};

			sw_metric_add(m, values[k], "host", certificates.entries[i].key, NULL);
		}
	}
	sw_strmap_fini(&certificates, NULL);
}
