// The hosts' CPU, memory and disk usage. It is fetched only for the nodes that have their own column, and for a sample
// of each collapsed group.
import { call, cluster, emit, on } from './cluster.js';
import { sum } from './text.js';

const POLL_INTERVAL_MS = 5000;

let usageByNodeId = new Map(), inFlight = false, nextPollAt = 0;

/** Returns the fraction of 'cpu', 'memory' or 'disk' that is in use on a board column's nodes, or NaN if unknown. */
export function usedShare(column, resource) {
	const shares = column.sample.map(id => usageByNodeId.get(id)?.[resource]).filter(Number.isFinite);

	return Math.min(Math.max(sum(shares, share => share) / shares.length, 0), 1);
}

function usageEntry({ node_id, host, memory }) {
	const previous = usageByNodeId.get(node_id)?.host;

	return [node_id, {
		host,
		cpu: previous && (host.cpu_busy - previous.cpu_busy) / (host.cpu_total - previous.cpu_total),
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

	usageByNodeId = new Map(reply.nodes.filter(node => node.host).map(usageEntry));
	// CPU usage is calculated from two readings, so poll again without delay if a host has been read only once.
	nextPollAt = [...usageByNodeId.values()].some(host => host.cpu === undefined) ? 0
		: Date.now() + POLL_INTERVAL_MS;
	inFlight = false;
	emit('usage');
});
