// Explains the state of a service or a node.
import { rollBackService, scaleService, setAvailability } from './actions.js';
import { blocks, describe, tasksIn } from './blocks.js';
import { call, cluster, getObject, on, rowOf, select } from './cluster.js';
import { button, changed, fill, h, problem } from './dom.js';
import { lastLine } from './logs.js';
import { byName, clock, count, cpus, enumWord, number, shorten, size, versionNames } from './text.js';

const BLOCKS_MAX = 96, REFRESH_MS = 10e3, LAST_LINES = 3;

/** Draws an object with its explanation. The leader is asked again when `fingerprint()` changes, and periodically. */
function follow(pane, kind, id, signal, fingerprint, draw) {
	const errorBox = h('div');
	let inFlight = false;

	async function refresh() {
		if (inFlight || !changed(errorBox, [fingerprint(), Math.floor(cluster.picture.time_ms / REFRESH_MS)]))
			return;
		inFlight = true;
		try {
			draw(...await Promise.all([getObject(kind, id, signal), call('Explain', { ref: id }, signal)]));
			fill(errorBox);
		} catch (error) {
			fill(errorBox, problem(error));
		}
		inFlight = false;
	}

	pane.prepend(errorBox);
	on('picture', refresh, signal);
	refresh();
}

const facts = pairs => h('dl.facts', pairs.filter(([, value]) => value).map(([term, value]) => [h('dt', term), h('dd', value)]));

// ---- a service ----

function versions(row) {
	const [from, to] = versionNames(row), { running, ...rest } = row.total;
	const piles = row.updating ? [[to, rest], [from, { running }]] : [[row.image.split(':').at(-1), row.total]];

	return piles.filter(([, counts]) => tasksIn(counts) > 0).map(([name, counts]) =>
		h('div.version', h('b', shorten(name, 20)), h('div.pile', blocks(counts, BLOCKS_MAX)), h('small.soft', describe(counts))));
}

/** Compares the task's request for the scarcer resource with what is free on the nodes that come closest. */
function shortage({ wanted, nodes, count: all }) {
	const shareOf = (node, key) => wanted[key] ? node[`free_${key}`] / wanted[key] : Infinity;
	const [key, format] = shareOf(nodes[0], 'memory') <= shareOf(nodes[0], 'nano_cpus') ? ['memory', size] : ['nano_cpus', cpus];

	return shareOf(nodes[0], key) < 1 && h('div.shortage',
		h('small.wanted', `${format(wanted[key])} wanted`),
		nodes.map(node => [
			h('span', node.name),
			h('i', { style: { '--share': Math.min(shareOf(node, key), 1) } }),
			h('small.soft', `${format(node[`free_${key}`])} free`),
		]),
		all > nodes.length && [h('span', `${number(all - nodes.length)} more`), h('small.soft', 'with no more room than these')]);
}

function refusal(group) {
	const { reason, nodes, count: all } = group;
	const details = [...Map.groupBy(nodes, node => node.detail)]
		.map(([detail, alike]) => alike.map(node => node.name).join(', ') + (detail && `: ${detail}`));

	return group.wanted && shortage(group) ||
		facts([[count(all, 'node'), `${reason} (${all > nodes.length ? 'such as ' : ''}${details.join('; ')})`]]);
}

function taskReason(task, withOutput, signal) {
	const hasLogs = task.failing && task.state !== 'TASK_REJECTED', output = h('p');
	const state = task.refusals.length > 0 ? 'no suitable node' : task.failing ? 'failed' : enumWord(task.state);

	if (hasLogs && withOutput)
		lastLine(task.at.task_id, signal).then(line => fill(output, line));
	return h('div.reason',
		h('h3', task.name, task.node && ` on ${task.node}`, task.alike > 0 && ` and ${number(task.alike)} more`, `: ${state} `,
			hasLogs && button('Logs', () => select({ ...cluster.selection, tab: 'logs', task: task.at.task_id }))),
		output,
		task.refusals.length > 0 ? task.refusals.toSorted((a, b) => !a.wanted - !b.wanted).map(refusal)
			: [h('p.soft', task.message), task.waits_for && h('p.soft', `Waiting for ${task.waits_for}.`)]);
}

