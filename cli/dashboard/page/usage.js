// The hosts' CPU, memory and disk usage. Only the nodes on the board are queried, plus a sample from each
// collapsed group.
import { call, cluster, on, emit } from './cluster.js';
import { sum } from './text.js';

const POLL_INTERVAL_MS = 5000;

let hosts = new Map(), inFlight = false, nextPollAt = 0;

/** The share of 'cpu', 'memory' or 'disk' that is in use in a column, or NaN. */
export function usedShare(column, resource) {
	const shares = column.sample.map(id => hosts.get(id)?.[resource]).filter(Number.isFinite);

	return Math.min(Math.max(sum(shares, share => share) / shares.length, 0), 1);
}

function usageEntry({ node_id, host, memory }) {
	const before = hosts.get(node_id)?.host;

	return [node_id, {
		host,
		cpu: before && (host.cpu_busy - before.cpu_busy) / (host.cpu_total - before.cpu_total),
		memory: host.memory_used / memory,
		disk: host.disk_used / host.disk_total,
	}];
}

on('picture', async () => {
	const nodes = cluster.picture.columns.flatMap(column => column.sample);

	if (inFlight || Date.now() < nextPollAt || document.hidden || nodes.length === 0)
		return;
	inFlight = true;
	const reply = await call('Usage', { nodes, host_only: true }).catch(() => ({ nodes: [] }));

	hosts = new Map(reply.nodes.filter(node => node.host).map(usageEntry));
	// CPU usage is calculated from two readings.
	nextPollAt = [...hosts.values()].some(host => host.cpu === undefined) ? 0 : Date.now() + POLL_INTERVAL_MS;
	inFlight = false;
	emit('usage');
});
