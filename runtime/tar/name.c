/* Normalizes the names of archive entries. */
#include "runtime/tar/tar.h"

#include <linux/limits.h>
#include <string.h>

bool tar_normalize_name(const char *name, char *out)
{
	size_t out_len = 0;

	for (const char *p = name; *p != 0;) {
		size_t component_len = strcspn(p, "/");

		if (component_len > NAME_MAX || (component_len == 2 && p[0] == '.' && p[1] == '.'))
			return false;
		if (component_len > 0 && !(component_len == 1 && *p == '.')) {
			if (out_len + component_len + 2 > PATH_MAX)
				return false;
			if (out_len > 0)
				out[out_len++] = '/';
			memcpy(out + out_len, p, component_len);
			out_len += component_len;
		}
		p += component_len;
		while (*p == '/')
			p++;
	}
	out[out_len] = 0;
	return true;
}
