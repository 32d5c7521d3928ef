/* A forgotten `-f` looks like an edit that removes all that the file had added. */
#include "manager/data/internal.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

enum { LISTED_MAX = 5, FILES_MAX = 64, TEXT_MAX_BYTES = 4096 };

static bool is_listed(char *const *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(names[i], name))
			return true;
	return false;
}

/* Returns "a, b and c". */
static char *join(char *const *items)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX_BYTES);
	size_t n = sw_strv_len(items);

	for (size_t i = 0; i < n && i < LISTED_MAX; i++) {
		if (i > 0)
			sw_buf_add_str(&text, i == n - 1 ? " and " : ", ");
		sw_buf_addf(&text, "%.300s", items[i]);
	}
	if (n > LISTED_MAX)
		sw_buf_addf(&text, " and %zu more", n - LISTED_MAX);
	return sw_buf_take(&text);
}

void review_compare_files(struct data_review *r, const Pb__Stack *old, char *const *endings)
{
	const Pb__RiskTerms *t = r->terms;
	sw_autostrv char **missing = NULL;

	/* Files without names, such as standard input, may well have the content of the earlier ones. */
	if (old == NULL || t == NULL || t->n_files == 0 || endings == NULL)
		return;
	for (size_t i = 0; i < old->n_files; i++)
		if (!is_listed(t->files, t->n_files, old->files[i]))
			missing = sw_strv_add(missing, old->files[i]);
	if (missing == NULL)
		return;
	sw_autofree char *files = join(missing), *ended = join(endings);
	/* With another list of endings, this is another risk. */
	sw_autofree char *subject = sw_asprintf("%s %s", files, ended);
	struct risk risk = {PB__RISK_KIND__RISK_MISSING_FILE, "", "", sw_hash_str(subject)};

	risk.owned_text = sw_asprintf("this deploy lacks %s, which the last one had, and ends %s",
				      files, ended);
	risk.owned_advice =
		sw_strdup("to keep that, name all of the project's files with -f (for a "
			  "stack, -c), or in COMPOSE_FILE");
	review_add_risk(r, risk);
}

void review_record_files(struct data_review *r, uint64_t stack_id, bool is_partial)
{
	const Pb__Stack *now = store_tx_get(r->tx, PB__KIND__KIND_STACK, stack_id);
	const Pb__RiskTerms *t = r->terms;

	if (t == NULL || t->n_files == 0 || t->n_files > FILES_MAX)
		return;
	bool is_news = !is_partial && now->n_files != t->n_files;

	for (size_t i = 0; i < t->n_files; i++)
		is_news |= !is_listed(now->files, now->n_files, t->files[i]);
	if (!is_news)
		return;
	Pb__Stack *stack = store_tx_edit(r->tx, PB__KIND__KIND_STACK, stack_id);
	bool starts_anew = !is_partial || stack->n_files + t->n_files > FILES_MAX;

	while (starts_anew && stack->n_files > 0)
		free(stack->files[--stack->n_files]);
	for (size_t i = 0; i < t->n_files; i++)
		if (!is_listed(stack->files, stack->n_files, t->files[i]))
			msg_add_str(&stack->files, &stack->n_files, t->files[i]);
}
