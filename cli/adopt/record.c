/* Keeps the record of a move in a config, so that any operator can go on with it from anywhere. */
#include "cli/adopt/internal.h"

#include "cli/deploy/docker_data.h"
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
	*ret = msg_unpack(&pb__adopt_record__descriptor, config->spec->data.data,
			  config->spec->data.len);
	if (*ret != NULL && (*ret)->spec != NULL && sw_streq((*ret)->spec->name, name))
		return 0;
	msg_free((ProtobufCMessage *)take_ptr(ret));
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

int record_remove(struct cli *cli, const char *name, struct sw_error *err)
{
	sw_automsg Pb__Ref *ref = msg_new(&pb__ref__descriptor);
	sw_automsg Pb__IdReply *reply = NULL;

	ref->ref = sw_asprintf(ADOPT_RECORD_PREFIX "%s", name);
	return cli_call_rpc(cli, METHOD_ConfigRemove, &ref->base, &reply, err);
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

void record_name_anonymous_volumes(Pb__AdoptRecord *r, const struct object_list *services)
{
	for (size_t i = 0; i < r->n_volumes; i++)
		for (size_t k = 0; k < services->n_items; k++) {
			const Pb__Service *s = (const Pb__Service *)services->items[k];
			Pb__AdoptedVolume *v = r->volumes[i];
			const struct volume_slot slot = {
				s->id, v->slot, s->spec->task->anonymous_volume_generation};

			if (!sw_streq(s->spec->name, v->service))
				continue;
			sw_autofree char *name = slot_volume_name(&slot, v->target);

			msg_set_str(&v->name, name);
		}
}
