/*
 * A manager ignores the fields that it does not know. So the client refuses a request that the
 * cluster's format has no room for, which would otherwise be carried out in part, without a word.
 */
#include "cli/client/internal.h"

#include "proto/format_version.h"
#include "proto/msg.h"

void client_note_format(struct client *c, const Pb__ClusterReply *reply)
{
	c->format = format_version_of_cluster(reply->cluster);
}

static int fetch_format(struct client *c, struct sw_error *err)
{
	const Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *reply = NULL;

	return client_call(c, METHOD_ClusterGet, &request.base, &reply, err); /* which notes it */
}

int client_get_format(struct client *c, uint32_t *ret, struct sw_error *err)
{
	int rc = c->format == 0 ? fetch_format(c, err) : 0;

	*ret = c->format;
	return rc;
}

/*
 * Nothing records which fields the releases before the oldest format lack, so they get no specs or
 * settings at all. The other calls stay open, because an upgrade needs some of them.
 */
static const bool has_settings[METHOD_COUNT] = {
	[METHOD_StackApply] = true,    [METHOD_StackRollback] = true,
	[METHOD_ServiceCreate] = true, [METHOD_ServiceUpdate] = true,
	[METHOD_ServiceRun] = true,    [METHOD_NodeBuild] = true,
	[METHOD_OperatorIssue] = true, [METHOD_BackupTargetSet] = true,
};

static bool needs_supported_format(enum cli_method m, const ProtobufCMessage *request)
{
	if (request == NULL || request->descriptor != &pb__cluster_update_request__descriptor)
		return has_settings[m];
	/* The request has the format that the cluster is to have, and so may be the way out. */
	return format_version_of_cluster(((const Pb__ClusterUpdateRequest *)request)->cluster) <
	       oldest_supported_format;
}

static int judge(uint32_t format, enum cli_method m, const ProtobufCMessage *request,
		 struct sw_error *err)
{
	if (needs_supported_format(m, request) && format_check_for_client(format, err) != 0)
		return SW_EPRECOND;
	return request != NULL ? format_check_message(format, request, err) : 0;
}

int client_check_format(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			struct sw_error *err)
{
	/* A format never decreases, so only a refusal has to rest on a fresh answer. */
	if (judge(c->format, m, request, NULL) == 0)
		return 0;
	return fetch_format(c, err) ?: judge(c->format, m, request, err);
}
