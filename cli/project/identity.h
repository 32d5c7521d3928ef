/**
 * Tells whether two directories with the same name hold the same project. A wrong "no" costs its
 * user one option, and a wrong "yes" gives one project another's data.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

enum identity_verdict {
	IDENTITY_SAME,    /* a known directory, or the same part of the same repository */
	IDENTITY_SIMILAR, /* a new directory with much the same services */
	IDENTITY_OTHER,
};

/** Describes a directory on this host. Reads git's files, but runs no program. The caller frees it. */
Pb__ProjectCheckout *identity_describe_checkout(const char *directory);

/* The functions below do no I/O. `here` has one checkout. */

enum identity_verdict identity_compare(const Pb__ProjectIdentity *known,
				       const Pb__ProjectIdentity *here);
bool identity_has_similar_services(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b);
/** Stricter: neither may be a mere part of the other, as a lone database is of many projects. */
bool identity_has_the_same_services(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b);
/** Whether any service has kept its name or its image. */
bool identity_shares_a_service(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b);
bool identity_has_directory_of(const Pb__ProjectIdentity *known, const Pb__ProjectIdentity *here);
/** Returns what is known after a deploy from `here`. `known` may be NULL. The caller frees it. */
Pb__ProjectIdentity *identity_merge(const Pb__ProjectIdentity *known,
				    const Pb__ProjectIdentity *here);
