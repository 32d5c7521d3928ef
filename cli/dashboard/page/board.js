// The board: services are rows, nodes are columns. It is rebuilt when the rows or columns change,
// and otherwise updated cell by cell.
import { bar, blocks, describe, legend, tasksIn } from './blocks.js';
import { cluster, on, select, setOpened } from './cluster.js';
import { button, byId, changed, commandBox, fill, h, mark, setText } from './dom.js';
import { gridCell, keepingFocus } from './grid.js';
import { layOut } from './layout.js';
import { count, duration, number, percent, sum, versionNames, visible, stripPrefix } from './text.js';
import { usedShare } from './usage.js';

const NETWORK_LANES = 5, NO_TASKS = {};
const RESOURCES = [
	{ key: 'cpu', title: 'CPU', reserved: column => column.reserved_nano_cpus / column.nano_cpus },
	{ key: 'memory', title: 'Memory', reserved: column => column.reserved_memory / column.memory },
	{ key: 'disk', title: 'Disk', reserved: () => NaN },
];

const board = byId('board');
let layout, width = innerWidth, heads = [], rows = [], meters = [];

const isDown = column => column.down === column.heading.count;
const trackStyle = place => ({ 'grid-column': place.track });

/** Selects a service or a node, or opens a collapsed group ("fold"). */
export function open(axis, heading) {
	if (heading.fold)
		setOpened([...cluster.opened, { axis, heading }]);
	else if (axis === 'nodes')
		select({ kind: 'node', id: heading.key, name: heading.name });
	else
		select({ kind: 'service', id: heading.key, name: heading.name, tab: cluster.selection?.tab });
}

// ---- columns ----

const describeColumn = ({ heading, down, leader, manager, availability }) => [
	heading.name,
	heading.fold ? count(heading.count, 'node') : leader ? 'leader' : manager && 'manager',
	down > 0 && (heading.fold ? `${number(down)} down` : 'down'),
	{ DRAIN: 'drained', PAUSE: 'paused' }[availability],
].filter(Boolean).join(', ');

function columnHead(column, i) {
	const place = layout.places[i];

	return gridCell('columnheader', `/${column.heading.key}`, {
		classes: { node: true, down: column.down, off: column.availability !== 'ACTIVE', upright: place.upright },
		style: trackStyle(place),
		'aria-label': describeColumn(column),
		onclick: () => open('nodes', column.heading),
	}, column.manager && h('i.ring', { classes: { leader: column.leader } }), h('span', place.label));
}

const headings = () => h('div.heads', { role: 'rowgroup' },
	h('div.row.sections', { 'aria-hidden': 'true' }, layout.sections.map(({ name, track, span }) =>
		h('span', { style: { 'grid-column': `${track} / span ${span}` } }, name))),
	h('div.row', { role: 'row' },
		gridCell('columnheader', '/service', { class: 'label' }, h('span.unseen', 'Service'), legend()),
		h('span.networks', { 'aria-hidden': 'true' }, 'networks'),
		gridCell('columnheader', '/', { class: 'unplaced', style: trackStyle(layout.unplaced) }, h('span', 'no node')),
		heads));

// ---- rows ----

/** Each network is drawn as a line from its first service to its last. Lines that don't overlap share a lane. */
function networkLines() {
	const lines = new Map(), laneEnds = Array(NETWORK_LANES).fill(-1);

	cluster.picture.rows.forEach((row, i) => row.networks.forEach(name =>
		lines.set(name, { name, first: lines.get(name)?.first ?? i, last: i })));
	for (const line of lines.values()) {
		line.lane = laneEnds.findIndex(end => end < line.first);
		if (line.lane >= 0)
			laneEnds[line.lane] = line.last;
	}
	return [...lines.values()].filter(line => line.lane >= 0);
}

const networksAt = (lines, i, joined) => h('span.networks', { 'aria-hidden': 'true', title: joined.join(', ') },
	lines.filter(line => line.first <= i && i <= line.last).map(line => h('i', {
		classes: { first: i === line.first, last: i === line.last, joined: joined.includes(line.name) },
		style: { '--lane': line.lane },
	})));

const stackHeading = (row, networks) => h('div.row.stack', { 'aria-hidden': 'true' },
	h('span.label', h('b', row.heading.group), `generation ${row.generation}`),
	networks,
	cluster.picture.columns.map((column, i) =>
		isDown(column) && h('i.hatched', { style: trackStyle(layout.places[i]) })));

