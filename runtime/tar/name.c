/* Normalizes the names of archive entries. */
#include "runtime/tar/tar.h"

#include <string.h>

bool tar_normalize_name(const char *name, char *out)
{
	size_t n = 0;

	for (const char *p = name; *p != 0;) {
		size_t len = strcspn(p, "/");

		if (len > 255 || (len == 2 && p[0] == '.' && p[1] == '.'))
			return false;
		if (len > 0 && !(len == 1 && *p == '.')) {
			if (n + len + 2 > 4096)
				return false;
			if (n > 0)
				out[n++] = '/';
			memcpy(out + n, p, len);
			n += len;
		}
		p += len;
		while (*p == '/')
			p++;
	}
	out[n] = 0;
	return true;
}
