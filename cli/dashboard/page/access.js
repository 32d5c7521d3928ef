// Reads the proxies' access log (proto/route/http_log.h), as a source for the logs pane.
import { call } from './cluster.js';
import { base64ToText, formatBytes, formatNumber, shellQuote } from './text.js';

// The nodes select requests only by time and host, and the page does the rest. If it finds too few among the last
// requests, it looks further back once.
const DEEP_TAIL = 20e3, ROUNDS_MAX = 500;

/**
 * @param {string} line
 * @param {object} page - the HttpLogPage that it came in
 * @returns {import('./logs.js').Entry & { route: string }}
 */
function parseRequest(line, { node }) {
	const [time, peer, client, code, bytes, duration, state = '', byTask, route, , method, host, path] =
		line.split('\t').map(field => field === '-' ? '' : field);
	const hasClientLeft = byTask !== '1' && state.startsWith('C'), sentStatus = code >= 100 ? Number(code) : 400;
	const status = hasClientLeft ? 499 : sentStatus;

	return {
		time_ms: Number(time), task: client || peer, node, route, failed: status >= 500,
		text: `${status} ${method} ${host}${path?.replaceAll('\\/', '/')} ${formatBytes(Number(bytes))} ${duration} ms`,
	};
}

/**
 * Passes on the pages of every node.
 * @param {object} request - an HttpLogRequest
 * @param {(page: object) => void} onPage
 * @param {Set<string>} notices - receives what is missing
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
async function readPages(request, onPage, notices, signal) {
	const positions = new Map();

	for (let round = 0; round < ROUNDS_MAX; round++) {
		const cursors = [...positions].map(([node_id, position]) => ({ node_id, position }));
		const { pages, log } = await call('HttpLogs', { ...request, cursors }, signal);

		if (log === 'HTTP_LOG_OFF')
			notices.add('The access log is off.');
		for (const page of pages) {
			if (page.next)
				positions.set(page.node_id, page.next);
			onPage(page);
		}
		if (!pages.some(page => page.has_more))
			return;
	}
	notices.add('There are too many requests: select a shorter span.');
}

/**
 * @param {string} label
 * @param {{ route?: string, nodeId?: string }} filter
 * @returns {import('./logs.js').Source}
 */
export function accessLogSource(label, { route, nodeId }) {
	const host = route?.split('/')[0] ?? '';

	/** @type {import('./logs.js').Source['read']} */
	async function read({ since_ms, until_ms, tail, search }, onEntry, signal) {
		const notices = new Set();
		const matches = entry => (!route || entry.route === route) &&
			`${entry.task} ${entry.text}`.toLowerCase().includes(search.toLowerCase());
		let entries;

		for (const depth of [tail, DEEP_TAIL]) {
			const countByNode = new Map();

			entries = [];
			await readPages({ since_ms, until_ms, host, tail: depth }, page => {
				if (nodeId && page.node_id !== nodeId)
					return;
				const lines = base64ToText(page.lines).split('\n').slice(0, -1);

				if (page.error)
					notices.add(`Node ${page.node} ${page.error}, so its requests are missing.`);
				countByNode.set(page.node_id, (countByNode.get(page.node_id) ?? 0) + lines.length);
				entries.push(...lines.map(line => parseRequest(line, page)).filter(matches));
			}, notices, signal);
			if (entries.length >= tail || ![...countByNode.values()].some(count => count >= depth))
				break;
			if (depth === DEEP_TAIL)
				notices.add(`Only each node's last ${formatNumber(depth)} requests were searched.`);
		}
		notices.forEach(notice => onEntry({ notice }));
		entries.sort((a, b) => a.time_ms - b.time_ms).slice(-tail).forEach(onEntry);
	}

	return { label, read, command: options => `swarmctl http logs${options}${host && ` ${shellQuote(host)}`}` };
}
