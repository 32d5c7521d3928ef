/* A forgotten `-f` looks like an edit that removes all that the file had added. */
#include "manager/data/internal.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/features.h"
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
	if (old == NULL || t == NULL || t->n_files == 0)
		return;
	for (size_t i = 0; i < old->n_files; i++)
		if (!is_listed(t->files, t->n_files, old->files[i]))
			missing = sw_strv_add(missing, old->files[i]);
	if (missing == NULL)
		return;
	/* The key may have been in one of those files, so it has not been withdrawn. */
	for (size_t i = 0; old->refuses_risks && missing[i] != NULL; i++)
		msg_add_str(&r->report->refusing_files, &r->report->n_refusing_files, missing[i]);
	if (endings == NULL)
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

/* ---- the record ---- */

/** What a stack, and each of its generations, remembers of a deploy's files. It borrows the names. */
struct guards {
	char *const *files;
	size_t n_files;
	bool refuses_risks;
};

#define GUARDS_OF(message) \
	((struct guards){(message)->files, (message)->n_files, (message)->refuses_risks})

static bool has_all_files(struct guards whole, struct guards part)
{
	for (size_t i = 0; i < part.n_files; i++)
		if (!is_listed(whole.files, whole.n_files, part.files[i]))
			return false;
	return true;
}

static bool are_equal(struct guards a, struct guards b)
{
	return a.refuses_risks == b.refuses_risks && has_all_files(a, b) && has_all_files(b, a);
}

static void add_files(char ***files, size_t *n_files, struct guards from)
{
	for (size_t i = 0; i < from.n_files; i++)
		if (!is_listed(*files, *n_files, from.files[i]))
			msg_add_str(files, n_files, from.files[i]);
}

static void set_files(char ***files, size_t *n_files, struct guards from)
{
	while (*n_files > 0)
		free((*files)[--*n_files]);
	add_files(files, n_files, from);
}

static void put_in_stack(struct store_tx *tx, const Pb__Stack *now, struct guards guards)
{
	if (are_equal(GUARDS_OF(now), guards))
		return;
	Pb__Stack *stack = store_tx_edit(tx, PB__KIND__KIND_STACK, now->id);

	set_files(&stack->files, &stack->n_files, guards);
	stack->refuses_risks = guards.refuses_risks;
}

static const Pb__StackGeneration *find_current_generation(struct store_tx *tx,
							  const Pb__Stack *stack)
{
	const Pb__StackGeneration *g;
	struct store_iter it = {0};

	for (struct store_change c;
	     store_tx_next_change(tx, PB__KIND__KIND_STACK_GENERATION, &it, &c);) {
		g = (const Pb__StackGeneration *)c.new;
		if (g != NULL && g->stack_id == stack->id && g->generation == stack->generation)
			return g;
	}
	it = (struct store_iter){0};
	while ((g = store_next_generation(store_tx_get_store(tx), stack->id, &it)) != NULL)
		if (g->generation == stack->generation)
			return g;
	return NULL;
}

/* A deploy that changes only the files makes no generation, so the current one follows it. */
static void copy_to_generation(struct store_tx *tx, uint64_t stack_id)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, stack_id);
	const Pb__StackGeneration *now = find_current_generation(tx, stack);

	if (now == NULL || are_equal(GUARDS_OF(now), GUARDS_OF(stack)))
		return;
	Pb__StackGeneration *g = store_tx_edit(tx, PB__KIND__KIND_STACK_GENERATION, now->id);

	set_files(&g->files, &g->n_files, GUARDS_OF(stack));
	g->refuses_risks = stack->refuses_risks;
}

static bool stores_guards(const struct data_review *r)
{
	return store_has_feature(store_tx_get_store(r->tx), FEATURE_STORED_GUARDS);
}

static void record_terms(struct data_review *r, uint64_t stack_id, bool is_partial)
{
	const Pb__Stack *now = store_tx_get(r->tx, PB__KIND__KIND_STACK, stack_id);
	struct guards new = GUARDS_OF(r->terms);
	sw_automsg Pb__Stack *sum = msg_new(&pb__stack__descriptor);

	new.refuses_risks = new.refuses_risks &&stores_guards(r);
	if (!is_partial || has_all_files(new, GUARDS_OF(now))) {
		put_in_stack(r->tx, now, new);
		return;
	}
	add_files(&sum->files, &sum->n_files, GUARDS_OF(now));
	add_files(&sum->files, &sum->n_files, new);
	if (sum->n_files > FILES_MAX)
		set_files(&sum->files, &sum->n_files, new);
	sum->refuses_risks = now->refuses_risks || new.refuses_risks;
	put_in_stack(r->tx, now, GUARDS_OF(sum));
}

void review_record_files(struct data_review *r, uint64_t stack_id, bool is_partial)
{
	if (r->terms != NULL && r->terms->n_files > 0 && r->terms->n_files <= FILES_MAX)
		record_terms(r, stack_id, is_partial);
	if (stores_guards(r))
		copy_to_generation(r->tx, stack_id);
}

void review_restore_files(struct data_review *r, const Pb__StackGeneration *target)
{
	/* A generation of an older format has no list, and then the present one is the best guard. */
	if (target->n_files > 0)
		put_in_stack(r->tx, store_tx_get(r->tx, PB__KIND__KIND_STACK, target->stack_id),
			     GUARDS_OF(target));
	if (stores_guards(r))
		copy_to_generation(r->tx, target->stack_id);
}
