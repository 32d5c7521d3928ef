#include "cli/client/reporter.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"

#include <stdarg.h>
#include <unistd.h>

void reporter_fini(struct reporter *r)
{
	sw_strv_free(r->changed_services);
	remarks_fini(&r->remarks);
}

void reporter_spare_stdout(struct reporter *r)
{
	r->out = r->err;
	r->out_fd = STDERR_FILENO;
}

FILE *reporter_progress(const struct reporter *r)
{
	return dialect()->has_compose_streams ? r->err : r->out;
}

void reporter_warn(const struct reporter *r, const char *fmt, ...)
{
	sw_autofree char *text = NULL;
	va_list ap;

	va_start(ap, fmt);
	int n = vasprintf(&text, fmt, ap);

	va_end(ap);
	SW_ASSERT(n >= 0);
	fprintf(r->err, "warning: %s\n", text);
	if (r->kept_warnings != NULL)
		*r->kept_warnings = sw_strv_add(*r->kept_warnings, text);
}

void reporter_print_error(const struct reporter *r, const struct sw_error *err)
{
	fflush(r->out);
	fprintf(r->err, "swarmctl: %s: %s\n", r->command, err->msg);
}

bool reporter_omits_service(const struct reporter *r, const char *name)
{
	return r->is_brief && r->changed_services != NULL &&
	       !sw_strv_has(r->changed_services, name);
}
