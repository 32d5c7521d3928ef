/** Parses --chmod: an octal number, or a symbolic mode such as "u=rwX,go=rX". Does no I/O. */
#pragma once

#include "base/error.h"

#include <sys/types.h>

enum { BLD_MODE_OPS_MAX = 16 };

/**
 * One operation of a symbolic mode, such as "go+r". The letters u, g and o stand for the three
 * classes of users: owner, group and others.
 */
struct bld_mode_op {
	char symbol;           /* the operator: '=', '+' or '-' */
	mode_t class_mask;     /* the bits that belong to the selected classes */
	mode_t bits;           /* the permissions that follow the operator */
	bool conditional_exec; /* "X": the execute bit, only for directories and executables */
	char copy_from;        /* the class to copy bits from, such as 'u' in "g=u"; or 0 */
};

/** A parsed --chmod value. A zeroed struct leaves a file's permissions unchanged. */
struct bld_mode {
	struct bld_mode_op ops[BLD_MODE_OPS_MAX];
	size_t n_ops;
	bool is_octal;
};

int bld_mode_parse(const char *text, struct bld_mode *ret, struct sw_error *err) SW_MUST_CHECK;
/** Applies `m` to `mode`, the current mode of a file or directory. Returns the new permissions. */
mode_t bld_mode_apply(const struct bld_mode *m, mode_t mode, bool is_dir);
