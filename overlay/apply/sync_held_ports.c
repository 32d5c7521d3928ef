#include "overlay/apply/sync_held_ports.h"

#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/record.h"
#include "base/trouble.h"
#include "overlay/apply/sync.h"
#include "overlay/kernel/listeners.h"

enum { FILE_BYTES_MAX = 16 << 20, OWN_PORTS_MAX = 5 };

void sync_held_ports_fini(struct sync_held_ports *k)
{
	free(k->inherited);
	free(k->ports);
	free(k->exemptions);
}

void sync_held_ports_state_fini(struct sync_held_ports_state *s)
{
	held_ports_fini(&s->kept);
	free(s->active);
	*s = (struct sync_held_ports_state){0};
}

/* Release 0.1 saved nothing. The ports that it redirected stay with their services. */
static void load(struct sync_held_ports_state *s, struct sync_held_ports *k)
{
	sw_autofree char *data = NULL;
	size_t size = 0;
	int rc = SW_ENOTFOUND;

	s->is_loaded = true;
	if (k->path != NULL)
		rc = sw_record_read(k->path, FILE_BYTES_MAX, &data, &size, NULL);
	if (rc != SW_ENOTFOUND) {
		if (rc != 0 || !held_ports_unpack(&s->kept, data, size))
			sw_warn("can't read a file; treating all published ports as new",
				SW_STR("path", k->path));
		return;
	}
	for (size_t i = 0; i < k->n_inherited; i++)
		k->inherited[i].is_open = true;
	held_ports_set(&s->kept, k->inherited, k->n_inherited, /* is_complete */ false);
	held_ports_settle(&s->kept);
	s->kept.needs_saving = true;
}

/* A full disk must not keep ports from being published, so a failure is only logged. */
static void save(struct held_ports *kept, const char *path)
{
	sw_autofree uint8_t *data = NULL;
	size_t size = held_ports_pack(kept, &data);
	struct sw_error err;

	if (sw_trouble_has_effect(
		    SW_EFFECT_DISK_FAILED)) /* all changes to the network would wait */
		return;
	kept->needs_saving = path != NULL && sw_write_file(path, data, size, 0600, &err) != 0;
	if (kept->needs_saving)
		sw_warn("failed to save which ports the host keeps", SW_ERR(&err));
}

static void add_own_port(struct sync_held_ports *k, Pb__Protocol protocol, uint16_t port)
{
	if (port != 0)
		k->exemptions[k->n_own++] = (struct host_listener){
			.protocol = protocol, .port = port, .binding.any_address = true};
}

static bool is_own_port(const struct sync_held_ports *k, const struct host_listener *l)
{
	for (size_t i = 0; i < k->n_own; i++)
		if (k->exemptions[i].protocol == l->protocol && k->exemptions[i].port == l->port)
			return true;
	return false;
}

static void add_claims(struct held_ports *kept, const struct sync_held_ports *k,
		       const struct host_listener *listeners, size_t n)
{
	sw_autofree struct host_listener *claimants = sw_new_n(struct host_listener, n + 1);
	size_t n_claimants = 0;

	for (size_t i = 0; i < n; i++)
		if (!is_own_port(k, &listeners[i]) && held_ports_may_claim(kept, &listeners[i]))
			claimants[n_claimants++] = listeners[i];
	listeners_find_programs(claimants, n_claimants);
	for (size_t i = 0; i < n_claimants; i++)
		held_ports_add_claim(kept, &claimants[i]);
	if (n_claimants > 0 && kept->n_claims == HELD_PORTS_CLAIMS_MAX)
		sw_warn("too many listeners on published ports; any further ones are redirected",
			SW_INT("limit", HELD_PORTS_CLAIMS_MAX));
	held_ports_settle(kept);
}

static int check_listeners(struct sync_held_ports_state *s, const struct sync_held_ports *k,
			   struct sw_error *err)
{
	bool has_new_ports = s->has_unchecked_ports && held_ports_has_new(&s->kept);
	sw_autofree struct host_listener *listeners = NULL;
	size_t n = 0;
	int rc = has_new_ports || s->kept.n_claims > 0 ? listeners_read(&listeners, &n, err) : 0;

	if (rc != 0)
		return rc;
	if (has_new_ports)
		add_claims(&s->kept, k, listeners, n);
	if (s->has_unchecked_ports && s->kept.needs_saving)
		save(&s->kept, k->path);
	s->has_unchecked_ports = false;
	s->active = sw_realloc(s->active, (s->kept.n_claims + 1) * sizeof *s->active);
	s->n_active = held_ports_select(&s->kept, listeners, n, s->active);
	return 0;
}

int sync_held_ports_run(struct sync_held_ports_state *s, struct sync_batch *batch,
			struct sw_error *err)
{
	struct sync_held_ports *k = &batch->kept;
	int rc = 0;

	k->exemptions = sw_realloc(k->exemptions,
				   (OWN_PORTS_MAX + HELD_PORTS_CLAIMS_MAX) * sizeof *k->exemptions);
	k->n_own = 0;
	add_own_port(k, PB__PROTOCOL__TCP, batch->host.manager_port);
	add_own_port(k, PB__PROTOCOL__TCP, batch->host.agent_port);
	add_own_port(k, PB__PROTOCOL__UDP, batch->host.vxlan_port);
	add_own_port(k, PB__PROTOCOL__UDP, batch->host.encrypted_vxlan_port);
	add_own_port(k, PB__PROTOCOL__UDP, batch->wireguard.port);
	s->has_unchecked_ports |= !s->is_loaded || k->has_ports;
	if (!s->is_loaded)
		load(s, k);
	if (k->has_ports)
		held_ports_set(&s->kept, k->ports, k->n_ports, k->is_complete);
	if (s->has_unchecked_ports || k->should_poll)
		rc = check_listeners(s, k, err);
	k->n_exemptions = k->n_own;
	for (size_t i = 0; i < s->n_active; i++)
		k->exemptions[k->n_exemptions++] = s->active[i];
	k->needs_polling = s->kept.n_claims > 0 || s->has_unchecked_ports;
	return rc;
}
