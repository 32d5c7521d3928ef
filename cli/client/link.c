/*
 * Silence is counted in ticks and not by the clock, because the loop stands still while the command
 * prompts, works by itself or is suspended. Nothing could have been heard in that time.
 *
 * The watch only speaks. Calls keep their deadlines, so a manager that stalls for a while fails none.
 */
#include "cli/client/link.h"

#include "base/mem.h"
#include "cli/client/internal.h"
#include "cli/client/warning.h"
#include "proto/rpc/link.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <sys/param.h>

#define CHANNELS_OF(c)                                                        \
	{                                                                     \
		(c)->manager_channel, (c)->agent_channel, (c)->link.candidate \
	}

enum { TICK_MS = 1000, PROBE_TICKS = 2, LOST_TICKS = 7 };

static atomic_uint n_notices;

unsigned link_count_notices(void)
{
	return n_notices;
}

bool client_has_lost_link(const struct client *c)
{
	return c != NULL && c->link.is_lost;
}

static struct rpc_link link_of(const struct rpc_channel *channel)
{
	return channel != NULL ? rpc_channel_link(channel) : (struct rpc_link){0};
}

void link_print_notice(const char *format, ...)
{
	va_list args;

	n_notices++;
	va_start(args, format);
	vfprintf(cli_warning_stream(), format, args);
	va_end(args);
	fputc('\n', cli_warning_stream());
}

static bool has_ever_answered(const struct client *c)
{
	return c->link.heard_ms != 0;
}

void link_watch_note_answer(struct client *c)
{
	if (c->link.is_lost)
		link_print_notice("The connection to %s %s.", c->context_name,
				  has_ever_answered(c) ? "is back" : "works now");
	c->link.is_lost = false;
	c->link.n_silent_ticks = 0;
}

bool link_watch_has_doubt(const struct client *c)
{
	return c->link.n_silent_ticks > PROBE_TICKS;
}

/* Returns whether anything has arrived since the last call. */
static bool note_signs_of_life(struct client *c)
{
	struct rpc_channel *const channels[] = CHANNELS_OF(c);
	uint64_t heard_ms = 0;

	for (size_t i = 0; i < SW_COUNT(channels); i++)
		heard_ms = MAX(heard_ms, link_of(channels[i]).heard_ms);
	if (heard_ms <= c->link.heard_ms)
		return false;
	link_watch_note_answer(c);
	c->link.heard_ms = heard_ms;
	return true;
}

static void count_silent_tick(struct client *c)
{
	enum { LOST_S = LOST_TICKS * TICK_MS / 1000 };

	if (c->link.is_lost || ++c->link.n_silent_ticks < LOST_TICKS)
		return;
	c->link.is_lost = true;
	n_notices++;
	if (has_ever_answered(c))
		cli_warn("lost the connection to %s: no answer for %d s. Still trying; what the "
			 "cluster has begun continues meanwhile",
			 c->context_name, LOST_S);
	else
		cli_warn("can't reach the managers of %s yet: no answer for %d s. Still trying",
			 c->context_name, LOST_S);
}

static void link_on_tick(uv_timer_t *timer)
{
	struct client *c = container_of(timer, struct client, link.timer);
	struct rpc_channel *const channels[] = CHANNELS_OF(c);
	bool is_waiting = false;

	for (size_t i = 0; i < SW_COUNT(channels); i++)
		is_waiting |= link_of(channels[i]).has_calls;
	if (note_signs_of_life(c) || !is_waiting || c->link.is_lost)
		return;
	count_silent_tick(c);
	if (c->link.n_silent_ticks != PROBE_TICKS)
		return;
	for (size_t i = 0; i < SW_COUNT(channels); i++)
		if (channels[i] != NULL)
			rpc_channel_probe(channels[i]);
}

/* The loop stands still while ssh logs in, so the ticks then come from there. */
static void link_on_login_wait(void *client)
{
	count_silent_tick(client);
}

void link_watch_start(struct client *c)
{
	c->tunnels.on_wait = link_on_login_wait;
	c->tunnels.arg = c;
	uv_timer_init(&c->loop, &c->link.timer);
	uv_unref((uv_handle_t *)&c->link.timer);
	/* On this host there is no link to lose, and call.c explains a silent manager. */
	if (c->is_remote)
		uv_timer_start(&c->link.timer, link_on_tick, TICK_MS, TICK_MS);
}

void link_watch_update(struct client *c)
{
	if (c->link.is_lost || !has_ever_answered(c))
		(void)note_signs_of_life(c);
}

void link_watch_close(struct client *c)
{
	link_watch_update(c);
	uv_close((uv_handle_t *)&c->link.timer, NULL);
}
