/*
 * Remembers how `image` lines with variables are written. A spec has only what the variables gave, so
 * the stack keeps a written form for each of a service's latest lines. A rollback then finds its own.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

enum { LINES_MAX = 8 };        /* of one service */
enum { LINE_MAX_BYTES = 512 }; /* a longer line counts as one without variables */

static bool is_line_of(const Pb__ImageLine *line, const char *service, const char *resolved)
{
	return sw_streq(line->service, service) && sw_streq(line->resolved, resolved);
}

static const char *find_written(Pb__ImageLine *const *lines, size_t n, const Pb__ServiceSpec *spec)
{
	sw_autofree char *resolved = n > 0 ? service_image_line(spec) : NULL;

	for (size_t i = 0; i < n; i++)
		if (is_line_of(lines[i], spec->name, resolved))
			return strlen(lines[i]->written) <= LINE_MAX_BYTES ? lines[i]->written : "";
	return "";
}

const char *image_line_before(const struct data_review *r, const Pb__ServiceSpec *spec)
{
	const Pb__Stack *stack = (const Pb__Stack *)store_find_by_name(
		store_tx_get_store(r->tx), PB__KIND__KIND_STACK, r->stack);

	return stack != NULL ? find_written(stack->image_lines, stack->n_image_lines, spec) : "";
}

/* A rollback and a saved release come without files. */
static bool terms_speak_for_lines(const struct data_review *r)
{
	return r->terms != NULL && r->terms->n_files + r->terms->n_image_lines > 0;
}

const char *image_line_after(const struct data_review *r, const Pb__ServiceSpec *spec)
{
	if (!terms_speak_for_lines(r))
		return image_line_before(r, spec);
	return find_written(r->terms->image_lines, r->terms->n_image_lines, spec);
}

static void drop_line(Pb__Stack *stack, size_t i)
{
	msg_free(&stack->image_lines[i]->base);
	stack->n_image_lines--;
	memmove(&stack->image_lines[i], &stack->image_lines[i + 1],
		(stack->n_image_lines - i) * sizeof(Pb__ImageLine *));
}

static void put_line(Pb__Stack *stack, const Pb__ServiceSpec *spec, const char *written)
{
	sw_autofree char *resolved = service_image_line(spec);
	size_t n_newer = 1;

	for (size_t i = stack->n_image_lines; i-- > 0;) {
		const Pb__ImageLine *known = stack->image_lines[i];

		if (sw_streq(known->service, spec->name) &&
		    (sw_streq(known->resolved, resolved) || ++n_newer > LINES_MAX))
			drop_line(stack, i);
	}
	if (*written == 0)
		return;
	Pb__ImageLine *line = msg_new(&pb__image_line__descriptor);

	msg_set_str(&line->service, spec->name);
	msg_set_str(&line->resolved, resolved);
	msg_set_str(&line->written, written);
	msg_add(&stack->image_lines, &stack->n_image_lines, line);
}

static void drop_lines_of_deleted_services(const struct store_tx *tx, Pb__Stack *stack,
					   const struct stack_index *declared)
{
	for (size_t i = stack->n_image_lines; i-- > 0;) {
		const char *name = stack->image_lines[i]->service;

		if (stack_index_find(declared, name) == NULL &&
		    store_find_by_name(store_tx_get_store(tx), PB__KIND__KIND_SERVICE, name) ==
			    NULL)
			drop_line(stack, i);
	}
}

void review_record_image_lines(struct data_review *r, uint64_t stack_id)
{
	Pb__Stack *stack = NULL;

	if (!terms_speak_for_lines(r))
		return;
	for (size_t i = 0; i < r->declared->spec->n_services; i++) {
		const Pb__ServiceSpec *spec = r->declared->spec->services[i];
		const char *written = image_line_after(r, spec);

		if (review_leaves_out(r, spec->name) ||
		    sw_streq(written, image_line_before(r, spec)))
			continue;
		stack = store_tx_edit(r->tx, PB__KIND__KIND_STACK, stack_id);
		put_line(stack, spec, written);
	}
	if (stack != NULL)
		drop_lines_of_deleted_services(r->tx, stack, r->declared);
}
