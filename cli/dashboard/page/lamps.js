// Everything above the board: the headline, an alert ("lamp") for each problem, the tab's title, and the outage banner.
import { rollBackService } from './actions.js';
import { cluster, mayWrite, on, select } from './cluster.js';
import { button, byId, changed, commandBox, fill, h, mark, setText } from './dom.js';
import { lastLine } from './logs.js';
import { clock, duration, number } from './text.js';

const LAMPS_SHOWN = 3;
const ICONS = {
	well: ['#4f7c6c', 'M3 3h4v4H3zm6 0h4v4H9zM3 9h4v4H3zm6 0h4v4H9z'],
	needs: ['#c2321a', 'M8 2l6 6-6 6-6-6z'],
	lost: ['#777', 'M3 7h10v2H3z'],
};

let lamps = new Map(), showAll = false;

const idOf = need => need.service_id || need.node_id;

function openNeed(need, tab = 'why') {
	select({ kind: need.service_id ? 'service' : 'node', id: idOf(need), name: need.name, tab, task: need.task_id });
}

export function openNextNeed() {
	const needs = cluster.picture?.needs.filter(idOf) ?? [];
	const next = needs[(needs.findIndex(need => idOf(need) === cluster.selection?.id) + 1) % needs.length];

	if (next)
		openNeed(next);
}

const remedies = lamp => [
	lamp.need.service_id && button('Why', () => openNeed(lamp.need)),
	lamp.need.task_id && button('Logs', () => openNeed(lamp.need, 'logs')),
	lamp.need.can_roll_back && button('Roll back…', () => rollBackService(lamp.need.service_id, lamp.need.name)),
	lamp.need.node_id && button(`Tasks of ${lamp.need.name}`, () => openNeed(lamp.need)),
	!idOf(lamp.need) && lamp.need.command && commandBox(lamp.need.command),
];

function newLamp() {
	const title = h('span'), age = h('small'), output = h('div'), details = h('div'), actions = h('div.actions');

	return { element: h('article.lamp', h('h2', title, age), output, details, actions), title, age, output, details, actions };
}

function updateLamp(lamp, need) {
	const age = duration(cluster.picture.time_ms - need.since_ms), notice = need.kind === 'NEED_NOTICE';

	lamp.need = need;
	mark(lamp.element, { outlined: notice || need.kind === 'NEED_PLACEMENT' });
	setText(lamp.title, need.title);
	setText(lamp.age, !need.since_ms ? '' : notice ? `${age} ago` : `for ${age}`);
	if (need.task_id && changed(lamp.output, [need.task_id, need.details[0]]))
		lastLine(need.task_id).then(line => line && fill(lamp.output, h('p', line)));
	if (changed(lamp.details, need.details))
		fill(lamp.details, need.details.map((text, i) => h(i > 0 ? 'p.soft' : 'p', { title: text }, text)));
	if (changed(lamp.actions, [need.command, need.can_roll_back, !need.task_id]))
		fill(lamp.actions, remedies(lamp));
}

function drawLamps() {
	const { needs, total_needs } = cluster.picture, before = lamps, more = byId('more');

	lamps = new Map();
	for (const need of showAll ? needs : needs.slice(0, LAMPS_SHOWN)) {
		lamps.set(idOf(need), before.get(idOf(need)) ?? newLamp());
		updateLamp(lamps.get(idOf(need)), need);
	}
	if (changed(byId('lamps'), [...lamps.keys()]))
		fill(byId('lamps'), [...lamps.values()].map(lamp => lamp.element));
	if (changed(byId('announcer'), needs.map(idOf)))
		fill(byId('announcer'), cluster.picture.headline, needs.map(need => ` ${need.title}.`));
	more.hidden = needs.length <= LAMPS_SHOWN;
	setText(more, showAll ? 'Show fewer' : `Show ${total_needs > needs.length ? 'the first' : 'all'} ${needs.length}`);
}

function drawTab() {
	const { total_needs = 0, cluster: clusterName } = cluster.picture ?? {};
	const name = clusterName && clusterName !== 'default' ? clusterName : 'swarm';
	const state = cluster.outage ? 'lost' : total_needs > 0 ? 'needs' : 'well', [colour, shape] = ICONS[state];

	if (!changed(document.head, [state, total_needs, name]))
		return;
	document.title = { lost: 'not connected · ', needs: `${number(total_needs)} · `, well: '' }[state] + name;
	document.body.dataset.state = state;
	fill(byId('cluster'), name);
	byId('icon').href = 'data:image/svg+xml,' + encodeURIComponent('<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">' +
		`<rect width="16" height="16" rx="3" fill="${colour}"/><path d="${shape}" fill="#fff"/></svg>`);
}

function outageText({ code, message, manager }) {
	const asOf = cluster.picture && h('span', `What you see is from ${clock(cluster.picture.time_ms)}.`);

	if (code === 'WRONG_KEY' || code === 'NO_SERVER')
		return [h('b', 'This link no longer works.'), h('span', 'Type ', h('code', 'swarmctl dashboard'), ' again.'), asOf];
	return [h('b', `No answer from ${manager}.`), asOf, h('span', 'Trying again…'), h('small', message)];
}

on('picture', () => {
	for (const id of ['headline', 'summary', 'quorum'])
		setText(byId(id), cluster.picture[id]);
	drawLamps();
	drawTab();
});
on('connection', () => {
	if (changed(byId('outage'), cluster.outage))
		fill(byId('outage'), cluster.outage && outageText(cluster.outage));
	if (!cluster.picture)
		setText(byId('headline'), 'Not connected.');
	setText(byId('rights'), mayWrite() ? 'read-write' : 'read-only');
	mark(byId('rights'), { writes: mayWrite() });
	drawTab();
});
byId('more').onclick = () => {
	showAll = !showAll;
	drawLamps();
};
