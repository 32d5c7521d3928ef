/* `swarmctl update` changes the cluster-wide settings, and `cluster inspect` shows them. */
#include "cli/cmd/settings.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/cmd/cmd.h"
#include "cli/cmd/waits.h"
#include "cli/deploy/wait_affected.h"
#include "cli/deploy/wait_http.h"
#include "cli/output/describe.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/route/entry.h"
#include "proto/route/http_route.h"

#include <stdio.h>
#include <string.h>

enum { MAX_UPDATE_ATTEMPTS = 8 };
/* The leader gives a post 30 s, and may have to finish another one first. */
enum { TEST_POST_TIMEOUT_MS = 70000, IMAGE_CHECK_TIMEOUT_MS = 120000 };

static int set_history_limit(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	int64_t n;

	if (!sw_parse_i64(value, -1, INT32_MAX, &n))
		return sw_fail(err, SW_EINVAL,
			       "expected a number of tasks, or -1 for all, not \"%s\"", value);
	c->task_history_limit = (int32_t)n;
	return 0;
}

static int parse_duration_ms(const char *value, uint64_t *ret, struct sw_error *err)
{
	int64_t ns;

	if (!unit_parse_duration(value, &ns) || ns <= 0)
		return sw_fail(err, SW_EINVAL,
			       "expected a duration such as 5s or 2160h, not \"%s\"", value);
	*ret = unit_ns_to_ms(ns);
	return 0;
}

static int set_heartbeat(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	return parse_duration_ms(value, &c->heartbeat_ms, err);
}

static int set_cert_expiry(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	return parse_duration_ms(value, &c->node_cert_lifetime_ms, err);
}

static int set_placement(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	static const char *const strategy_names[] = {
		[PB__PLACEMENT_STRATEGY__PLACEMENT_SPREAD] = "spread",
		[PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK] = "binpack",
	};

	for (size_t i = 0; i < SW_COUNT(strategy_names); i++) {
		if (sw_streq(value, strategy_names[i])) {
			c->placement = (Pb__PlacementStrategy)i;
			return 0;
		}
	}
	return sw_fail(err, SW_EINVAL, "expected spread or binpack, not \"%s\"", value);
}

/* Returns the index of the address pool, or c->n_address_pools if it is not found. */
static size_t find_pool(const Pb__Cluster *c, const char *pool)
{
	size_t i = 0;

	while (i < c->n_address_pools && !sw_streq(c->address_pools[i], pool))
		i++;
	return i;
}

static int add_pool(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	(void)err;
	if (find_pool(c, value) == c->n_address_pools)
		msg_add_str(&c->address_pools, &c->n_address_pools, value);
	return 0;
}

static int remove_pool(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	size_t i = find_pool(c, value);

	if (i == c->n_address_pools)
		return sw_fail(err, SW_ENOTFOUND, "the cluster has no address pool \"%s\"", value);
	free(c->address_pools[i]);
	memmove(&c->address_pools[i], &c->address_pools[i + 1],
		(--c->n_address_pools - i) * sizeof *c->address_pools);
	return 0;
}

/*
 * Handles --data-format-upgrade. If all nodes support a newer format version than the cluster uses,
 * c->next_format_version holds that version; otherwise it is 0.
 *
 * The value "now" upgrades the data format at once, "auto" lets the leader upgrade it
 * automatically, and "hold" keeps the current format.
 */
static int set_format_upgrade(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (sw_streq(value, "now") && c->next_format_version == 0)
		return sw_fail(
			err, SW_EPRECOND,
			"the cluster already uses format version %s, "
			"the newest that all nodes support: "
			"run \"swarmctl cluster inspect\" to see which nodes need an upgrade",
			format_version_text(format_version_of_cluster(c)).text);
	if (sw_streq(value, "now"))
		c->format_version = c->next_format_version;
	else if (sw_streq(value, "hold") || sw_streq(value, "auto"))
		c->format_upgrade_on_hold = sw_streq(value, "hold");
	else
		return sw_fail(err, SW_EINVAL, "expected auto, now or hold, not \"%s\"", value);
	return 0;
}

