/** What a swarmctl is told that is older than its cluster. A release is given as its format version. */
#pragma once

#define CLIENT_GET_COMMAND "deploy/client --from USER@MANAGER"
/** Takes the client's release, and then the cluster's. */
#define CLIENT_OUTDATED_WARNING                                                           \
	"this is swarmctl %s, but the cluster runs %s, and its next release will refuse " \
	"this one: get its own with " CLIENT_GET_COMMAND
