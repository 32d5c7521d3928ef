#include "base/percent.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>

char *sw_percent_encode(const char *text, bool (*is_plain)(unsigned char byte))
{
	char *encoded = sw_alloc(3 * strlen(text) + 1), *end = encoded;

	for (const unsigned char *p = (const unsigned char *)text; *p != 0; p++)
		if (is_plain(*p))
			*end++ = (char)*p;
		else
			end += snprintf(end, 4, "%%%02X", *p);
	return encoded;
}

static bool is_plain_in_url(unsigned char byte)
{
	return byte < 0x80 && (isalnum(byte) || strchr("_.-", byte) != NULL);
}

char *sw_url_encode(const char *text)
{
	return sw_percent_encode(text, is_plain_in_url);
}

bool sw_percent_decode(char *text)
{
	bool is_well_formed = true;
	char *end = text;

	for (const char *p = text; *p != 0; p++) {
		char byte = 0;

		if (*p == '%' && sw_unhex(p + 1, 1, &byte) && byte != 0)
			p += 2;
		else
			is_well_formed &= (byte = *p) != '%';
		*end++ = byte;
	}
	*end = 0;
	return is_well_formed;
}
