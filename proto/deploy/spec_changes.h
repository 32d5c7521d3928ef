/** Sorts the differences between two specs of a service by their causes. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

struct spec_changes {
	bool rules;
	bool digest; /* of the image, whose name is the same */
	bool files;  /* the content of what it mounts from the project */
	bool uses;   /* a secret, config or network has the same name, but is another object */
	bool replicas;
	bool volumes;  /* it gets empty anonymous ones */
	bool settings; /* anything else, except for `force_update` */
};

struct spec_changes spec_changes_find(const Pb__ServiceSpec *old, const Pb__ServiceSpec *new);
