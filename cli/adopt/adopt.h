/**
 * Moves Compose projects and swarm stacks from Docker into this cluster, and back
 * (docs/protocols/adopt.md). `names` is a string vector of projects that move together. Each
 * function can be interrupted at any point, and then called again.
 */
#pragma once

#include "cli/client/cli.h"

/** Prints what Docker runs, and whether it can move. Changes nothing. */
int adopt_list(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
int adopt_move(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/** Also undoes a move that was interrupted. */
int adopt_back(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/** Removes what Docker has left of the projects, but never any data. */
int adopt_done(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
