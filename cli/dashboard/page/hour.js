// This pane appears when nothing is selected. It shows the last hour's events in a list and on a timeline.
// The timeline has one lane per stack and one for the nodes. Each lane has one or more rows, called tracks.
import { cluster, serviceRow, sleep, stream, subscribe } from './cluster.js';
import { html, setChildren } from './dom.js';
import { formatCount, formatTime, shorten, stripPrefix } from './text.js';

const HOUR_MS = 3600e3, REDRAW_INTERVAL_MS = 5000, EVENTS_MAX = 500, LINES_MAX = 60, LANES_MAX = 5, TRACKS_MAX = 3;
const CHARACTER_WIDTH_PX = 7, LANE_NAME_WIDTH_PX = 80;
// The labels on the time axis: [minutes ago, text]
const TICKS = [[60, '1 h ago'], [30, '30 min'], [15, '15 min'], [5, '5 min'], [2, '2 min'], [1, '1 min'], [0, 'now']];
const PAST_TENSES = {
	create: 'created', update: 'updated', remove: 'removed', fail: 'failed', reject: 'rejected', drain: 'drained',
	pause: 'paused', active: 'activated', promote: 'promoted', demote: 'demoted', exit: 'exited',
	begin: 'began', change: 'changed', end: 'ended', backup: 'backed up', restore: 'restored', move: 'moved',
	kill: 'killed', renew: 'renewed', adopt: 'adopted', upgrade: 'upgraded', recover: 'recovered', purge: 'purged',
	keep: 'kept earlier data', carry: 'carried over', takeover: 'failed over', left_behind: 'left data behind',
	one_disk: 'is on one disk', two_disks: 'is on two disks', newer_image: 'has a newer image', skip: 'skipped events',
	entry: 'changed its entry', unknown: 'is silent',
};
const FAILURE_ACTIONS = ['fail', 'reject', 'unhealthy', 'kill', 'down', 'disconnected', 'diverged', 'backup_failed',
	'move_failed', 'restore_failed'];
// The classes of the timeline's points. Where there is no room for all, the earlier ones are drawn.
const POINT_CLASSES = ['deploy', 'failure', 'backup', 'neutral'];
// Matches the start of a message about the progress of an update, such as "UPDATE_PAUSED: ".
const UPDATE_STATE_PREFIX = /^(?:UPDATE|ROLLBACK)_[A-Z]+: /;

const isUpdatePause = event => /^[A-Z]+_PAUSED/.test(event.message);
// A program that ends with status 0 may be restarted too. Its message then begins with "exited".
const isCrash = event => event.action === 'exit' && !event.message.startsWith('exited');
const isFailure = event => FAILURE_ACTIONS.includes(event.action) || isCrash(event) || isUpdatePause(event);
const isDeploy = event => event.kind === 'stack' && event.action !== 'remove';
const isRollback = event => !UPDATE_STATE_PREFIX.test(event.message) &&
	event.attributes.some(({ key, value }) => key === 'updatestate.new' && value === 'rollback_started');
const actionText = event =>
	isRollback(event) ? 'rolled back' : PAST_TENSES[event.action] ?? event.action.replaceAll('_', ' ');
// An alert's name is a sentence.
const nameText = event => event.kind === 'alert' ? `“${event.name}”` : event.name;
const messageText = event => event.message.replace(UPDATE_STATE_PREFIX, '').replace('->', '→');

/** A node gets its record before it has told its name, so the name is taken from a later event or from the board. */
function withNodeNames(events) {
	const nameById = new Map([
		...cluster.overview.columns.map(({ heading }) => [heading.key, heading.name]),
		...events.filter(({ kind, name }) => kind === 'node' && name).map(event => [event.object_id, event.name]),
	]);

	return events.map(event => event.kind === 'node' && !event.name
		? { ...event, name: nameById.get(event.object_id) || event.object_id } : event);
}

// ---- the list ----

/**
 * Returns a grouping key: events with the same key share a line in the list. If a service's tasks keep failing with the
 * same message, the failures are grouped so that they don't flood the list. Other events are grouped if they come from
 * the same transaction, that is, if they have the same `version`.
 */
const lineKey = ({ kind, name, message, version }) =>
	kind === 'task' ? `${name.replace(/\d+$/, '')} ${message.replace(/; the next try is [^;]*$/, '')}` : version;

