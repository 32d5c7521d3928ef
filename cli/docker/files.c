/*
 * The /secrets and /configs endpoints. In this code, a "file" is a secret or a config. The protobuf
 * messages for the two have the same layout (see manager/control/files.c), so the handlers use the
 * Pb__Secret message types for both.
 *
 * The first call to an await_* function only starts an RPC. When the answer arrives, the handler
 * runs again from the top, and this time the same call returns the answer (see request.h).
 */
#include "base/id.h"
#include "cli/docker/request.h"

struct file_kind {
	Pb__Kind object_kind;
	const ProtobufCMessageDescriptor *spec_type;
	enum cli_method create, update, remove;
};

static const struct file_kind *requested_kind(const struct request *r)
{
	static const struct file_kind secret = {PB__KIND__KIND_SECRET, &pb__secret_spec__descriptor,
						METHOD_SecretCreate, METHOD_SecretUpdate,
						METHOD_SecretRemove};
	static const struct file_kind config = {PB__KIND__KIND_CONFIG, &pb__config_spec__descriptor,
						METHOD_ConfigCreate, METHOD_ConfigUpdate,
						METHOD_ConfigRemove};

	return sw_skip_prefix(r->route->path, "/secrets") != NULL ? &secret : &config;
}

/*
 * Returns the i-th secret or config as JSON. Returns NULL if it is an old version: an update leaves
 * the old version behind under the name NAME~ID, and the managers remove it later.
 */
static json_t *nth_file_to_json(struct request *r, size_t i, const void *arg)
{
	const Pb__Secret *secret = (const Pb__Secret *)((const struct object_list *)arg)->items[i];

	return strchr(secret->spec->name, '~') == NULL
		       ? docker_object_json(&secret->base, &r->json_context)
		       : NULL;
}

void secret_or_config_list(struct request *r)
{
	struct object_list all = await_list(r, requested_kind(r)->object_kind, 0 /* service_id */);

	reply_list(r, all.n_items, nth_file_to_json, &all, sizeof all);
}

void secret_or_config_inspect(struct request *r)
{
	const ProtobufCMessage *object =
		await_object(r, requested_kind(r)->object_kind, r->name_from_url);

	if (object != NULL)
		reply_json(r, 200, docker_object_json(object, &r->json_context));
}

void secret_or_config_create(struct request *r)
{
	const struct file_kind *kind = requested_kind(r);
	sw_automsg Pb__SecretCreateRequest *req = msg_new(cli_methods[kind->create].request_type);
	const Pb__IdReply *reply;

	req->spec = msg_new(kind->spec_type);
	if (docker_parse_object_spec(r->body, &req->spec->base, &r->err) == 0 &&
	    (reply = await_rpc(r, kind->create, req)) != NULL)
		reply_json(r, 201, json_pack("{ss}", "ID", sw_id_format(reply->id).text));
}

/*
 * In Docker, an update can only change the labels. Here it can change the data too, and the
 * services that use the secret or config then get the new data.
 */
void secret_or_config_update(struct request *r)
{
	const struct file_kind *kind = requested_kind(r);
	sw_automsg Pb__SecretUpdateRequest *req = msg_new(cli_methods[kind->update].request_type);
	uint64_t version = request_get_object_version(r);
	const Pb__Secret *current = await_object(r, kind->object_kind, r->name_from_url);

	req->spec = msg_new(kind->spec_type);
	if (current == NULL || docker_parse_object_spec(r->body, &req->spec->base, &r->err) != 0)
		return;
	if (version != current->version)
		sw_fail(&r->err, SW_ECONFLICT, "%s has changed since it was read",
			current->spec->name);
	else if (*req->spec->name != 0 && !sw_streq(req->spec->name, current->spec->name))
		sw_fail(&r->err, SW_EINVAL, "%s can't be renamed: create a new one",
			current->spec->name);
	msg_set_str(&req->ref, sw_id_format(current->id).text);
	await_rpc(r, kind->update, req);
	reply_empty(r, 200);
}

void secret_or_config_remove(struct request *r)
{
	await_rpc_for_object(r, requested_kind(r)->remove, r->name_from_url);
	reply_empty(r, 204);
}
