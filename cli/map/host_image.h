/** Describes an image of the host that the client is connected to. */
#pragma once

#include "cli/client/cli.h"

#include <jansson.h>

/** Returns the image's details in Docker's JSON format. Release them with json_decref. */
int host_get_image(struct cli *cli, const char *ref, json_t **ret,
		   struct sw_error *err) SW_MUST_CHECK;
