/**
 * Drives the kernel's DRBD 8.4 through drbdsetup and drbdmeta. Each function may be repeated after a
 * crash. All but drbd_read_state block.
 *
 * The kernel gets a fence helper that never succeeds. So a primary that loses a peer which was in sync
 * holds all I/O until the peer is back, or until drbd_resume or drbd_evict.
 */
#pragma once

#include "agent/volume/standby/drbd_state.h"
#include "base/error.h"

enum { DRBD_MAJOR = 147, DRBD_FIRST_MINOR = 1000, DRBD_BLOCK_BYTES = 4096 };

/** A node's half of a SyncDisk. */
struct drbd_half {
	const char *dir; /* has the files "data", which is a plain ext4 image, and "meta" */
	const char *run_dir;
	const Pb__SyncRecord *record;
};

/** Checks for the programs and the module, without loading that. The message names the remedy. */
int drbd_check_support(struct sw_error *err) SW_MUST_CHECK;
/** Returns false if the kernel can't be asked, as for lack of descriptors. */
bool drbd_read_state(const struct drbd_half *h, struct drbd_state *ret);

/**
 * Makes the files anew, after setting aside any that have a record. The first half gets an empty file
 * system; any other needs a resync.
 */
int drbd_create(const struct drbd_half *h, bool is_first, struct sw_error *err) SW_MUST_CHECK;
/**
 * A whole half comes up as CONTENT_CURRENT for a primary, and otherwise as CONTENT_PAST. A standby's half
 * is not whole if a resync has begun since the drbd_flush that its record names.
 */
int drbd_up(const struct drbd_half *h, bool is_primary, struct sw_error *err) SW_MUST_CHECK;
/** These take the steps of the same names in sync_plan.h. */
int drbd_disconnect(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_promote(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_resume(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_connect(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_grow(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_resize(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_demote(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
/** Writes that the local disk already has end with success, so kill the writers first. */
int drbd_evict(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
int drbd_down(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
/** Like drbd_down, and makes the data durable if the record says that the half is closed. */
int drbd_close(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
/** Makes an attached half's data durable, and returns the value for SyncRecord.flushed_uuids. */
int drbd_flush(const struct drbd_half *h, uint64_t *ret_uuids, struct sw_error *err) SW_MUST_CHECK;
/** Call this when the record gains `can_compare` while the link is on. */
int drbd_allow_comparing(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;
/** Begins to compare all blocks with the peer's. That changes neither half. */
int drbd_compare(const struct drbd_half *h, struct sw_error *err) SW_MUST_CHECK;

/** Whether a half that is down is known to be in the middle of a resync. */
bool drbd_is_partial(const struct drbd_half *h);
/** Mounts the file system. A retired half that is down is mounted without DRBD. */
int drbd_mount(const struct drbd_half *h, const char *target, struct sw_error *err) SW_MUST_CHECK;
