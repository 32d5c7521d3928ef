/**
 * Moves Compose projects and swarm stacks from Docker into this cluster, and back
 * (docs/protocols/adopt.md). `names` is a string vector of projects that move together. Each
 * function can be interrupted at any point, and then called again.
 */
#pragma once

#include "cli/client/cli.h"
#include "proto/local.pb-c.h"

/** Prints what Docker runs, and whether it can move. Changes nothing. */
int adopt_list(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
int adopt_move(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/** Also undoes a move that was interrupted. */
int adopt_back(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/** Removes what Docker has left of the projects, but never any data. */
int adopt_done(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/** Frees the projects of their node, and with --force of their addresses, at the next deploy. */
int adopt_open_ports(struct cli *cli, char *const *names, struct sw_error *err) SW_MUST_CHECK;
/**
 * Warns about each project that could no longer return to Docker if the local node left, and returns
 * whether there is one. If the records can't be read, as on a worker, a node that `has_data` gets a
 * general warning. Waits only briefly for a manager.
 */
bool adopt_warn_before_leaving(struct client *c, const Pb__InfoReply *node, bool has_data);