static int set_autolock(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	(void)err;
	c->autolock = !sw_streq(value, "false");
	return 0;
}

static int set_image_check(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	bool is_now = sw_streq(value, "now");

	if (!is_now && !sw_streq(value, "daily") && !sw_streq(value, "off"))
		return sw_fail(err, SW_EINVAL, "expected daily, off or now, not \"%s\"", value);
	if (c->image_check == NULL)
		c->image_check = msg_new(&pb__image_check__descriptor);
	if (is_now && c->image_check->is_off)
		return sw_fail(
			err, SW_EPRECOND,
			"the check is off: first run \"swarmctl update --image-check daily\"");
	if (is_now && c->pause != NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"a restored cluster asks no registry until \"swarmctl cluster resume\"");
	c->image_check->is_off = sw_streq(value, "off");
	c->image_check->is_requested = is_now;
	return 0;
}

static int remove_webhook(Pb__Cluster *c, const char *url, struct sw_error *err)
{
	size_t i = cluster_find_webhook(c, url);

	if (i == c->n_webhooks)
		return sw_fail(err, SW_ENOTFOUND, "the cluster has no webhook \"%s\"", url);
	msg_free(&c->webhooks[i]->base);
	memmove(&c->webhooks[i], &c->webhooks[i + 1], (--c->n_webhooks - i) * sizeof *c->webhooks);
	return 0;
}

/*
 * Appends a webhook. If the cluster already has a webhook with this URL, the new one replaces it.
 * The new webhook starts without an event filter, but resumes delivery where the old one stopped.
 */
static int add_webhook(Pb__Cluster *c, const char *url, struct sw_error *err)
{
	size_t old_index = cluster_find_webhook(c, url);
	bool has_old_webhook = old_index < c->n_webhooks;
	Pb__Webhook *w = sw_new(Pb__Webhook);

	pb__webhook__init(w);
	msg_set_str(&w->url, url);
	msg_add(&c->webhooks, &c->n_webhooks, w);
	if (!has_old_webhook)
		return 0;
	w->delivered_index = c->webhooks[old_index]->delivered_index;
	return remove_webhook(c, url, err);
}

/* Handles --webhook-only, which selects the events to post to the URL given with --webhook-add. */
static int set_webhook_filter(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	Pb__Webhook *w = c->webhooks[c->n_webhooks - 1];
	sw_autostrv char **events = sw_strv_split(value, ',');

	(void)err;
	for (char **e = events; *e != NULL; e++)
		msg_add_str(&w->events, &w->n_events, *e);
	return 0;
}

static int set_webhook_template(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	(void)err;
	msg_set_str(&c->webhooks[c->n_webhooks - 1]->body_template, value);
	return 0;
}

static int add_ping(Pb__Cluster *c, const char *url, struct sw_error *err)
{
	int rc = add_webhook(c, url, err);

	c->webhooks[c->n_webhooks - 1]->is_ping = true;
	return rc;
}

static int request_test_posts(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (sw_streq(value, "false"))
		return 0;
	if (c->n_webhooks == 0)
		return sw_fail(err, SW_EPRECOND, "the cluster has no webhook: use --webhook-add");
	for (size_t i = 0; i < c->n_webhooks; i++)
		c->webhooks[i]->is_testing = true;
	return 0;
}

static Pb__HttpSettings *edit_http(Pb__Cluster *c)
{
	if (c->http == NULL)
		c->http = msg_new(&pb__http_settings__descriptor);
	return c->http;
}

static int set_encrypt_ingress(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	edit_http(c)->encrypt_ingress = !sw_streq(value, "false");
	return http_check_settings(c, err);
}

