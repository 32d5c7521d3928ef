/** Which built images a project may use. */
#pragma once

#include "manager/store/store.h"

/** Whether the reference may stand for an image that was built or loaded, but not for this project. */
bool scope_image_is_foreign(const struct store *store, const char *project, const char *reference);