function newRow({ heading }, networks) {
	const newCell = (column, place) => ({
		key: column?.heading.key ?? '',
		name: visible(column?.heading.name ?? 'no node'),
		folded: Boolean(column?.heading.fold),
		capacity: column ? layout.capacity : 4,
		element: gridCell('gridcell', `${heading.key}/${column?.heading.key}`, {
			class: column && isDown(column) ? 'cell hatched' : 'cell',
			style: trackStyle(place),
		}),
	});
	const cells = [newCell(null, layout.unplaced), ...cluster.picture.columns.map((c, i) => newCell(c, layout.places[i]))];
	const state = h('span.state'), tally = h('span.tally');
	const short = cluster.picture.rows.some(row => row.heading.fold) ? heading.name : stripPrefix(heading.group, heading.name);
	const name = heading.fold ? h('b.name', heading.name)
		: h('span.name', h('span.unseen', heading.name.slice(0, -short.length)), short);
	const element = h('div.row.service', { role: 'row', 'data-name': heading.name, onclick: () => open('services', heading) },
		gridCell('rowheader', heading.key, { class: 'label' }, name, state, tally), networks, cells.map(cell => cell.element));

	return { element, state, tally, cells };
}

function stateOf(row) {
	const { failing, waiting, updated } = row.total;
	const trouble = failing + waiting > 0 && describe({ failing, waiting });

	if (row.state === 'paused')
		return trouble ? `paused, ${trouble}` : 'update paused';
	if (trouble)
		return trouble;
	if (row.heading.fold)
		return count(row.heading.count, 'service');
	if (row.updating) {
		const [from, to] = versionNames(row);

		return `${to === 'new' ? row.state : `${from} → ${to}`}, ${number(updated)} of ${number(row.wanted)}`;
	}
	if (row.state === 'scheduled' && row.next_run_ms)
		return `next run in ${duration(row.next_run_ms - cluster.picture.time_ms)}`;
	return row.state === 'converged' ? row.image : row.state;
}

function updateCells(cells, row) {
	const byColumn = new Map(row.cells.map(counts => [counts.column, counts]));
	const most = Math.max(...row.cells.filter(counts => counts.column).map(tasksIn));
	const crowded = most > layout.capacity && !cells.some(cell => cell.folded);

	for (const cell of cells) {
		const counts = byColumn.get(cell.key) ?? NO_TASKS;
		const asBar = counts !== NO_TASKS && (cell.folded || crowded && cell.key || tasksIn(counts) > cell.capacity);

		if (!changed(cell.element, [counts, asBar && most]))
			continue;
		fill(cell.element, asBar ? bar(counts, most) : blocks(counts, cell.capacity, cell.counts));
		cell.element.ariaLabel = `${cell.name}: ${describe(counts)}`;
		cell.counts = counts;
	}
}

function updateRow(drawn, row) {
	const running = row.total.running + row.total.updated;

	setText(drawn.state, stateOf(row));
	if (drawn.row === row)
		return;
	drawn.row = row;
	setText(drawn.tally, row.job ? 'job' : `${number(running)}/${number(row.wanted)}`);
	mark(drawn.element, { trouble: row.trouble, updating: row.updating, short: running < row.wanted });
	updateCells(drawn.cells, row);
}

// ---- CPU, memory and disk ----

function newMeters(resource) {
	const total = h('span.state');
	const cells = cluster.picture.columns.map((column, i) => gridCell('gridcell', `${resource.key}/${column.heading.key}`, {
		class: isDown(column) ? 'hatched' : 'meter',
		style: trackStyle(layout.places[i]),
		onclick: () => open('nodes', column.heading),
	}));
	const element = h(`div.row.usage.${resource.key}`, { role: 'row', 'data-name': resource.title },
		gridCell('rowheader', resource.key, { class: 'label' }, h('span.name', resource.title), total),
		gridCell('gridcell', `${resource.key}/`, { style: trackStyle(layout.unplaced) }),
		cells);

	return { resource, element, total, cells };
}

const describeShares = (used, reserved) =>
	[used >= 0 && `${percent(used)} used`, reserved > 0 && `${percent(reserved)} reserved`].filter(Boolean).join(', ');