static int set_http_authority(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	msg_set_str(&edit_http(c)->authority, sw_streq(value, "letsencrypt") ? "" : value);
	return http_check_settings(c, err);
}

static int set_http_dns_hook(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	msg_set_str(&edit_http(c)->dns_hook, value);
	return http_check_settings(c, err);
}

static int set_http_eab_secret(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	msg_set_str(&edit_http(c)->eab_secret, value);
	return http_check_settings(c, err);
}

static int set_http_email(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	msg_set_str(&edit_http(c)->email, value);
	return http_check_settings(c, err);
}

static int set_http_labels(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (!sw_streq(value, "on") && !sw_streq(value, "off"))
		return sw_fail(err, SW_EINVAL, "expected on or off, not \"%s\"", value);
	edit_http(c)->labels = sw_streq(value, "on");
	return 0;
}

static int set_http_log(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	static const char *const names[] = {[PB__HTTP_LOG_MODE__HTTP_LOG_ON] = "on",
					    [PB__HTTP_LOG_MODE__HTTP_LOG_QUERIES] = "queries",
					    [PB__HTTP_LOG_MODE__HTTP_LOG_OFF] = "off"};

	for (size_t i = 0; i < SW_COUNT(names); i++) {
		if (sw_streq(value, names[i])) {
			edit_http(c)->log = (Pb__HttpLogMode)i;
			return 0;
		}
	}
	return sw_fail(err, SW_EINVAL, "expected on, queries or off, not \"%s\"", value);
}

/* Replaces the list. Its items may be separated by newlines, as in the lists that CDNs publish. */
static int set_trusted_proxies(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	static const char separators[] = ", \t\r\n";
	Pb__HttpSettings *s = edit_http(c);

	while (s->n_trusted_proxies > 0)
		free(s->trusted_proxies[--s->n_trusted_proxies]);
	for (size_t n; *(value += strspn(value, separators)) != 0; value += n) {
		n = strcspn(value, separators);
		msg_add(&s->trusted_proxies, &s->n_trusted_proxies, sw_strndup(value, n));
	}
	s->proxy_protocol &= s->n_trusted_proxies > 0;
	return http_check_settings(c, err);
}

static int set_proxy_protocol(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (!sw_streq(value, "on") && !sw_streq(value, "off"))
		return sw_fail(err, SW_EINVAL, "expected on or off, not \"%s\"", value);
	edit_http(c)->proxy_protocol = sw_streq(value, "on");
	return http_check_settings(c, err);
}

static int set_http_ports(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	sw_autostrv char **parts = sw_strv_split(value, ',');
	int64_t port, tls_port;

	if (sw_strv_len(parts) != 2 || !sw_parse_i64(parts[0], 1, UINT16_MAX, &port) ||
	    !sw_parse_i64(parts[1], 1, UINT16_MAX, &tls_port))
		return sw_fail(err, SW_EINVAL, "expected two ports, such as 8080,8443, not \"%s\"",
			       value);
	edit_http(c)->port = (uint32_t)port;
	c->http->tls_port = (uint32_t)tls_port;
	return http_check_settings(c, err);
}

static Pb__EntrySettings *edit_entry(Pb__Cluster *c)
{
	if (c->entry == NULL)
		c->entry = msg_new(&pb__entry_settings__descriptor);
	return c->entry;
}

static int set_entry_hook(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	(void)err;
	msg_set_str(&edit_entry(c)->hook, value);
	return 0;
}

static int set_entry_pause(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (!sw_streq(value, "on") && !sw_streq(value, "off"))
		return sw_fail(err, SW_EINVAL, "expected on or off, not \"%s\"", value);
	if (*entry_settings(c)->hook == 0)
		return sw_fail(err, SW_EPRECOND, "the cluster has no entry hook: use --entry-hook");
	c->entry->paused = sw_streq(value, "on");
	return 0;
}

static int clear_entry_addresses(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	Pb__EntrySettings *entry = edit_entry(c);

	(void)value, (void)err;
	while (entry->n_addresses > 0)
		free(entry->addresses[--entry->n_addresses]);
	return 0;
}

