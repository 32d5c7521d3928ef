// The panes that explain the state of a service (the "why" tab) or of a node.
import { rollBackService, scaleService, setAvailability } from './actions.js';
import { countTasks, describeTasks, taskBlocks } from './blocks.js';
import { call, cluster, getObject, on, rowOf, select } from './cluster.js';
import { button, dataChanged, errorMessage, fill, h } from './dom.js';
import { lastLogLine } from './logs.js';
import {
	compareByName, enumWord, formatBytes, formatCount, formatCpus, formatNumber, formatTime, shorten, versionNames,
} from './text.js';

const BLOCKS_MAX = 96, REFRESH_MS = 10e3, LOG_PREVIEWS_MAX = 3;

/**
 * Fetches a service or node and the manager's explanation of its state, and passes both to `draw`. Repeats this
 * periodically, and whenever the result of `fingerprint()` changes.
 */
function followObject(pane, kind, id, signal, fingerprint, draw) {
	const errorBox = h('div');
	let inFlight = false;

	async function refresh() {
		if (inFlight ||
			!dataChanged(errorBox, [fingerprint(), Math.floor(cluster.picture.time_ms / REFRESH_MS)]))
			return;
		inFlight = true;
		try {
			draw(...await Promise.all([getObject(kind, id, signal), call('Explain', { ref: id }, signal)]));
			fill(errorBox);
		} catch (error) {
			fill(errorBox, errorMessage(error));
		}
		inFlight = false;
	}

	pane.prepend(errorBox);
	on('picture', refresh, signal);
	refresh();
}

const factList = pairs =>
	h('dl.facts', pairs.filter(([, value]) => value).map(([term, value]) => [h('dt', term), h('dd', value)]));

// ---- a service ----

function tasksByVersion(row) {
	const [from, to] = versionNames(row), { running, ...rest } = row.total;
	const groups = row.updating ? [[to, rest], [from, { running }]] : [[row.image.split(':').at(-1), row.total]];

	return groups.filter(([, counts]) => countTasks(counts) > 0).map(([name, counts]) =>
		h('div.version', h('b', shorten(name, 20)), h('div.task-blocks', taskBlocks(counts, BLOCKS_MAX)),
			h('small.muted', describeTasks(counts))));
}

/** Charts a task's memory or CPU request (whichever is scarcer) against the free amount on the emptiest nodes. */
function shortageChart({ wanted, nodes, count: nodeCount }) {
	const shareOf = (node, resource) => wanted[resource] ? node[`free_${resource}`] / wanted[resource] : Infinity;
	const [resource, format] = shareOf(nodes[0], 'memory') <= shareOf(nodes[0], 'nano_cpus')
		? ['memory', formatBytes]
		: ['nano_cpus', formatCpus];

	return shareOf(nodes[0], resource) < 1 && h('div.shortage',
		h('small.wanted', `${format(wanted[resource])} requested`),
		nodes.map(node => [
			h('span', node.name),
			h('i', { style: { '--share': Math.min(shareOf(node, resource), 1) } }),
			h('small.muted', `${format(node[`free_${resource}`])} free`),
		]),
		nodeCount > nodes.length && [h('span', `${formatNumber(nodeCount - nodes.length)} more`),
			h('small.muted', 'with the same amount free or less')]);
}

/** Shows why a group of nodes (an ExplainRefusal) can't take a task. */
function refusalDetails(group) {
	const { reason, nodes, count: nodeCount } = group;
	const details = [...Map.groupBy(nodes, node => node.detail)]
		.map(([detail, matching]) => matching.map(node => node.name).join(', ') + (detail && `: ${detail}`));

	return group.wanted && shortageChart(group) ||
		factList([[formatCount(nodeCount, 'node'),
			`${reason} (${nodeCount > nodes.length ? 'such as ' : ''}${details.join('; ')})`]]);
}

function taskExplanation(task, withOutput, signal) {
	const hasLogs = task.failing && task.state !== 'TASK_REJECTED', output = h('p');
	const state = task.refusals.length > 0 ? 'no suitable node' : task.failing ? 'failed' : enumWord(task.state);

	if (hasLogs && withOutput)
		lastLogLine(task.at.task_id, signal).then(line => fill(output, line));
	return h('div.reason',
		h('h3', task.name, task.node && ` on ${task.node}`,
			task.alike > 0 && ` and ${formatNumber(task.alike)} more`, `: ${state} `,
			hasLogs && button('Logs', () =>
				select({ ...cluster.selection, tab: 'logs', task: task.at.task_id }))),
		output,
		task.refusals.length > 0 ? task.refusals.toSorted((a, b) => !a.wanted - !b.wanted).map(refusalDetails)
			: [h('p.muted', task.message),
				task.waits_for && h('p.muted', `Waiting for ${task.waits_for}.`)]);
}

