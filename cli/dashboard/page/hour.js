// The last hour: the cluster's events as a list, and as spans on a timeline.
import { cluster, on, pause, rowOf, stream } from './cluster.js';
import { fill, h } from './dom.js';
import { clock, shorten, stripPrefix } from './text.js';

const HOUR_MS = 3600e3, REDRAW_MS = 5000, EVENTS_MAX = 500, LINES_MAX = 60, LANES_MAX = 5, TRACKS_MAX = 3;
const TICKS = [[60, '1 h ago'], [30, '30 min'], [15, '15 min'], [5, '5 min'], [2, '2 min'], [1, '1 min'], [0, 'now']];
const WORDS = {
	create: 'created', update: 'updated', remove: 'removed', fail: 'failed', reject: 'rejected', drain: 'drained',
	pause: 'paused', active: 'activated', promote: 'promoted', demote: 'demoted',
};
const UPDATE_STATE = /^(?:UPDATE|ROLLBACK)_[A-Z]+: /;

const isPause = event => /^[A-Z]+_PAUSED/.test(event.message);
const isFailure = event =>
	['fail', 'reject', 'unhealthy', 'down', 'disconnected'].includes(event.action) || isPause(event);
const wordOf = event => WORDS[event.action] ?? event.action;
const messageOf = event => event.message.replace(UPDATE_STATE, '').replace('->', '→');

// ---- the list ----

/**
 * Events of one transaction share a line. So do identical failures of a service, which would otherwise flood the list.
 */
const lineKey = event => event.kind === 'task' ? `${event.name.replace(/\d+$/, '')} ${event.message}` : event.version;

/** If one of the events concerns a stack or a node, the line describes that event. */
function line(events) {
	const main = events.find(({ kind }) => kind === 'stack' || kind === 'node') ?? events.find(isPause) ??
		events.find(({ name }) => name) ?? events[0];
	const subject = UPDATE_STATE.test(main.message) ? main.name : `${main.kind} ${main.name} ${wordOf(main)}`;

	return h('li', h('time.soft', clock(main.created_ms)), h('span', { classes: { bad: events.some(isFailure) } },
		subject,
		main.message && `: ${messageOf(main)}`,
		main.actor && `, by ${main.actor}`,
		events.length > 1 && h('span.soft', { title: events.slice(0, 20).map(event => `${event.name} ${wordOf(event)}`).join('\n') },
			` and ${events.length - 1} more`)));
}

// ---- the spans ----

/** Returns a position in percent. The scale is logarithmic, so that both recent and older events are legible. */
const position = age => 100 * (1 - Math.log1p(Math.max(age, 0) / 60e3) / Math.log1p(60));

/**
 * Returns { lane, label, tone, from, to }. A mark without `to` is a point. `later` contains the later events of the
 * same object.
 */
function markOf(event, later, now) {
	const lane = event.kind === 'node' ? 'Nodes' : event.name.split(/[_.]/)[0], name = stripPrefix(lane, event.name);
	const tone = isFailure(event) ? 'fails' : 'calm';
	const mark = { lane, label: `${name} ${wordOf(event)}`, tone, from: event.created_ms };
	const ends = { down: ['ready'], drain: ['active', 'pause'], pause: ['active', 'drain'] }[event.action];

	if (event.kind === 'node' && ends)
		return { ...mark, to: later.find(({ action }) => action === 'remove' || ends.includes(action))?.created_ms ?? now };
	if (event.kind !== 'service' || event.action !== 'update')
		return mark;
	if (isPause(event))
		return { ...mark, label: `${name} paused`, to: later[0]?.created_ms ?? now };
	if (UPDATE_STATE.test(event.message))
		return null;
	if (later[0] ? UPDATE_STATE.test(later[0].message) : rowOf(event.object_id)?.updating)
		return { ...mark, label: `${name} updating`, tone: 'moves', to: later[0]?.created_ms ?? now };
	return event.message ? { ...mark, label: `${name}: ${messageOf(event)}` } : mark;
}