static int add_entry_address(Pb__Cluster *c, const char *value, struct sw_error *err)
{
	if (*value == 0)
		return 0;
	msg_add_str(&c->entry->addresses, &c->entry->n_addresses, value);
	return entry_check_address(value, err);
}

/* The options that change settings, in the order in which they are applied. */
static const struct {
	const char *option;
	int (*apply)(Pb__Cluster *c, const char *value, struct sw_error *err);
} setting_options[] = {
	{"task-history-limit", set_history_limit},
	{"dispatcher-heartbeat", set_heartbeat},
	{"cert-expiry", set_cert_expiry},
	{"placement-strategy", set_placement},
	{"addr-pool-rm", remove_pool},
	{"addr-pool-add", add_pool},
	{"data-format-upgrade", set_format_upgrade},
	{"autolock", set_autolock},
	{"image-check", set_image_check},
	{"encrypt-ingress", set_encrypt_ingress},
	{"entry-address", clear_entry_addresses},
	{"entry-address", add_entry_address},
	{"entry-hook", set_entry_hook},
	{"entry-pause", set_entry_pause},
	{"http-authority", set_http_authority},
	{"http-dns-hook", set_http_dns_hook},
	{"http-eab-secret", set_http_eab_secret},
	{"http-email", set_http_email},
	{"http-labels", set_http_labels},
	{"http-log", set_http_log},
	{"http-ports", set_http_ports},
	{"http-trusted-proxies", set_trusted_proxies},
	{"http-proxy-protocol", set_proxy_protocol},
	{"webhook-rm", remove_webhook},
	{"webhook-add", add_webhook},
	{"webhook-only", set_webhook_filter},
	{"webhook-template", set_webhook_template},
	{"webhook-ping", add_ping},
	{"webhook-test", request_test_posts},
};

bool settings_any_option_given(const struct cli *cli)
{
	for (size_t i = 0; i < SW_COUNT(setting_options); i++)
		if (cli_shared_value(cli, setting_options[i].option) != NULL)
			return true;
	return false;
}

static int apply_options(const struct cli *cli, Pb__Cluster *c, struct sw_error *err)
{
	const char *value;

	for (size_t i = 0; i < SW_COUNT(setting_options); i++)
		for (size_t k = 0;
		     (value = cli_shared_nth_value(cli, setting_options[i].option, k)) != NULL; k++)
			if (setting_options[i].apply(c, value, err) != 0)
				return sw_wrap(err, "--%s", setting_options[i].option);
	return 0;
}

static int get_cluster(struct cli *cli, struct client **ret_client, Pb__ClusterReply **ret,
		       struct sw_error *err)
{
	Pb__Empty request = PB__EMPTY__INIT;
	int rc = cli_get_client(cli, ret_client, err);

	if (rc == 0)
		rc = client_call(*ret_client, METHOD_ClusterGet, &request.base, ret, err);
	if (rc == 0 && (*ret)->cluster == NULL)
		rc = sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	return rc;
}

static int try_update(struct cli *cli, struct sw_error *err)
{
	Pb__ClusterUpdateRequest request = PB__CLUSTER_UPDATE_REQUEST__INIT;
	sw_automsg Pb__ClusterReply *cluster_reply = NULL;
	sw_automsg Pb__IdReply *update_reply = NULL;
	struct client *client;
	int rc = get_cluster(cli, &client, &cluster_reply, err);

	if (rc == 0)
		rc = apply_options(cli, cluster_reply->cluster, err);
	if (rc == 0) {
		request.cluster = cluster_reply->cluster;
		rc = client_call(client, METHOD_ClusterUpdate, &request.base, &update_reply, err);
	}
	for (size_t i = 0; rc == 0 && i < update_reply->n_warnings; i++)
		cli_warn("%s", update_reply->warnings[i]);
	return rc;
}

