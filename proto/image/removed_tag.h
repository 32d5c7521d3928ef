/**
 * An ImageTag with this digest says that somebody has removed a tag which a service uses, so that the
 * next deploy asks the registry. No image has the digest, so release 0.6 takes the record for none.
 */
#pragma once

#define REMOVED_TAG_DIGEST "sha256:0000000000000000000000000000000000000000000000000000000000000000"
