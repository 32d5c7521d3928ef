/**
 * Gives a project's networks and volumes the labels by which tools find Compose's. The managers add
 * them, so they don't depend on the client's release, and never count as a change to the stack.
 */
#pragma once

#include "manager/store/tx.h"

/** Labels the stack's own networks and volumes, which `tx` has. A volume also gets the file's labels. */
void compose_labels_apply(struct store_tx *tx, const Pb__StackSpec *spec);
/** Whether the specs are the same, apart from the labels that compose_labels_apply adds. */
bool compose_labels_match_networks(const Pb__NetworkSpec *a, const Pb__NetworkSpec *b);
/** Whether the volumes have the same labels, apart from those. */
bool compose_labels_match_volumes(const Pb__VolumeSpec *a, const Pb__VolumeSpec *b);
