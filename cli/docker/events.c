/*
 * GET /events: streams container events from this node's agent. On a manager, it streams cluster
 * events too. When the leader changes, the stream of cluster events resumes where it left off, so
 * the client sees no gap. A client that sees the cluster (view.h) also gets the events of other
 * nodes' containers.
 */
#include "base/clock.h"
#include "base/ordered_map.h"
#include "cli/docker/remote_events.h"
#include "cli/docker/view.h"
#include "proto/image_name.h"

enum { TICK_MS = 250 };
/*
 * The response normally starts once all past events have arrived, so that they can be sorted. It
 * starts earlier if either of these limits is exceeded.
 */
enum { PAST_EVENTS_TIMEOUT_MS = 10000, BUFFERED_EVENTS_MAX = 10000 };
/* The first two are indexes in r->streams. */
enum { AGENT_STREAM, MANAGER_STREAM, REMOTE_STREAM };
/*
 * A proxy lists the containers and then subscribes, while the rest of its project is starting. So
 * for this long after its own start, it also gets the events since then.
 */
enum { NEW_CLIENT_MS = 60000 };

struct events_state {
	int64_t since_ms;            /* Unix time */
	int64_t until_ms;            /* Unix time, or 0 for no limit */
	bool include_cluster_events; /* also follow the cluster's events, from the manager */
	/* bit mask of the streams that have not sent all their past events yet */
	unsigned streams_catching_up;
	/* events in JSON, held until the response starts; sorted by time, then by arrival */
	struct ordered_map buffered_events;
	bool replaying;         /* the manager is sending past events, which may be duplicates */
	uint64_t last_event_id; /* the ID of the latest cluster event */
	int64_t resume_from_ms; /* the Unix time from which a reopened manager stream resumes */
	struct remote_listener remote;
	struct request *request; /* set if `remote` is listening */
	size_t n_unread;         /* remote events since the client stopped reading */
};

/* ---- filters ---- */

/*
 * Applies filters such as container=NAME, which select events by the object ("actor") that they
 * concern.
 */
static bool matches_actor(const struct request *r, const json_t *event)
{
	static const char *const types[] = {"container", "service", "node",  "network",
					    "volume",    "secret",  "config"};
	/* Under Compose's rules, this is a container's second name. */
	const char *task_name =
		json_string_value(json_object_get(json_at_path(event, "Actor.Attributes"),
						  "com.docker.swarm.task.name"))
			?: "";

	for (size_t i = 0; i < SW_COUNT(types); i++)
		if (filters_value(r->filters, types[i], 0) != NULL &&
		    (!sw_streq(json_text_at_path(event, "Type"), types[i]) ||
		     (!filters_match(r->filters, types[i], FILTER_PREFIX,
				     json_text_at_path(event, "Actor.ID")) &&
		      !filters_match(r->filters, types[i], FILTER_PREFIX,
				     json_text_at_path(event, "Actor.Attributes.name")) &&
		      !filters_match(r->filters, types[i], FILTER_PREFIX, task_name))))
			return false;
	return true;
}

static bool matches_filters(const struct request *r, const json_t *event)
{
	const char *action = json_text_at_path(event, "Action"), *image;
	/* Drop suffixes such as ": healthy". */
	sw_autofree char *base_action = sw_strndup(action, strcspn(action, ":"));
	bool matches_image = filters_value(r->filters, "image", 0) == NULL;

	bool is_image = sw_streq(json_text_at_path(event, "Type"), "image");
	const char *image_name =
		json_text_at_path(event, is_image ? "Actor.Attributes.name" : "from");

	for (size_t i = 0; (image = filters_value(r->filters, "image", i)) != NULL; i++)
		matches_image |= image_matches(image_name, image);
	return matches_image && passes_field_filters(r, event) && matches_actor(r, event) &&
	       (filters_match(r->filters, "event", FILTER_EQUAL, action) ||
		filters_match(r->filters, "event", FILTER_EQUAL, base_action));
}

/* ---- the stream ---- */

