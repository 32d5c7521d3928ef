// Everything above the board: the headline, the alerts ("lamps"), the browser tab's title, and the outage banner. Each
// lamp shows one "need": a problem that requires an operator's attention (the Need message in proto/overview.proto).
import { rollBackService } from './actions.js';
import { cluster, mayWrite, on, select } from './cluster.js';
import { button, byId, commandBox, dataChanged, fill, h, setClasses, setText } from './dom.js';
import { lastLogLine } from './logs.js';
import { formatDuration, formatNumber, formatTime } from './text.js';

const LAMPS_SHOWN = 3;
// The browser tab's icon in each state: [background colour, SVG path]
const ICONS = {
	healthy: ['#4f7c6c', 'M3 3h4v4H3zm6 0h4v4H9zM3 9h4v4H3zm6 0h4v4H9z'],
	alert: ['#c2321a', 'M8 2l6 6-6 6-6-6z'],
	lost: ['#777', 'M3 7h10v2H3z'],
};

let lamps = new Map(), showAll = false;

const objectIdOf = need => need.service_id || need.node_id;

/** Selects the service or node that an alert is about. */
function selectSubject(need, tab = 'why') {
	select({ kind: need.service_id ? 'service' : 'node', id: objectIdOf(need), name: need.name, tab,
		task: need.task_id });
}

export function openNextAlert() {
	const needs = cluster.picture?.needs.filter(objectIdOf) ?? [];
	const next = needs[(needs.findIndex(need => objectIdOf(need) === cluster.selection?.id) + 1) % needs.length];

	if (next)
		selectSubject(next);
}

const lampActions = lamp => [
	lamp.need.service_id && button('Why', () => selectSubject(lamp.need)),
	lamp.need.task_id && button('Logs', () => selectSubject(lamp.need, 'logs')),
	lamp.need.can_roll_back && button('Roll back…', () => rollBackService(lamp.need.service_id, lamp.need.name)),
	lamp.need.node_id && button(`Tasks on ${lamp.need.name}`, () => selectSubject(lamp.need)),
	!objectIdOf(lamp.need) && lamp.need.command && commandBox(lamp.need.command),
];

function newLamp() {
	const title = h('span'), age = h('small'), output = h('div'), details = h('div'), actions = h('div.actions');
	const element = h('article.lamp', h('h2', title, age), output, details, actions);

	return { element, title, age, output, details, actions };
}

function updateLamp(lamp, need) {
	const age = formatDuration(cluster.picture.time_ms - need.since_ms), isNotice = need.kind === 'NEED_NOTICE';

	lamp.need = need;
	setClasses(lamp.element, { outlined: isNotice || need.kind === 'NEED_PLACEMENT' });
	setText(lamp.title, need.title);
	setText(lamp.age, !need.since_ms ? '' : isNotice ? `${age} ago` : `for ${age}`);
	if (need.task_id && dataChanged(lamp.output, [need.task_id, need.details[0]]))
		lastLogLine(need.task_id).then(line => line && fill(lamp.output, h('p', line)));
	if (dataChanged(lamp.details, need.details))
		fill(lamp.details, need.details.map((text, i) => h(i > 0 ? 'p.muted' : 'p', { title: text }, text)));
	if (dataChanged(lamp.actions, [need.command, need.can_roll_back, !need.task_id]))
		fill(lamp.actions, lampActions(lamp));
}

function drawLamps() {
	const { needs, total_needs } = cluster.picture, previous = lamps, moreButton = byId('more');

	lamps = new Map();
	for (const need of showAll ? needs : needs.slice(0, LAMPS_SHOWN)) {
		lamps.set(objectIdOf(need), previous.get(objectIdOf(need)) ?? newLamp());
		updateLamp(lamps.get(objectIdOf(need)), need);
	}
	if (dataChanged(byId('lamps'), [...lamps.keys()]))
		fill(byId('lamps'), [...lamps.values()].map(lamp => lamp.element));
	if (dataChanged(byId('announcer'), needs.map(objectIdOf)))
		fill(byId('announcer'), cluster.picture.headline, needs.map(need => ` ${need.title}.`));
	moreButton.hidden = needs.length <= LAMPS_SHOWN;
	setText(moreButton, showAll ? 'Show fewer'
		: `Show ${total_needs > needs.length ? 'the first' : 'all'} ${needs.length}`);
}

function drawBrowserTab() {
	const { total_needs = 0, cluster: clusterName } = cluster.picture ?? {};
	const name = clusterName && clusterName !== 'default' ? clusterName : 'swarm';
	const state = cluster.outage ? 'lost' : total_needs > 0 ? 'alert' : 'healthy', [colour, shape] = ICONS[state];

	if (!dataChanged(document.head, [state, total_needs, name]))
		return;
	document.title =
		{ lost: 'not connected · ', alert: `${formatNumber(total_needs)} · `, healthy: '' }[state] + name;
	document.body.dataset.state = state;
	fill(byId('cluster'), name);
	byId('icon').href = 'data:image/svg+xml,' + encodeURIComponent(
		'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">' +
		`<rect width="16" height="16" rx="3" fill="${colour}"/><path d="${shape}" fill="#fff"/></svg>`);
}

function outageText({ code, message, manager }) {
	const asOf = cluster.picture && h('span', `What you see is from ${formatTime(cluster.picture.time_ms)}.`);

	if (code === 'WRONG_KEY' || code === 'NO_SERVER')
		return [h('b', 'This link no longer works.'),
			h('span', 'Run ', h('code', 'swarmctl dashboard'), ' again.'), asOf];
	return [h('b', `No answer from ${manager}.`), asOf, h('span', 'Trying again…'), h('small', message)];
}

on('picture', () => {
	for (const id of ['headline', 'summary', 'quorum'])
		setText(byId(id), cluster.picture[id]);
	drawLamps();
	drawBrowserTab();
});
on('connection', () => {
	if (dataChanged(byId('outage'), cluster.outage))
		fill(byId('outage'), cluster.outage && outageText(cluster.outage));
	if (!cluster.picture)
		setText(byId('headline'), 'Not connected.');
	setText(byId('access'), mayWrite() ? 'read-write' : 'read-only');
	setClasses(byId('access'), { writable: mayWrite() });
	drawBrowserTab();
});
byId('more').onclick = () => {
	showAll = !showAll;
	drawLamps();
};
