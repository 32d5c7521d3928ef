/** Deploys the release that an undo or a restore awaits, so that the operation needs no client. */
#pragma once

#include "manager/control/internal.h"

struct awaited_releases *awaited_releases_new(struct control *c);
void awaited_releases_set_is_leader(struct awaited_releases *a, bool is_leader);
void awaited_releases_on_change(struct awaited_releases *a, const struct store_change *change);
void awaited_releases_close(struct awaited_releases *a);
void awaited_releases_free(struct awaited_releases *a);

/** The rollback for an operation that awaits a generation. It borrows from `op`. */
Pb__StackRollbackRequest awaited_release_make_rollback(const Pb__GroupOperation *op);
