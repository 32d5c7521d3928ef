#include "base/metrics.h"

#include <inttypes.h>
#include <stdarg.h>

/*
 * The upper bounds of the histogram's buckets, in seconds. These are Prometheus's default buckets,
 * which Docker also uses. The last bucket has no upper bound, so it is not listed.
 */
static const double upper_bounds[SW_HISTOGRAM_BUCKETS - 1] = {0.005, 0.01, 0.025, 0.05, 0.1, 0.25,
							      0.5,   1,    2.5,   5,    10};

struct sw_metric sw_metric_begin(struct sw_buf *out, const char *name, const char *type,
				 const char *help)
{
	sw_buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
	return (struct sw_metric){out, name};
}

static void add_quoted(struct sw_buf *out, const char *s)
{
	sw_buf_add_char(out, '"');
	for (; *s != 0; s++) {
		if (*s == '"' || *s == '\\' || *s == '\n')
			sw_buf_add_char(out, '\\');
		sw_buf_add(out, *s == '\n' ? "n" : s, 1);
	}
	sw_buf_add_char(out, '"');
}

void sw_metric_add(struct sw_metric m, double value, ...)
{
	size_t n_labels = 0;
	va_list ap;

	sw_buf_add_str(m.out, m.name);
	va_start(ap, value);
	for (const char *label; (label = va_arg(ap, const char *)) != NULL; n_labels++) {
		sw_buf_addf(m.out, "%c%s=", n_labels == 0 ? '{' : ',', label);
		add_quoted(m.out, va_arg(ap, const char *));
	}
	va_end(ap);
	sw_buf_addf(m.out, "%s %.15g\n", n_labels > 0 ? "}" : "", value);
}

void sw_metric_write_gauge(struct sw_buf *out, const char *name, const char *help, double value)
{
	sw_metric_add(sw_metric_begin(out, name, "gauge", help), value, NULL);
}

void sw_histogram_observe(struct sw_histogram *h, double seconds)
{
	size_t i = 0;

	while (i < SW_COUNT(upper_bounds) && seconds > upper_bounds[i])
		i++;
	h->counts[i]++;
	h->sum += seconds;
}

void sw_histogram_write(const struct sw_histogram *h, struct sw_buf *out, const char *name,
			const char *help)
{
	uint64_t cumulative_count = 0;

	sw_metric_begin(out, name, "histogram", help);
	for (size_t i = 0; i < SW_COUNT(upper_bounds); i++) {
		cumulative_count += h->counts[i];
		sw_buf_addf(out, "%s_bucket{le=\"%g\"} %" PRIu64 "\n", name, upper_bounds[i],
			    cumulative_count);
	}
	cumulative_count += h->counts[SW_COUNT(upper_bounds)];
	sw_buf_addf(out, "%s_bucket{le=\"+Inf\"} %" PRIu64 "\n", name, cumulative_count);
	sw_buf_addf(out, "%s_sum %.15g\n%s_count %" PRIu64 "\n", name, h->sum, name,
		    cumulative_count);
}