const serviceFacts = ({ spec, ports, blocked, update, job }) => [
	['Blocked', blocked],
	['Update', update?.message],
	['Schedule', spec.schedule?.cron],
	['Last missed run', job?.message],
	['Image', shorten(spec.task.container.image.split('@')[0], 200)],
	['Ports', ports.map(port => `${port.published || 'any'} → ${port.target}/${enumWord(port.protocol)}`).join(', ')],
	['Networks', spec.task.networks.map(network => network.name).join(', ')],
];

export async function whyPane(pane, { id, name }, signal) {
	const piles = h('div'), actions = h('div.actions'), reasons = h('div'), about = h('div');

	fill(pane, h('div.why', h('div', piles, actions), h('div', reasons, about)));
	follow(pane, 'KIND_SERVICE', id, signal, () => [rowOf(id)?.total, rowOf(id)?.version], (service, { tasks, omitted }) => {
		fill(piles, rowOf(id) && versions(rowOf(id)));
		if (changed(actions, !service.prev_spec))
			fill(actions, service.prev_spec && button('Roll back…', () => rollBackService(id, name)),
				service.spec.mode === 'REPLICATED' && button('Scale…', () => scaleService(id, name)));
		if (changed(reasons, [tasks, omitted]))
			fill(reasons, tasks.toSorted((a, b) => b.failing - a.failing).map((task, i) => taskReason(task, i < LAST_LINES, signal)),
				omitted > 0 && h('p.reason', `${count(omitted, 'more task')} with other reasons`),
				tasks.length === 0 && h('h3', 'No task is waiting or failing'));
		if (changed(about, serviceFacts(service)))
			fill(about, facts(serviceFacts(service)));
	});
}

// ---- a node ----

const nodeFacts = ({ spec, role, description: host = {}, message }) => [
	['Trouble', message || host.trouble],
	['Role', `${enumWord(role)}, availability ${enumWord(spec.availability)}`],
	['Address', host.address],
	['Size', host.resources && `${cpus(host.resources.nano_cpus)}, ${size(host.resources.memory)}`],
	['Software', [host.version && `swarm ${host.version}`, host.runtime, host.kernel].filter(Boolean).join(', ')],
	['Labels', shorten(spec.labels.map(({ key, value }) => shorten(`${key}=${value}`, 100)).join(', '), 1000)],
];

export async function nodePane(pane, { id, name }, signal) {
	const about = h('div'), list = h('div.node-tasks');
	const fingerprint = () => [cluster.picture.summary, cluster.picture.columns.find(column => column.heading.key === id),
		cluster.picture.rows.map(row => row.cells.find(cell => cell.column === id))];

	fill(pane, h('div.why', about, list));
	follow(pane, 'KIND_NODE', id, signal, fingerprint, (node, { tasks, omitted }) => {
		const up = node.state === 'NODE_READY', { availability } = node.spec;
		const outcome = task => task.moved_to ? `now on ${task.moved_to}` : up ? task.message || enumWord(task.state) : 'not replaced';

		if (changed(about, node))
			fill(about, h('h3', up ? 'Ready' : `Down since ${clock(node.state_ms)}`), facts(nodeFacts(node)), h('div.actions',
				availability !== 'DRAIN' && button('Drain…', () => setAvailability(id, name, 'DRAIN')),
				availability !== 'ACTIVE' && button('Activate…', () => setAvailability(id, name, 'ACTIVE'))));
		if (changed(list, [up, tasks, omitted]))
			fill(list, h('h3', tasks.length === 0 ? 'No tasks' : up ? 'What runs here' : 'Its tasks, and where they run now'),
				facts(tasks.toSorted(byName).map(task => [task.name, outcome(task)])),
				omitted > 0 && h('p', `and ${number(omitted)} more`));
	});
}
