/* Keeps the record of a move in a config, so that any operator can go on with it from anywhere. */
#include "cli/adopt/internal.h"

#include "proto/volume_name.h"

int record_load(struct cli *cli, const char *name, Pb__AdoptRecord **ret, struct sw_error *err)
{
	sw_autofree char *ref = sw_asprintf(ADOPT_RECORD_PREFIX "%s", name);
	sw_automsg Pb__Config *config = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err)
			 ?: client_get(c, PB__KIND__KIND_CONFIG, ref, &config, err);

	*ret = NULL;
	if (rc != 0)
		return rc == SW_ENOTFOUND ? 0 : rc;
	if ((*ret = adopt_record_from_config(config)) != NULL)
		return 0;
	return sw_fail(err, SW_ECORRUPT, "config %s is not the record of a move", ref);
}

int record_save(struct cli *cli, Pb__AdoptRecord *r, Pb__AdoptPhase phase, struct sw_error *err)
{
	Pb__ConfigCreateRequest create = PB__CONFIG_CREATE_REQUEST__INIT;
	Pb__ConfigUpdateRequest update = PB__CONFIG_UPDATE_REQUEST__INIT;
	sw_automsg Pb__ConfigSpec *spec = msg_new(&pb__config_spec__descriptor);
	sw_automsg Pb__IdReply *reply = NULL;

	r->phase = phase;
	spec->name = update.ref = sw_asprintf(ADOPT_RECORD_PREFIX "%s", r->spec->name);
	spec->data.len = msg_pack(&r->base, &spec->data.data);
	create.spec = update.spec = spec;
	if (phase == PB__ADOPT_PHASE__ADOPT_PREPARING)
		return cli_call_rpc(cli, METHOD_ConfigCreate, &create.base, &reply, err);
	return cli_call_rpc(cli, METHOD_ConfigUpdate, &update.base, &reply, err);
}

static int remove_config(struct cli *cli, const char *prefix, const char *name,
			 struct sw_error *err)
{
	sw_automsg Pb__Ref *ref = msg_new(&pb__ref__descriptor);
	sw_automsg Pb__IdReply *reply = NULL;

	ref->ref = sw_asprintf("%s%s", prefix, name);
	return cli_call_rpc(cli, METHOD_ConfigRemove, &ref->base, &reply, err);
}

int record_remove(struct cli *cli, const char *name, struct sw_error *err)
{
	return remove_config(cli, ADOPT_RECORD_PREFIX, name, err);
}

void record_set_together(Pb__AdoptRecord *r, char *const *names)
{
	while (r->n_together > 0)
		free(r->together[--r->n_together]);
	for (; *names != NULL; names++)
		msg_add_str(&r->together, &r->n_together, *names);
}

bool record_has_host(const Pb__AdoptRecord *r, uint64_t node_id)
{
	for (size_t i = 0; i < r->n_hosts; i++)
		if (r->hosts[i] == node_id)
			return true;
	return false;
}

int record_list(struct cli *cli, char ***names, struct sw_error *err)
{
	sw_auto(object_list) struct object_list configs = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_CONFIG, &configs, err);

	for (size_t i = 0; rc == 0 && i < configs.n_items; i++) {
		const char *name = sw_skip_prefix(
			((const Pb__Config *)configs.items[i])->spec->name, ADOPT_RECORD_PREFIX);

		/* A config's former version has a "~" in its name until it is deleted. */
		if (name != NULL && strchr(name, '~') == NULL && !sw_strv_has(*names, name))
			*names = sw_strv_add(*names, name);
	}
	return rc;
}

int records_load(struct cli *cli, char *const *names, struct records *ret, struct sw_error *err)
{
	int rc = 0;

	ret->n = sw_strv_len(names);
	ret->items = sw_new_n(Pb__AdoptRecord *, ret->n + 1);
	for (size_t i = 0; rc == 0 && i < ret->n; i++)
		rc = record_load(cli, names[i], &ret->items[i], err);
	return rc;
}

void records_fini(struct records *r)
{
	for (size_t i = 0; i < r->n; i++)
		msg_free((ProtobufCMessage *)r->items[i]);
	free(r->items);
}

char *volume_first_name(const Pb__AdoptedVolume *v)
{
	const struct volume_slot slot = {.number = v->slot, .name_hash = sw_hash_str(v->service)};

	return *v->service == 0 ? sw_strdup(v->docker_name) : adopted_volume_name(&slot, v->target);
}

char *volume_current_name(const Pb__AdoptedVolume *v, const struct object_list *services)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		const struct volume_slot slot = {s->id, v->slot,
						 s->spec->task->anonymous_volume_generation};

		if (sw_streq(s->spec->name, v->service))
			return slot_volume_name(&slot, v->target);
	}
	return NULL;
}