/* Retries on a conflict, because someone else may be changing the settings at the same time. */
int settings_apply_options(struct cli *cli, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 500};
	int rc = try_update(cli, err);

	for (int i = 1; rc == SW_ECONFLICT && i < MAX_UPDATE_ATTEMPTS; i++) {
		client_backoff_sleep(&backoff);
		rc = try_update(cli, err);
	}
	return rc;
}

int settings_check_options(const struct cli *cli, struct sw_error *err)
{
	Pb__Cluster c = PB__CLUSTER__INIT;
	int rc;

	cluster_set_defaults(&c);
	rc = apply_options(cli, &c, err);
	return rc != 0 ? rc : cluster_check(&c, err);
}

/* Reads the cluster until the leader has done what was asked of it, or the time is up. */
static int await_leader(struct cli *cli, bool (*is_pending)(const Pb__Cluster *c),
			uint64_t timeout_ms, Pb__ClusterReply **ret, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 500};
	uint64_t deadline_ms = sw_mono_ms() + timeout_ms;
	struct client *client;

	do {
		client_backoff_sleep(&backoff);
		msg_free((ProtobufCMessage *)take_ptr(ret));
		int rc = get_cluster(cli, &client, ret, err);

		if (rc != 0)
			return rc;
	} while (is_pending((*ret)->cluster) && sw_mono_ms() < deadline_ms);
	return 0;
}

static bool is_any_webhook_testing(const Pb__Cluster *c)
{
	for (size_t i = 0; i < c->n_webhooks; i++)
		if (c->webhooks[i]->is_testing)
			return true;
	return false;
}

/* Waits for the leader to make its test posts. A URL is cut after the host, to hide its token. */
static int report_test_posts(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__ClusterReply *r = NULL;
	int rc = await_leader(cli, is_any_webhook_testing, TEST_POST_TIMEOUT_MS, &r, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; i < r->cluster->n_webhooks; i++) {
		const Pb__Webhook *w = r->cluster->webhooks[i];
		const char *host = strstr(w->url, "//") != NULL ? strstr(w->url, "//") + 2 : "",
			   *problem = w->is_testing ? "the leader has not posted yet" : w->error;

		for (const char *p = host; *p != 0 && *p != '/' && *p != '?'; p++)
			if (*p == '@')
				host = p + 1;
		printf("Webhook %zu (%.*s): %s\n", i + 1, (int)strcspn(host, "/?"), host,
		       *problem != 0 ? problem : "accepted the test post");
		if (*problem != 0)
			cli->exit_status = EXIT_FAILED;
	}
	return 0;
}

static bool is_image_check_pending(const Pb__Cluster *c)
{
	return c->image_check != NULL && c->image_check->is_requested;
}

/* Waits for the check that `--image-check now` has asked for, and says how far it got. */
static int report_image_check(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__ClusterReply *r = NULL;

	fflush(stdout);
	if (await_leader(cli, is_image_check_pending, IMAGE_CHECK_TIMEOUT_MS, &r, err) != 0)
		return err->code;
	const Pb__ImageCheck *check = r->cluster->image_check;

	if (is_image_check_pending(r->cluster))
		return sw_fail(
			err, SW_ETIMEOUT,
			"the check of images is still running; \"swarmctl status\" will list "
			"what it finds");
	if (check == NULL || check->is_off)
		return sw_fail(err, SW_ECANCELED, "somebody has turned the check of images off");
	printf("Tags compared with their registries: %u of %u. \"swarmctl status\" lists any newer "
	       "images.\n",
	       check->tags - check->unanswered_tags, check->tags);
	if (check->unanswered_tags > 0)
		return sw_fail(err, SW_EPRECOND, "could not check %s", check->error);
	return 0;
}

static bool changes_routes(const struct cli *cli)
{
	static const char *const options[] = {"http-ports", "http-labels", "encrypt-ingress"};

	for (size_t i = 0; i < SW_COUNT(options); i++)
		if (cli_option_value(cli, options[i]) != NULL)
			return true;
	return false;
}