/** Renders a group of events as one line, which describes the main event: preferably one about a stack or a node. */
function eventLine(events) {
	const mainEvent = events.find(({ kind }) => kind === 'stack' || kind === 'node') ??
		events.find(isUpdatePause) ?? events.find(({ name }) => name) ?? events[0];
	const subject = UPDATE_STATE_PREFIX.test(mainEvent.message) ? mainEvent.name
		: `${mainEvent.kind} ${nameText(mainEvent)} ${actionText(mainEvent)}`;
	const title = events.slice(0, 20).map(event => `${nameText(event)} ${actionText(event)}`).join('\n');

	return html('li', html('time.muted', formatTime(mainEvent.created_ms)),
		html('span', { classes: { bad: events.some(isFailure) } },
			subject,
			mainEvent.message && `: ${messageText(mainEvent)}`,
			mainEvent.actor && `, by ${mainEvent.actor}`,
			events.length > 1 && html('span.muted', { title },
				` (with ${formatCount(events.length - 1, mainEvent.kind === 'task' ? 'similar event' : 'related event')})`)));
}

// ---- the timeline ----

/**
 * Converts an age to a position on the timeline, in percent. The scale is logarithmic, so that both recent and older
 * events are legible.
 */
const ageToPercent = ageMs => 100 * (1 - Math.log1p(Math.max(ageMs, 0) / 60e3) / Math.log1p(60));

/**
 * Returns the stack that an event belongs to, or else the name of its service. A stack's name may contain "_", so a
 * service that is not on the board is taken to be of the longest name in `stacks` that fits.
 */
function laneOf({ kind, name, project }, stacks) {
	if (kind === 'node' || kind === 'stack')
		return kind === 'node' ? 'Nodes' : name;
	if (kind === 'volume')
		return project || stacks.find(stack => name.startsWith(`${stack}_`) || name.startsWith(`${stack}:`)) || 'Data';
	const service = kind === 'task' ? name.replace(/\.[^.]*$/, '') : name;
	const row = cluster.overview.rows.find(({ heading }) => heading.name === service);

	return (row ? row.heading.group : stacks.find(stack => service.startsWith(`${stack}_`))) || service;
}

/**
 * Converts an event to a mark on the timeline, { lane, label, cssClass, startMs, endMs }, or to null if the event is
 * not shown. A mark with `endMs` covers a period of time, and one without is a single point. `laterEvents` holds the
 * later events of the same service, node or other object.
 */
function toMark(event, laterEvents, now, stacks) {
	const lane = laneOf(event, stacks);
	const name = stripPrefix(lane, event.name);
	const cssClass = isFailure(event) ? 'failure' : 'neutral';
	const mark = { lane, label: `${name} ${actionText(event)}`, cssClass, startMs: event.created_ms };
	const periodEndActions =
		{ down: ['ready'], drain: ['active', 'pause'], pause: ['active', 'drain'] }[event.action];

	if (isDeploy(event))
		return { ...mark, label: 'deployed', cssClass: 'deploy' };
	if (event.kind === 'volume' && event.action.startsWith('backup'))
		return isFailure(event) ? { ...mark, label: 'backup failed' } : { ...mark, label: 'backup', cssClass: 'backup' };
	if (event.kind === 'node' && periodEndActions)
		return { ...mark, endMs: laterEvents.find(({ action }) =>
			action === 'remove' || periodEndActions.includes(action))?.created_ms ?? now };
	if (event.kind !== 'service' || event.action !== 'update')
		return mark;
	if (isUpdatePause(event))
		return { ...mark, label: `${name} paused`, endMs: laterEvents[0]?.created_ms ?? now };
	if (UPDATE_STATE_PREFIX.test(event.message))
		return null;
	if (laterEvents[0] ? UPDATE_STATE_PREFIX.test(laterEvents[0].message) : serviceRow(event.object_id)?.updating)
		return { ...mark, label: `${name} updating`, cssClass: 'in-progress',
			endMs: laterEvents[0]?.created_ms ?? now };
	return event.message ? { ...mark, label: `${name}: ${messageText(event)}` } : mark;
}

/**
 * Draws a lane: the marks of one stack, or of all nodes. Periods that overlap go on separate tracks, and so does the
 * newest point of each class. Other points are drawn only where there is room. A label that does not fit inside its mark
 * is drawn beside it.
 */
