#include "cli/map/host_image.h"

#include "cli/map/docker.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

int host_get_image(struct cli *cli, const char *ref, json_t **ret, struct sw_error *err)
{
	Pb__ImageRef req = PB__IMAGE_REF__INIT;
	sw_automsg Pb__ImageInspectReply *reply = NULL;
	int rc;

	req.ref = (char *)ref;
	if ((rc = cli_call_rpc(cli, METHOD_ImageInspect, &req.base, &reply, err)) == 0)
		*ret = docker_image_json(reply->json);
	return rc;
}
