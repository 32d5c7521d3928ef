/* Parses and applies the value of a Dockerfile's --chmod flag. The syntax is that of chmod(1). */
#include "runtime/builder/front/mode.h"

#include <stdlib.h>
#include <string.h>

enum { ALL_BITS = 07777 };

/* Returns the mode bits of the user class `c` ('u', 'g', 'o' or 'a'), or 0 for any other letter. */
static mode_t user_class_mask(char c)
{
	return c == 'u' ? 04700 : c == 'g' ? 02070 : c == 'o' ? 01007 : c == 'a' ? ALL_BITS : 0;
}

/* Parses the letters after an operator. Returns false for an unknown letter. */
static bool parse_permissions(const char **cursor, struct bld_mode_op *op)
{
	if (**cursor == 'u' || **cursor == 'g' || **cursor == 'o') {
		op->copy_from = *(*cursor)++;
		return true;
	}
	for (; **cursor != 0 && strchr(",=+-", **cursor) == NULL; (*cursor)++) {
		switch (**cursor) {
		case 'r':
			op->bits |= 0444;
			break;
		case 'w':
			op->bits |= 0222;
			break;
		case 'x':
			op->bits |= 0111;
			break;
		case 's':
			op->bits |= 06000;
			break;
		case 't':
			op->bits |= 01000;
			break;
		case 'X':
			op->conditional_exec = true;
			break;
		default:
			return false;
		}
	}
	return true;
}

/*
 * Parses a clause such as "go=rX" or "u+w-x". A clause lists classes of users (u, g, o, a), then
 * the operations that apply to them.
 */
static bool parse_clause(const char **cursor, struct bld_mode *m)
{
	mode_t class_mask = 0;

	for (mode_t mask; (mask = user_class_mask(**cursor)) != 0; (*cursor)++)
		class_mask |= mask;
	if (**cursor == 0 || strchr("=+-", **cursor) == NULL)
		return false;
	while (**cursor != 0 && strchr("=+-", **cursor) != NULL) {
		struct bld_mode_op *op = &m->ops[m->n_ops];

		if (m->n_ops == BLD_MODE_OPS_MAX)
			return false;
		m->n_ops++;
		*op = (struct bld_mode_op){.symbol = *(*cursor)++,
					   .class_mask = class_mask != 0 ? class_mask : ALL_BITS};
		if (!parse_permissions(cursor, op))
			return false;
	}
	return true;
}

static bool parse_mode(const char *s, struct bld_mode *m)
{
	char *end;
	long octal = strtol(s, &end, 8);

	if (*s >= '0' && *s <= '9') {
		m->is_octal = true;
		m->ops[m->n_ops++] = (struct bld_mode_op){
			.symbol = '=', .class_mask = ALL_BITS, .bits = (mode_t)octal};
		return *end == 0 && octal >= 0 && octal <= ALL_BITS;
	}
	while (parse_clause(&s, m)) {
		if (*s != ',')
			return *s == 0;
		s++;
	}
	return false;
}

int bld_mode_parse(const char *text, struct bld_mode *ret, struct sw_error *err)
{
	*ret = (struct bld_mode){0};
	if (parse_mode(text, ret))
		return 0;
	*ret = (struct bld_mode){0};
	return sw_fail(err, SW_EINVAL,
		       "invalid chmod parameter '%.40s': expected an octal number from 0 to 07777, "
		       "or a symbolic mode such as u=rwX,go=rX",
		       text);
}

/*
 * For modes like "g=u": returns the rwx bits of the user class `from`, replicated in all three
 * classes.
 */
static mode_t replicate_class_bits(mode_t mode, char from)
{
	mode_t rwx = (from == 'u' ? mode >> 6 : from == 'g' ? mode >> 3 : mode) & 7;

	return (mode_t)(rwx << 6 | rwx << 3 | rwx);
}

mode_t bld_mode_apply(const struct bld_mode *m, mode_t mode, bool is_dir)
{
	mode &= ALL_BITS;
	for (size_t i = 0; i < m->n_ops; i++) {
		const struct bld_mode_op *op = &m->ops[i];
		mode_t bits =
			op->copy_from != 0 ? replicate_class_bits(mode, op->copy_from) : op->bits;

		if (op->conditional_exec && (is_dir || (mode & 0111) != 0))
			bits |= 0111;
		bits &= op->class_mask;
		if (op->symbol == '=')
			mode = (mode & ~op->class_mask) | bits;
		else if (op->symbol == '+')
			mode |= bits;
		else
			mode &= ~bits;
	}
	return mode;
}
