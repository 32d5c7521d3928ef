#include "proto/data/data_mark.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/msg.h"

const char *const data_mark_names[] = {
	[DATA_SHARED] = "shared",
	[DATA_SCRATCH] = "scratch",
	[DATA_UNMARKED] = NULL,
};

enum data_mark data_mark_at(const Pb__ServiceSpec *spec, const char *target)
{
	sw_autofree char *key = sw_asprintf(DATA_MARK_LABEL "%s", target);
	const char *value = msg_kv_get(spec->labels, spec->n_labels, key);

	for (int mark = 0; value != NULL && mark < DATA_UNMARKED; mark++)
		if (sw_streq(value, data_mark_names[mark]))
			return (enum data_mark)mark;
	return DATA_UNMARKED;
}

void data_mark_set(Pb__ServiceSpec *spec, const char *target, enum data_mark mark)
{
	sw_autofree char *clean = sw_path_clean_absolute(target);
	sw_autofree char *key = sw_asprintf(DATA_MARK_LABEL "%s", clean);

	msg_kv_set(&spec->labels, &spec->n_labels, key, data_mark_names[mark]);
}
