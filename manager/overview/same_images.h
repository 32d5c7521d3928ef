/**
 * An index gets a new digest when any platform's image, or an annotation, changes. For this cluster it
 * is still the same image if it lists every manifest that the nodes have got from the earlier index.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/peer.pb-c.h"

/** Returns the digests that give the nodes the same images as the registry's answer, as a string vector. */
char **same_images_list(const struct store *store, const Pb__ResolveReply *answer);
/** Whether a node has got an image from an index with this digest. */
bool same_images_is_index(const struct store *store, const char *digest);
