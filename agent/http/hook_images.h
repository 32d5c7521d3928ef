/**
 * Keeps the entry hook's images on this node, safe from pruning. When the hook is needed, their
 * registry, or the only other node that has them, may be down. Without images, it has no thread or
 * timer. The agent has one, which is never freed.
 */
#pragma once

#include "agent/cluster/session.h"
#include "runtime/image/pull.h"

struct hook_images;

struct hook_images_env {
	uv_loop_t *loop;
	struct session *session;
	struct img_store *store;
	struct img_puller *puller;
};

struct hook_images *hook_images_new(const struct hook_images_env *env);
void hook_images_set_view(struct hook_images *h, const Pb__EntryView *view);
void hook_images_describe(const struct hook_images *h, Pb__NodeDescription *d);