const serviceFacts = ({ spec, ports, blocked, update, job }) => [
	['Blocked', blocked],
	['Update', update?.message],
	['Schedule', spec.schedule?.cron],
	['Last missed run', job?.message],
	['Image', shorten(spec.task.container.image.split('@')[0], 200)],
	['Ports', ports.map(port =>
		`${port.published || 'any'} → ${port.target}/${enumWord(port.protocol)}`).join(', ')],
	['Networks', spec.task.networks.map(network => network.name).join(', ')],
];

export async function whyPane(pane, { id, name }, signal) {
	const versionsBox = h('div'), actions = h('div.actions'), reasons = h('div'), factsBox = h('div');
	const fingerprint = () => [rowOf(id)?.total, rowOf(id)?.version];

	fill(pane, h('div.why', h('div', versionsBox, actions), h('div', reasons, factsBox)));
	followObject(pane, 'KIND_SERVICE', id, signal, fingerprint, (service, { tasks, omitted }) => {
		fill(versionsBox, rowOf(id) && tasksByVersion(rowOf(id)));
		if (dataChanged(actions, !service.prev_spec))
			fill(actions, service.prev_spec && button('Roll back…', () => rollBackService(id, name)),
				service.spec.mode === 'REPLICATED' && button('Scale…', () => scaleService(id, name)));
		if (dataChanged(reasons, [tasks, omitted]))
			fill(reasons, tasks.toSorted((a, b) => b.failing - a.failing).map((task, i) =>
				taskExplanation(task, i < LOG_PREVIEWS_MAX, signal)),
				omitted > 0 && h('p.reason', `${formatCount(omitted, 'more task')} not shown`),
				tasks.length === 0 && h('h3', 'No task is waiting or failing'));
		if (dataChanged(factsBox, serviceFacts(service)))
			fill(factsBox, factList(serviceFacts(service)));
	});
}

// ---- a node ----

const nodeFacts = ({ spec, role, description: host = {}, message }) => [
	['Problem', message || host.trouble],
	['Role', `${enumWord(role)}, availability ${enumWord(spec.availability)}`],
	['Address', host.address],
	['Size', host.resources && `${formatCpus(host.resources.nano_cpus)}, ${formatBytes(host.resources.memory)}`],
	['Software', [host.version && `swarm ${host.version}`, host.runtime, host.kernel].filter(Boolean).join(', ')],
	['Labels', shorten(spec.labels.map(({ key, value }) => shorten(`${key}=${value}`, 100)).join(', '), 1000)],
];

export async function nodePane(pane, { id, name }, signal) {
	const factsBox = h('div'), list = h('div.node-tasks');
	const fingerprint = () => [
		cluster.picture.summary,
		cluster.picture.columns.find(column => column.heading.key === id),
		cluster.picture.rows.map(row => row.cells.find(cell => cell.column === id)),
	];

	fill(pane, h('div.why', factsBox, list));
	followObject(pane, 'KIND_NODE', id, signal, fingerprint, (node, { tasks, omitted }) => {
		const isUp = node.state === 'NODE_READY', { availability } = node.spec;
		const outcome = task => task.moved_to ? `now on ${task.moved_to}`
			: isUp ? task.message || enumWord(task.state) : 'not replaced';

		if (dataChanged(factsBox, node))
			fill(factsBox, h('h3', isUp ? 'Ready' : `Down since ${formatTime(node.state_ms)}`),
				factList(nodeFacts(node)), h('div.actions',
					availability !== 'DRAIN' &&
						button('Drain…', () => setAvailability(id, name, 'DRAIN')),
					availability !== 'ACTIVE' &&
						button('Activate…', () => setAvailability(id, name, 'ACTIVE'))));
		if (dataChanged(list, [isUp, tasks, omitted]))
			fill(list, h('h3', tasks.length === 0 ? 'No tasks'
				: isUp ? 'Tasks on this node' : 'Tasks that were on this node'),
				factList(tasks.toSorted(compareByName).map(task => [task.name, outcome(task)])),
				omitted > 0 && h('p', `and ${formatNumber(omitted)} more`));
	});
}
