/** Says why a project still has data that it does not use, and how to delete that. */
#pragma once

#include "manager/store/tx.h"

/** Returns NULL if the data is in use, or will be at the project's next deploy. The caller frees the result. */
Pb__Leftover *leftover_describe(const struct store *s, const Pb__VolumeCopy *c, const char *project,
				bool is_mounted);
