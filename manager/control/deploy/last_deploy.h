/**
 * "down" and then "up" is how many people deploy, and a forgotten .env or -f does the same harm then.
 * So the project's record, which outlives its stack, keeps what the next deploy is compared with.
 */
#pragma once

#include "manager/store/tx.h"

/** Call this when the stack is marked for removal. A stack without a project's record leaves nothing. */
void last_deploy_remember(struct store_tx *tx, uint64_t stack_id);
