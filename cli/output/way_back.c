#include "cli/output/way_back.h"

#include <inttypes.h>

void way_back_print_entry(const struct reporter *out, const Pb__DataChange *e)
{
	FILE *f = reporter_progress(out);

	if (out->is_quiet || e->n_backups == 0)
		return;
	fprintf(f, "This %s is d%" PRIu64 " in the history of %s, with the backup %.8s in %s\n",
		*e->one_off != 0 ? "run" : "deploy", e->number, e->project, e->backups[0]->snapshot,
		e->backups[0]->target);
	fflush(f);
}

void way_back_print_choices(const struct waiting *waiting)
{
	const Pb__DataChange *e = waiting->data_change;

	if (e == NULL || e->n_backups == 0)
		return;
	FILE *f = waiting->out->err;
	/* A rollback would not take back a carry, and needs a release on both sides of the deploy. */
	bool can_roll_back = e->new_generation_id != 0 && e->generation_id != 0 && e->n_pieces == 0;

	if (can_roll_back)
		fprintf(f,
			"A rollback returns only the release, and keeps the data as it is now. An "
			"undo "
			"also returns the data to the backup, and sets the later writes aside.\n"
			"To roll back, run: swarmctl stack rollback %s\n",
			e->project);
	else
		fprintf(f,
			"An undo returns the data to the backup from before this %s, and sets the "
			"later writes aside.\n",
			*e->one_off != 0 ? "run" : "deploy");
	fprintf(f, "To undo, %s: swarmctl stack undo %s d%" PRIu64 "\n",
		waiting->is_scoped ? "a full operator can run" : "run", e->project, e->number);
}