void record_name_anonymous_volumes(Pb__AdoptRecord *r, const struct object_list *services)
{
	for (size_t i = 0; i < r->n_volumes; i++) {
		sw_autofree char *name = volume_current_name(r->volumes[i], services);

		if (name != NULL && *r->volumes[i]->name == 0)
			msg_set_str(&r->volumes[i]->name, name);
	}
}

/* ---- where Docker had the ports ---- */

int scope_save(struct cli *cli, const char *name, const Pb__PortScope *scope, struct sw_error *err)
{
	Pb__ConfigCreateRequest create = PB__CONFIG_CREATE_REQUEST__INIT;
	sw_automsg Pb__ConfigSpec *spec = msg_new(&pb__config_spec__descriptor);
	sw_automsg Pb__IdReply *reply = NULL;
	int rc = remove_config(cli, PORT_SCOPE_PREFIX, name, err);

	if (rc != 0 && rc != SW_ENOTFOUND)
		return rc;
	if (scope == NULL || pb__port_scope__get_packed_size(scope) == 0)
		return 0;
	spec->name = sw_asprintf(PORT_SCOPE_PREFIX "%s", name);
	spec->data.len = msg_pack(&scope->base, &spec->data.data);
	create.spec = spec;
	return cli_call_rpc(cli, METHOD_ConfigCreate, &create.base, &reply, err);
}

/* Says what becomes of each single address, and returns whether the scope has one. */
static bool print_addresses(const Pb__PortScope *scope, bool are_kept)
{
	sw_autostrv char **lines = NULL;

	for (size_t i = 0; i < scope->n_ports; i++) {
		const Pb__PortConfig *port = scope->ports[i];
		sw_autofree char *line = sw_asprintf("port %u of %s at %s", port->published,
						     port->name, port->host_ip);

		if (!host_ip_is_wildcard(port->host_ip))
			lines = sw_strv_add(lines, line);
	}
	if (*scope->default_address != 0) {
		sw_autofree char *line = sw_asprintf("new ports at %s", scope->default_address);

		lines = sw_strv_add(lines, line);
	}
	for (char **line = lines; line != NULL && *line != NULL; line++) {
		sw_autofree char *text = sw_escape_controls(*line);

		if (are_kept)
			printf("Keeping %s\n", text);
		else
			cli_warn("no longer keeping %s, unless the files say so", text);
	}
	return lines != NULL;
}

/* This is one update, so that no deploy finds the addresses gone. */
static int keep_only_addresses(struct cli *cli, char *ref, Pb__PortScope *scope,
			       struct sw_error *err)
{
	Pb__ConfigUpdateRequest update = PB__CONFIG_UPDATE_REQUEST__INIT;
	sw_automsg Pb__ConfigSpec *spec = msg_new(&pb__config_spec__descriptor);
	sw_automsg Pb__IdReply *reply = NULL;

	scope->node_id = 0;
	for (size_t i = 0; i < scope->n_ports; i++)
		if (host_ip_is_wildcard(scope->ports[i]->host_ip))
			msg_set_str(&scope->ports[i]->host_ip, "");
	msg_set_str(&spec->name, ref);
	spec->data.len = msg_pack(&scope->base, &spec->data.data);
	update.ref = ref;
	update.spec = spec;
	return cli_call_rpc(cli, METHOD_ConfigUpdate, &update.base, &reply, err);
}

static int open_ports(struct cli *cli, const char *name, struct sw_error *err)
{
	sw_autofree char *ref = sw_asprintf(PORT_SCOPE_PREFIX "%s", name);
	bool is_forced = cli_flag_is_on(cli, "force"), has_addresses;
	sw_automsg Pb__PortScope *scope = NULL;
	sw_automsg Pb__Config *config = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err)
			 ?: client_get(c, PB__KIND__KIND_CONFIG, ref, &config, err);

	if (rc == SW_ENOTFOUND)
		return sw_fail(err, rc,
			       "%s has not moved from Docker, or its ports already go by its files",
			       name);
	if (rc != 0)
		return rc;
	scope = msg_unpack(&pb__port_scope__descriptor, config->spec->data.data,
			   config->spec->data.len);
	if (scope == NULL && !is_forced)
		return sw_fail(err, SW_ECORRUPT,
			       "config %s does not say where Docker had the ports. --force goes by "
			       "the files",
			       ref);
	has_addresses = scope != NULL && print_addresses(scope, !is_forced);
	if (has_addresses && !is_forced) {
		if ((rc = keep_only_addresses(cli, ref, scope, err)) == 0)
			printf("The next deploy of %s publishes its ports on every node. --force "
			       "gives up the addresses above too\n",
			       name);
	} else if ((rc = remove_config(cli, PORT_SCOPE_PREFIX, name, err)) == 0) {
		printf("The next deploy of %s publishes its ports as its files say, on every "
		       "node\n",
		       name);
	}
	return rc;
}

int adopt_open_ports(struct cli *cli, char *const *names, struct sw_error *err)
{
	int rc = 0;

	for (; rc == 0 && *names != NULL; names++)
		rc = open_ports(cli, *names, err);
	return rc;
}