/**
 * Spans that overlap get tracks of their own, and points are drawn where there is room. A label that does not fit into
 * its span is drawn before it.
 */
function lane(marks, now, percentPerCharacter) {
	const tracks = [[]], isFree = (track, from, to) => track.every(taken => to <= taken.from || taken.to <= from);

	for (const mark of marks.toSorted((a, b) => !a.to - !b.to || b.from - a.from)) {
		const from = position(now - mark.from), to = mark.to ? position(now - mark.to) : from + percentPerCharacter;
		const labelWidth = (mark.label.length + 2) * percentPerCharacter, inside = to - from >= labelWidth;

		if (mark.to && tracks.length < TRACKS_MAX && !tracks.some(track => isFree(track, from, to)))
			tracks.push([]);
		const track = tracks.find(candidate => isFree(candidate, from, to));

		if (!track)
			continue;
		const before = !inside && from >= labelWidth && isFree(track, from - labelWidth, from);
		const element = h(`span.${mark.to ? 'span' : 'point'}.${mark.tone}`,
			{ title: mark.label, style: { left: `${from}%`, width: `${to - from}%` } },
			inside ? mark.label : before && h('span.before', mark.label));

		track.push({ from: before ? from - labelWidth : from, to, element });
	}
	return h('div.lane', tracks.map(track => h('div.track', track.map(taken => taken.element))));
}

function timeline(events, now, width) {
	// Where points overlap, only the first is drawn, so a stack comes before its services.
	const drawn = ['node', 'stack', 'service', 'task'].flatMap(kind => events.filter(event => event.kind === kind));
	const marks = [...Map.groupBy(drawn, event => event.object_id).values()]
		.flatMap(group => group.map((event, i) => markOf(event, group.slice(i + 1), now) ?? []).flat())
		.sort((a, b) => (b.to ?? b.from) - (a.to ?? a.from));
	const lanes = [...Map.groupBy(marks, mark => mark.lane)].slice(0, LANES_MAX).sort(([a], [b]) => a < b ? -1 : 1);

	return [
		lanes.map(([name, group]) => [h('span.soft', shorten(name, 9)), lane(group, now, 700 / (width - 80))]),
		h('div.axis.soft', TICKS.map(([minutes, label]) => h('span', { style: { left: `${position(minutes * 60e3)}%` } }, label))),
	];
}

export async function hourPane(pane, _, signal) {
	const spans = h('div.timeline', { 'aria-hidden': 'true' }), list = h('ol.story');
	let events, synced = false, listed, drawnAt = 0;

	function draw() {
		const now = cluster.picture.time_ms;

		if (!synced || now - drawnAt < REDRAW_MS)
			return;
		drawnAt = now;
		events = events.filter(event => now - event.created_ms < HOUR_MS);
		fill(spans, timeline(events, now, spans.clientWidth));
		if (listed === `${events[0]?.id} ${events.at(-1)?.id}`)
			return;
		listed = `${events[0]?.id} ${events.at(-1)?.id}`;
		fill(list, [...Map.groupBy(events.toReversed(), lineKey).values()].slice(0, LINES_MAX).map(line),
			events.length === 0 && h('li.soft', 'Nothing has happened in the last hour.'));
	}

	function handleEvent({ action, object }) {
		drawnAt = 0;
		if (action === 'PUT' && events.push(object) > EVENTS_MAX)
			events.shift();
		if (action === 'SYNC') {
			synced = true;
			draw();
		}
	}

	fill(pane, h('div.hour', spans, list));
	on('picture', draw, signal);
	// A watch ends when the leader changes, and when the page has fallen behind.
	while (!signal.aborted) {
		const request = { kinds: ['KIND_EVENT'], snapshot: true, since_ms: cluster.picture.time_ms - HOUR_MS };

		[events, synced] = [[], false];
		await stream('Watch', request, handleEvent, signal).catch(() => {});
		await pause(1000);
	}
}