static void free_buffered_events(struct request *r)
{
	struct events_state *state = r->state;
	struct ordered_map_iter it = ordered_map_begin(&state->buffered_events);

	for (json_t *event; (event = ordered_map_next(&it)) != NULL;)
		json_decref(event);
	ordered_map_fini(&state->buffered_events);
	state->buffered_events = (struct ordered_map){0};
}

/*
 * Starts the response if necessary, and sends the buffered events. Ends the response if the `until`
 * time has passed.
 *
 * We normally wait for the agent's and the manager's streams to catch up before calling this
 * function, because a client takes the HTTP headers as a sign that no later event will be missed.
 */
static void flush_events(struct request *r)
{
	struct events_state *state = r->state;
	struct ordered_map_iter it = ordered_map_begin(&state->buffered_events);

	reply_begin(r, REPLY_JSON);
	for (json_t *event; (event = ordered_map_next(&it)) != NULL;)
		reply_line(r, json_incref(event));
	free_buffered_events(r);
	if (state->until_ms != 0 && state->until_ms < sw_wall_ms())
		reply_end(r, NULL);
}

static void handle_event(struct request *r, const Pb__Event *event)
{
	struct events_state *state = r->state;
	sw_autojson json_t *json = docker_event_json(event);

	if (event->id != 0 && event->id <= state->last_event_id && state->replaying)
		return;
	if (event->id > state->last_event_id) {
		state->last_event_id = event->id;
		state->resume_from_ms = event->created_ms;
	}
	if (json == NULL || event->created_ms < state->since_ms ||
	    (state->until_ms != 0 && event->created_ms > state->until_ms) ||
	    !matches_filters(r, json))
		return;
	if (r->reply_format != REPLY_NOT_STARTED)
		reply_line(r, take_ptr(&json));
	else
		ordered_map_set(&state->buffered_events,
				ordered_map_pair_key((uint64_t)event->created_ms,
						     ordered_map_count(&state->buffered_events)),
				take_ptr(&json));
}

static void flush_if_caught_up(struct request *r)
{
	const struct events_state *state = r->state;

	if (r->reply_format == REPLY_NOT_STARTED &&
	    (state->streams_catching_up == 0 ||
	     ordered_map_count(&state->buffered_events) > BUFFERED_EVENTS_MAX))
		flush_events(r);
}

static void events_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__WatchEvent *update = (const Pb__WatchEvent *)m;
	struct events_state *state = r->state;
	sw_automsg Pb__Event *e = NULL;

	if (update->action == PB__WATCH_EVENT__ACTION__PUT &&
	    (e = msg_unpack(&pb__event__descriptor, update->object.data, update->object.len)) !=
		    NULL)
		handle_event(r, e);
	if (update->action == PB__WATCH_EVENT__ACTION__SYNC) {
		/*
		 * SYNC means that a stream has sent all its past events. Only the manager sets
		 * time_ms, so that field tells us which stream this is.
		 */
		bool from_manager = update->time_ms != 0;
		unsigned stream_index = from_manager ? MANAGER_STREAM : AGENT_STREAM;

		state->streams_catching_up &= ~(1U << stream_index);
		state->replaying &= !from_manager;
		state->resume_from_ms = state->resume_from_ms ?: update->time_ms;
	}
	flush_if_caught_up(r);
}

static void events_on_remote_event(struct remote_listener *l, const Pb__Event *e)
{
	struct events_state *state = container_of(l, struct events_state, remote);
	struct sw_error err;

	if (state->request->finished)
		return;
	/* The watch is shared, so it can't be paused for one client. */
	state->n_unread = state->request->output_buffer_full ? state->n_unread + 1 : 0;
	if (state->n_unread <= BUFFERED_EVENTS_MAX) {
		handle_event(state->request, e);
		return;
	}
	sw_fail(&err, SW_EFULL, "the event reader fell behind");
	reply_end(state->request, &err);
}

