/*
 * Limits how many requests are served at a time. Streams may last for ever, so they have places of
 * their own, and nobody waits for one. Short requests take turns.
 */
#include "base/assert.h"
#include "proto/http/internal.h"

void http_place_take(struct http_connection *c)
{
	struct http_server *s = c->server;
	const struct http_server_options *o = &s->options;

	SW_ASSERT(c->place == HTTP_PLACE_NONE);
	if (o->is_stream != NULL && o->is_stream(c->request, o->arg)) {
		if (s->n_streams == o->max_streams)
			return;
		s->n_streams++;
		c->place = HTTP_PLACE_STREAM;
	} else if (s->n_short_requests < o->max_short_requests) {
		s->n_short_requests++;
		c->place = HTTP_PLACE_SHORT;
	} else {
		sw_list_append(&s->waiting, &c->waiting_link);
		c->place = HTTP_PLACE_AWAITED;
	}
}

static void pass_on_short_place(struct http_server *s)
{
	struct http_connection *next;

	if (sw_list_is_empty(&s->waiting)) {
		s->n_short_requests--;
		return;
	}
	next = sw_list_entry(sw_list_pop(&s->waiting), struct http_connection, waiting_link);
	next->place = HTTP_PLACE_SHORT;
	sw_deferred_schedule(&next->step);
}

void http_place_leave(struct http_connection *c)
{
	if (c->place == HTTP_PLACE_AWAITED)
		sw_list_remove(&c->waiting_link);
	else if (c->place == HTTP_PLACE_SHORT)
		pass_on_short_place(c->server);
	else if (c->place == HTTP_PLACE_STREAM)
		c->server->n_streams--;
	c->place = HTTP_PLACE_NONE;
}
