/** Parses the place that ssh logs in to. Does no I/O. */
#pragma once

#include "base/error.h"

#define SSH_SCHEME "ssh://"

struct ssh_destination {
	char login[256]; /* [USER@]HOST, as ssh takes it */
	char port[6];    /* empty if ssh chooses */
	char url[280];   /* ssh://[USER@]HOST[:PORT] */
};

/** Parses [ssh://][USER@]HOST[:PORT]. With a port, an IPv6 address needs brackets. */
int ssh_destination_parse(const char *text, struct ssh_destination *ret,
			  struct sw_error *err) SW_MUST_CHECK;
/** Returns the HOST part. */
const char *ssh_destination_host(const struct ssh_destination *d);
bool ssh_is_url(const char *address);
