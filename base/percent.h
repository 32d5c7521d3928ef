/** The %XX escapes of URLs, and of other texts that borrow them. */
#pragma once

#include <stdbool.h>

/** Escapes each byte for which `is_plain` is false. The caller frees the result. */
char *sw_percent_encode(const char *text, bool (*is_plain)(unsigned char byte));
/** Escapes all but ASCII's letters and digits, and "_.-". Stored keys depend on that set. */
char *sw_url_encode(const char *text);
/**
 * Decodes in place. A malformed escape stays as it is, and so does %00, which would end the text.
 * Returns false if there was such an escape.
 */
bool sw_percent_decode(char *text);
