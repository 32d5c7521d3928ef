#include "cli/output/detach_keys.h"

#include "base/str.h"

#include <ctype.h>

/* Returns -1 for an unknown key. */
static int code_of(const char *key)
{
	const char *control = sw_skip_prefix(key, "ctrl-");
	int letter = control != NULL && strlen(control) == 1 ? toupper((unsigned char)*control) : 0;

	if (strlen(key) == 1)
		return (unsigned char)*key;
	if (sw_streq(key, "DEL"))
		return 127;
	return letter >= '@' && letter <= '_' ? letter - '@' : -1;
}

int detach_keys_parse(const char *text, bool has_terminal, struct detach_keys *ret,
		      struct sw_error *err)
{
	sw_autostrv char **keys = sw_strv_split(*text != 0 ? text : "ctrl-p,ctrl-q", ',');

	*ret = (struct detach_keys){0};
	for (size_t i = 0; keys[i] != NULL; i++) {
		if (i == DETACH_KEYS_MAX || code_of(keys[i]) < 0)
			return sw_fail(err, SW_EINVAL, "Invalid detach keys (%.100s) provided",
				       text);
		ret->keys[i] = (char)code_of(keys[i]);
		ret->n_keys += has_terminal;
	}
	return 0;
}

bool detach_keys_scan(struct detach_keys *d, const char *input, size_t n, char *out, size_t *ret_n)
{
	*ret_n = 0;
	for (size_t i = 0; i < n; i++) {
		if (d->n_held > 0 && input[i] != d->keys[d->n_held]) {
			for (size_t k = 0; k < d->n_held; k++)
				out[(*ret_n)++] = d->keys[k];
			d->n_held = 0;
		}
		if (d->n_keys == 0 || input[i] != d->keys[d->n_held]) {
			out[(*ret_n)++] = input[i];
		} else if (++d->n_held == d->n_keys) {
			d->n_held = 0;
			return true;
		}
	}
	return false;
}
