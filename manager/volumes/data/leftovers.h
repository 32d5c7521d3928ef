/** Says why a project still has data that it does not use, and how to delete that. */
#pragma once

#include "manager/store/tx.h"

/** Returns NULL if the data is in use, or will be at the project's next deploy. The caller frees the result. */
Pb__Leftover *leftover_describe(const struct store *s, const Pb__VolumeCopy *c, const char *project,
				bool is_mounted);
/** Whether a carry has yet to copy the data. */
bool leftover_is_carry_source(const struct store *s, const Pb__VolumeCopy *c);
/** Whether only the record is left, as after `volume rm --node`. */
bool leftover_is_deleted(const struct store *s, const Pb__VolumeCopy *c);
/** Describes a piece of a deletion. It has no record, so `c` has only its name and its node. */
Pb__Leftover *leftover_describe_deleted(const struct store *s, const Pb__VolumeCopy *c,
					const Pb__DataChange *deletion);