function laneElement(marks, now, percentPerCharacter) {
	const tracks = [[]];
	const isFree = (track, left, right) => left >= 0 && track.every(placed => right <= placed.left || placed.right <= left);
	const newestPoints = POINT_CLASSES.flatMap(name => marks.find(mark => !mark.endMs && mark.cssClass === name) ?? []);
	const rank = mark => mark.endMs ? -1
		: POINT_CLASSES.indexOf(mark.cssClass) + (newestPoints.includes(mark) ? 0 : POINT_CLASSES.length);

	for (const mark of marks.toSorted((a, b) => rank(a) - rank(b) || b.startMs - a.startMs)) {
		const left = ageToPercent(now - mark.startMs);
		const right = mark.endMs ? ageToPercent(now - mark.endMs) : left + percentPerCharacter;
		const labelWidth = (mark.label.length + 2) * percentPerCharacter;
		const isLabelInside = right - left >= labelWidth;
		// The places that the mark could take, best first: [side of its label, left, right]
		const labeled = isLabelInside ? [['inside', left, right]]
			: [['left', left - labelWidth, right], ['right', left, right + labelWidth]]
				.filter(([side, , end]) => side === 'left' || end <= 100);
		const findPlace = places => places.flatMap(([side, from, to]) =>
			tracks.filter(track => isFree(track, from, to)).map(track => ({ track, side, from, to })))[0];
		const mayAddTrack = mark.endMs || (newestPoints.includes(mark) && mark.cssClass !== 'neutral');

		if (mayAddTrack && tracks.length < TRACKS_MAX && tracks.at(-1).length > 0 && !findPlace(labeled))
			tracks.push([]);
		const place = findPlace([...labeled, [null, left, right]]);

		if (!place)
			continue;
		const element = html(`span.${mark.endMs ? 'period' : 'point'}.${mark.cssClass}`,
			{ title: mark.label, style: { left: `${left}%`, width: `${right - left}%` } },
			isLabelInside ? mark.label : place.side && html(`span.outside-label.on-${place.side}`, mark.label));

		place.track.push({ left: place.from, right: place.to, element });
	}
	return html('div.lane', tracks.filter(track => track.length > 0).map(track =>
		html('div.track', track.map(placed => placed.element))));
}

/** A volume's creation and removal belong to a deploy, and say nothing about its data. */
const isOnTimeline = ({ kind, action }) => ['node', 'stack', 'service', 'task'].includes(kind) ||
	(kind === 'volume' && action !== 'create' && action !== 'remove');

function timeline(events, now, width) {
	// A deploy's own mark stands for the services that it creates.
	const deployVersions = new Set(events.filter(isDeploy).map(event => event.version));
	const shownEvents = events.filter(event => isOnTimeline(event) &&
		!(event.kind === 'service' && event.action === 'create' && deployVersions.has(event.version)));
	const stacks = [...new Set([...events.filter(({ kind }) => kind === 'stack').map(({ name }) => name),
		...cluster.overview.rows.map(row => row.heading.group)])].sort((a, b) => b.length - a.length);
	const marks = [...Map.groupBy(shownEvents, event => event.object_id).values()]
		.flatMap(group => group.map((event, i) => toMark(event, group.slice(i + 1), now, stacks) ?? []).flat())
		.sort((a, b) => (b.endMs ?? b.startMs) - (a.endMs ?? a.startMs));
	const lanes = [...Map.groupBy(marks, mark => mark.lane)].slice(0, LANES_MAX).sort(([a], [b]) => a < b ? -1 : 1);

	return [
		lanes.map(([name, group]) => [html('span.muted', shorten(name, 9)),
			laneElement(group, now, 100 * CHARACTER_WIDTH_PX / (width - LANE_NAME_WIDTH_PX))]),
		html('div.axis.muted', TICKS.map(([minutes, label]) =>
			html('span', { style: { left: `${ageToPercent(minutes * 60e3)}%` } }, label))),
	];
}

export async function lastHourPane(pane, _selection, signal) {
	const timelineBox = html('div.timeline', { 'aria-hidden': 'true' }), list = html('ol.event-list');
	let events, hasSnapshot = false, renderedIdRange, drawnAtMs = 0;

	function draw() {
		const now = cluster.overview.time_ms;

		if (!hasSnapshot || now - drawnAtMs < REDRAW_INTERVAL_MS)
			return;
		drawnAtMs = now;
		events = events.filter(event => now - event.created_ms < HOUR_MS);
		const namedEvents = withNodeNames(events);

		setChildren(timelineBox, timeline(namedEvents, now, timelineBox.clientWidth));
		if (renderedIdRange === `${events[0]?.id} ${events.at(-1)?.id}`)
			return;
		renderedIdRange = `${events[0]?.id} ${events.at(-1)?.id}`;
		setChildren(list,
			[...Map.groupBy(namedEvents.toReversed(), lineKey).values()].slice(0, LINES_MAX).map(eventLine),
			events.length === 0 && html('li.muted', 'Nothing has happened in the last hour.'));
	}

	function handleEvent({ action, object }) {
		drawnAtMs = 0;
		if (action === 'PUT' && events.push(object) > EVENTS_MAX)
			events.shift();
		if (action === 'SYNC') {
			hasSnapshot = true;
			draw();
		}
	}

	setChildren(pane, html('div.hour', timelineBox, list));
	subscribe('overview', draw, signal);
	// The watch stream ends if the leader changes or the page reads it too slowly, so keep restarting it.
	while (!signal.aborted) {
		const request = { kinds: ['KIND_EVENT'], snapshot: true, since_ms: cluster.overview.time_ms - HOUR_MS };

		[events, hasSnapshot] = [[], false];
		await stream('Watch', request, handleEvent, signal).catch(() => {});
		await sleep(1000);
	}
}
