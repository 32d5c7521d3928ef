// Polls the nodes' CPU, memory and disk usage. In the grid of services and nodes, a column stands for one node or for a
// collapsed group of nodes. To limit the load, we poll only the nodes in each column's `sample_nodes` list.
import { call, cluster, emit, subscribe } from './cluster.js';
import { sum } from './text.js';

const POLL_INTERVAL_MS = 5000;

let usageByNodeId = new Map(), isPolling = false, nextPollAtMs = 0;

/** Returns the average usage (0 to 1) of 'cpu', 'memory' or 'disk' on a column's sample nodes, or NaN if unknown. */
export function usedFraction(column, resource) {
	const fractions = column.sample_nodes.map(id => usageByNodeId.get(id)?.[resource]).filter(Number.isFinite);

	return Math.min(Math.max(sum(fractions, fraction => fraction) / fractions.length, 0), 1);
}

function usageEntry({ node_id, host: reading, memory: totalMemory }) {
	const previous = usageByNodeId.get(node_id)?.reading;

	return [node_id, {
		reading,
		cpu: previous && (reading.cpu_busy - previous.cpu_busy) / (reading.cpu_total - previous.cpu_total),
		memory: reading.memory_used / totalMemory,
		disk: reading.disk_used / reading.disk_total,
	}];
}

subscribe('overview', async () => {
	const nodeIds = cluster.overview.columns.flatMap(column => column.sample_nodes);

	if (isPolling || Date.now() < nextPollAtMs || document.hidden || nodeIds.length === 0)
		return;
	isPolling = true;
	const reply = await call('Usage', { nodes: nodeIds, host_only: true }).catch(() => ({ nodes: [] }));

	usageByNodeId = new Map(reply.nodes.filter(node => node.host).map(usageEntry));
	// CPU usage is calculated from two readings, so poll again without delay if a node has been read only once.
	nextPollAtMs = [...usageByNodeId.values()].some(usage => usage.cpu === undefined) ? 0
		: Date.now() + POLL_INTERVAL_MS;
	isPolling = false;
	emit('usage');
});