static void events_on_remote_caught_up(struct remote_listener *l)
{
	struct events_state *state = container_of(l, struct events_state, remote);

	state->streams_catching_up &= ~(1U << REMOTE_STREAM);
	if (!state->request->finished)
		flush_if_caught_up(state->request);
}

static void listen_to_other_nodes(struct request *r, uint64_t own_node_id, int64_t since_ms)
{
	struct events_state *state = r->state;

	state->request = r;
	state->streams_catching_up |= 1U << REMOTE_STREAM;
	state->remote = (struct remote_listener){.since_ms = since_ms,
						 .on_event = events_on_remote_event,
						 .on_caught_up = events_on_remote_caught_up};
	remote_events_listen(r->dockerd, own_node_id, &state->remote);
}

static void events_on_close(struct request *r)
{
	struct events_state *state = r->state;

	free_buffered_events(r);
	if (state->request != NULL)
		remote_events_unlisten(r->dockerd, &state->remote);
}

/*
 * Called when either stream ends. Ends the response if the agent's stream has ended, or if a size
 * limit was exceeded. Otherwise events_on_tick will reopen the manager's stream.
 */
static void events_on_end(struct request *r, const struct sw_error *status)
{
	if (r->streams[AGENT_STREAM] == NULL || status->code == SW_ETOOBIG)
		reply_end(r, status);
}

static void watch_cluster(struct request *r)
{
	struct events_state *state = r->state;
	Pb__WatchRequest message = PB__WATCH_REQUEST__INIT;

	message.kinds = (Pb__Kind[]){PB__KIND__KIND_EVENT};
	message.n_kinds = 1;
	message.since_ms = state->resume_from_ms;
	message.snapshot = state->replaying = state->resume_from_ms != 0;
	stream_open(r, r->callbacks, METHOD_Watch, &message);
}

static void events_on_tick(struct request *r)
{
	const struct events_state *state = r->state;

	if (state->include_cluster_events && r->streams[MANAGER_STREAM] == NULL)
		watch_cluster(r);
	if (r->reply_format != REPLY_NOT_STARTED ||
	    uv_now(r->dockerd->loop) - r->start_ms > PAST_EVENTS_TIMEOUT_MS)
		flush_events(r);
	sw_timer_set(&r->timer, TICK_MS);
}

void events_start_stream(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = events_on_message,
							   .on_end = events_on_end,
							   .on_timer = events_on_tick,
							   .on_close = events_on_close};
	struct events_state state = {.since_ms = request_time_param(r, "since"),
				     .until_ms = request_time_param(r, "until")};
	Pb__ContainerEventsRequest message = PB__CONTAINER_EVENTS_REQUEST__INIT;
	bool only_containers = filters_value(r->filters, "type", 1) == NULL &&
			       sw_streq(filters_value(r->filters, "type", 0) ?: "", "container");

	/* If the node's role is not known yet, this handler returns and is called again later. */
	state.include_cluster_events = await_is_manager(r) && !only_containers;
	const Pb__InfoReply *host =
		await_sees_cluster(r) ? await_host_info(r, /* with_description */ false) : NULL;

	if (!request_can_continue(r))
		return;
	message.include_past = *request_param(r, "since") != 0 || state.until_ms != 0;
	if (host != NULL && !message.include_past &&
	    r->start_wall_ms - r->view.client_started_ms < NEW_CLIENT_MS) {
		state.since_ms = r->view.client_started_ms;
		message.include_past = true;
	}
	/*
	 * A resume time of 0 means "no past events". To ask for all past events, we resume from
	 * 1 ms after the epoch.
	 */
	state.resume_from_ms = state.since_ms ?: (message.include_past ? 1 : 0);
	state.streams_catching_up = 1U << AGENT_STREAM | (unsigned)state.include_cluster_events
								 << MANAGER_STREAM;
	r->state = sw_memdup(&state, sizeof state);
	stream_open(r, &callbacks, METHOD_ContainerEvents, &message);
	if (host != NULL)
		listen_to_other_nodes(r, host->node_id, state.resume_from_ms);
	events_on_tick(r);
}
