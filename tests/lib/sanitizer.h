/**
 * Under the address sanitizer, code is several times slower. A test may then use fewer seeds or
 * objects, if those reach the same lines.
 */
#pragma once

#if defined(__has_feature)
#define HAS_ADDRESS_SANITIZER __has_feature(address_sanitizer)
#elif defined(__SANITIZE_ADDRESS__)
#define HAS_ADDRESS_SANITIZER 1
#else
#define HAS_ADDRESS_SANITIZER 0
#endif
