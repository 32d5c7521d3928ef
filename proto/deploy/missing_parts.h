/**
 * What the leader says about a rollback whose built images or sent files may be on no node. A client
 * that reads this has them fetched from a target that keeps the cluster.
 */
#pragma once

/** Begins the refusal of such a rollback, in every release. */
#define PHRASE_IMAGE_IS_MISSING "no node that is up has the image that was built for"
/** A note of a rollback that was accepted. Its tasks wait until a node has the files. */
#define PHRASE_FILES_ARE_KEPT \
	"Its files were sent before this cluster was restored, and are in a backup target"
/** Begins each note about a guard, a backup or a standby that a rollback does not take back. */
#define PHRASE_KEEPING "Keeping the present "