/* A service whose routes were all silent before would fail the command for a fault of its own. */
static bool should_answer(const Pb__Service *s, const void *routes_before)
{
	const Pb__HttpListReply *before = routes_before;
	bool was_silent = false;

	for (size_t i = 0; i < before->n_addresses; i++) {
		const Pb__HttpAddress *a = before->addresses[i];

		if (!sw_streq(a->service, s->spec->name))
			continue;
		if (*a->answers_on != 0 ||
		    a->n_dead_ends == 0) /* else the proxies were the cause */
			return true;
		was_silent = true;
	}
	return !was_silent && spec_may_have_routes(s->spec);
}

static int await_routes(struct cli *cli, struct sw_error *err)
{
	struct waiting *waiting = cli_waiting(cli);

	fflush(stdout);
	waiting->keeps_specs = true;
	waiting->proxies_changed_ms = sw_mono_ms();
	return wait_for_affected(waiting, should_answer, waiting->routes_before, err);
}

int cmd_cluster_update(struct cli *cli, struct sw_error *err)
{
	bool waits = changes_routes(cli) && !cli_is_detached(cli);
	int rc;

	if (!settings_any_option_given(cli))
		return sw_fail(err, SW_EINVAL,
			       "no changes were specified: see \"swarmctl update --help\"");
	if (cli_option_value(cli, "webhook-only") != NULL &&
	    (cli_option_value(cli, "webhook-add") == NULL ||
	     cli_option_nth_value(cli, "webhook-add", 1) != NULL))
		return sw_fail(err, SW_EINVAL, "--webhook-only needs exactly one --webhook-add");
	if (cli_option_value(cli, "webhook-template") != NULL &&
	    (cli_option_value(cli, "webhook-add") == NULL ||
	     cli_option_nth_value(cli, "webhook-add", 1) != NULL))
		return sw_fail(err, SW_EINVAL,
			       "--webhook-template needs exactly one --webhook-add");
	if (waits && cli_note_routes(cli, err) != 0)
		return err->code;
	if ((rc = settings_apply_options(cli, err)) != 0)
		return rc;
	printf("Swarm updated.\n");
	if (cli_flag_is_on(cli, "webhook-test") && (rc = report_test_posts(cli, err)) != 0)
		return rc;
	if (cli_flag_is_on(cli, "autolock") && cmd_unlock_key(cli, err) != 0)
		return err->code;
	if (sw_streq(cli_option_value(cli, "image-check") ?: "", "now") &&
	    (rc = report_image_check(cli, err)) != 0)
		return rc;
	return waits ? await_routes(cli, err) : 0;
}

/*
 * Describes the cluster. "OlderNodes" lists the nodes that run an older release. These nodes
 * prevent the data format from being upgraded.
 */
static json_t *describe_cluster(const Pb__ClusterReply *r, bool include_unset)
{
	json_t *object = describe_object(&r->cluster->base, include_unset),
	       *older_nodes = json_array();

	for (size_t i = 0; i < r->n_outdated_nodes; i++)
		json_array_append_new(older_nodes, json_string(r->outdated_nodes[i]));
	json_object_set_new(object, "OlderNodes", older_nodes);
	return object;
}

int cmd_cluster_inspect(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__ClusterReply *r = NULL;
	sw_autojson json_t *results = json_array();
	struct client *client;
	int rc = get_cluster(cli, &client, &r, err);

	if (rc == 0) {
		/* Hide the upgrade's scheduled time if the upgrade is on hold. */
		if (r->cluster->format_upgrade_on_hold)
			r->cluster->format_upgrade_ms = 0;
		json_array_append_new(results, describe_cluster(r, cli_has_format_template(cli)));
		rc = cli_print_inspect_output(cli, results, err);
	}
	return rc;
}
