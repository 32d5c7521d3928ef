#include "proto/condition/sentences.h"

#include "base/str.h"
#include "proto/msg.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct number_text format_number(uint64_t n)
{
	struct number_text result = {0};
	char digits[24];
	int length = snprintf(digits, sizeof digits, "%" PRIu64, n);

	for (int i = 0, position = 0; i < length; i++) {
		if (i > 0 && (length - i) % 3 == 0)
			result.text[position++] = ',';
		result.text[position++] = digits[i];
	}
	return result;
}

char *format_count_with_verb(uint64_t count, uint64_t total, const char *noun)
{
	if (total == 1 && count <= 1)
		return sw_asprintf("The only %s %s", noun, count == 1 ? "is" : "is not");
	return sw_asprintf("%s of %s %s%s %s", format_number(count).text, format_number(total).text,
			   noun, total == 1 ? "" : "s", count == 1 ? "is" : "are");
}

void problem_add_detail(Pb__Problem *problem, const char *format, ...)
{
	char text[2 * TEXT_BYTES_MAX];
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	if (text[0] != 0)
		msg_add(&problem->details, &problem->n_details, sw_shorten(text, TEXT_BYTES_MAX));
}

void problem_add_sentence(Pb__Problem *problem, const char *message)
{
	/* A first word such as "n1" or "shop_web" is a name, whose case matters. */
	bool is_name = strcspn(message, "0123456789_-.") < strcspn(message, " ");

	if (message[0] != 0)
		problem_add_detail(problem, "%c%s%s",
				   is_name ? message[0] : toupper((unsigned char)message[0]),
				   message + 1, sw_ends_with(message, ".") ? "" : ".");
}
