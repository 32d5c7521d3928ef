#include "base/metrics.h"

#include <stdarg.h>
#include <stdio.h>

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

void sw_metric_append_label(struct sw_buf *labels, const char *name, const char *value)
{
	sw_buf_addf(labels, "%s%s=", labels->len > 0 ? "," : "", name);
	add_quoted(labels, value);
}

void sw_metric_add_labeled(struct sw_metric m, double value, const char *labels)
{
	sw_buf_addf(m.out, "%s{%s} %.15g\n", m.name, labels, value);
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

double sw_histogram_quantile(const struct sw_histogram *h, double q)
{
	double rank = 0, lower = 0;

	for (size_t i = 0; i < SW_HISTOGRAM_BUCKETS; i++)
		rank += q * (double)h->counts[i];
	for (size_t i = 0; i < SW_COUNT(upper_bounds); lower = upper_bounds[i++]) {
		if (rank <= (double)h->counts[i])
			return lower + (upper_bounds[i] - lower) * rank / (double)h->counts[i];
		rank -= (double)h->counts[i];
	}
	return lower;
}

static void add_part(struct sw_metric m, const char *suffix, double sample, const char *label,
		     const char *value, const char *bound)
{
	char name[128];

	snprintf(name, sizeof name, "%s_%s", m.name, suffix);
	m.name = name;
	if (bound != NULL)
		sw_metric_add(m, sample, "le", bound, label, value, NULL);
	else
		sw_metric_add(m, sample, label, value, NULL);
}

void sw_histogram_add(const struct sw_histogram *h, struct sw_metric m, const char *label,
		      const char *value)
{
	uint64_t cumulative_count = 0;

	for (size_t i = 0; i < SW_HISTOGRAM_BUCKETS; i++) {
		char bound[16] = "+Inf";

		if (i < SW_COUNT(upper_bounds))
			snprintf(bound, sizeof bound, "%g", upper_bounds[i]);
		cumulative_count += h->counts[i];
		add_part(m, "bucket", (double)cumulative_count, label, value, bound);
	}
	add_part(m, "sum", h->sum, label, value, NULL);
	add_part(m, "count", (double)cumulative_count, label, value, NULL);
}

void sw_histogram_write(const struct sw_histogram *h, struct sw_buf *out, const char *name,
			const char *help)
{
	sw_histogram_add(h, sw_metric_begin(out, name, "histogram", help), NULL, NULL);
}
