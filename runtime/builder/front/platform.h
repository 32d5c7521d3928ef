/** Reads the platforms that --platform names. Does no I/O. */
#pragma once

#include "base/error.h"

/** A Linux platform, in the names that images use. */
struct bld_platform {
	char arch[24];
	char variant[16]; /* empty for the usual variant, except for 32-bit ARM */
	char name[48];    /* such as "linux/arm/v7" */
};

/** Accepts aliases, such as "x86_64". Either argument may be NULL. */
struct bld_platform bld_platform_of(const char *arch, const char *variant);
/** Parses "linux/ARCH[/VARIANT]", "ARCH" or "linux". The last, like "", means `host`. */
int bld_platform_parse(const char *text, const struct bld_platform *host, struct bld_platform *ret,
		       struct sw_error *err) SW_MUST_CHECK;
/** Whether an image for `offered` will do where one for `wanted` was asked for. */
bool bld_platform_accepts(const struct bld_platform *wanted, const struct bld_platform *offered);
/** Whether programs for `guest` may run on `host` without an emulator. */
bool bld_platform_can_run(const struct bld_platform *host, const struct bld_platform *guest);
