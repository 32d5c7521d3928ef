/** Passes a user's registry credentials (cli/registry_auth.h) to the cluster. */
#pragma once

#include "cli/command.h"

/** Sends the user's credentials for one registry, if there are any. */
int registry_share_host(struct cli *cli, const char *host, struct sw_error *err) SW_MUST_CHECK;
/** Like registry_share_host, for the registry of each image. */
int registry_share(struct cli *cli, char *const *images, size_t n,
		   struct sw_error *err) SW_MUST_CHECK;