/** The mean over the nodes for which the share is known. */
function meanOf(shareOf) {
	const known = cluster.picture.columns.filter(column => Number.isFinite(shareOf(column)));

	return sum(known, column => shareOf(column) * column.heading.count) / sum(known, column => column.heading.count);
}

function updateMeters({ resource, total, cells }) {
	const usedOf = column => usedShare(column, resource.key);

	setText(total, describeShares(meanOf(usedOf), meanOf(resource.reserved)));
	cluster.picture.columns.forEach((column, i) => {
		const used = usedOf(column), reserved = resource.reserved(column);
		const sampled = column.heading.fold && used >= 0 ? ` (usage is sampled on ${count(column.sample.length, 'node')})` : '';
		const label = `${column.heading.name}: ${describeShares(used, reserved) || 'not known'}${sampled}`;

		if (!changed(cells[i], label))
			return;
		cells[i].ariaLabel = visible(label);
		cells[i].style.setProperty('--used', used || 0);
		cells[i].style.setProperty('--reserved', Math.min(reserved || 0, 1));
		mark(cells[i], { hot: used > 0.85, reserves: reserved > 0 });
	});
}

// ---- the whole board ----

const firstSteps = () => h('div.first-steps',
	h('h2', 'Begin with a stack file'),
	h('p', 'Drop it anywhere on this page to see what it would do. Or type:'),
	commandBox('swarmctl stack deploy -c stack.yml shop'),
	h('p', 'This command shows how to add nodes:'),
	commandBox('swarmctl join-token worker'));

const trail = () => cluster.opened.length > 0 && h('nav.trail', { 'aria-label': 'Opened groups' },
	['Everything', ...cluster.opened.map(fold => fold.heading.name)].map((name, depth) =>
		depth < cluster.opened.length ? button(name, () => setOpened(cluster.opened.slice(0, depth))) : h('b', name)));

function build() {
	const { picture } = cluster, lines = networkLines();
	const beginsStack = ({ heading }, i) =>
		heading.group && heading.name !== heading.group && heading.group !== picture.rows[i - 1]?.heading.group;

	layout = layOut(picture.columns, width);
	heads = picture.columns.map(columnHead);
	rows = picture.rows.map((row, i) => newRow(row, networksAt(lines, i, row.networks)));
	meters = RESOURCES.map(newMeters);
	const body = h('div', { role: 'rowgroup' },
		picture.rows.map((row, i) => [beginsStack(row, i) && stackHeading(row, networksAt(lines, i - 0.5, [])), rows[i].element]),
		meters.map(meter => meter.element));
	const grid = h('div.grid', {
		role: 'grid',
		'aria-label': 'Tasks by service and node',
		classes: { roomy: layout.roomy },
		style: { '--columns': layout.template, '--block': `${layout.block}px` },
	}, headings(), body);

	keepingFocus(() => fill(board, trail(), rows.length === 0 && firstSteps(), grid));
	highlight();
}

export const matchesSearch = ({ heading }) => !heading.fold && heading.name.toLowerCase().includes(cluster.find.toLowerCase());

function highlight() {
	if (!cluster.picture)
		return;
	for (const [lines, elements] of [[cluster.picture.rows, rows.map(row => row.element)], [cluster.picture.columns, heads]])
		lines.forEach((line, i) => {
			elements[i].ariaSelected = line.heading.key === cluster.selection?.id;
			mark(elements[i], { sought: cluster.find && matchesSearch(line) });
		});
}

function draw() {
	const { picture, opened } = cluster;
	const structure = [
		width,
		opened,
		picture.columns.map(column => [column.heading, column.leader, describeColumn(column)]),
		picture.rows.map(row => [row.heading, row.generation, row.networks]),
	];

	if (changed(board, structure))
		build();
	picture.rows.forEach((row, i) => updateRow(rows[i], row));
	meters.forEach(updateMeters);
}

on('picture', draw);
on('usage', () => meters.forEach(updateMeters));
on('find', highlight);
on('selection', () => {
	highlight();
	requestAnimationFrame(() => board.scrollHeight > board.clientHeight &&
		board.querySelector('.service[aria-selected=true]')?.scrollIntoView({ block: 'nearest' }));
});
new ResizeObserver(([{ contentRect }]) => {
	width = Math.round(contentRect.width);
	if (cluster.picture)
		requestAnimationFrame(draw);
}).observe(board);
