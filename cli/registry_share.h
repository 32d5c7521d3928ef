/** Passes a user's registry credentials (cli/registry_auth.h) to the cluster. */
#pragma once

#include "cli/command.h"

/** Sends the user's credentials for the registry at `host`. Does nothing if there are none. */
int registry_share_credentials(struct cli *cli, const char *host,
			       struct sw_error *err) SW_MUST_CHECK;
/** Calls registry_share_credentials for each registry that the images come from. */
int registry_share_credentials_for_images(struct cli *cli, char *const *images, size_t n,
					  struct sw_error *err) SW_MUST_CHECK;
