// What the page knows about the cluster, and the connection that keeps it current.
import { Wire } from './wire.js';

const SILENCE_MS = 10e3; // a manager sends an overview ("picture") every second
const FIRST_PICTURE_MS = 30e3;
const LEADERLESS_MS = 15e3; // after this long, another manager is tried: this one may be cut off from the rest

export const cluster = {
	picture: null, // an OverviewReply with all of its rows and columns
	live: false,
	outage: null, // { code, message, manager }
	write: false,
	opened: [], // the expanded groups, outermost first: { axis: 'nodes' or 'services', heading }
	find: '',
	selection: null, // { kind: 'service' or 'node', id, name, tab, task }
};

const changes = new EventTarget();
let wire, overview, deadline = Infinity;

/** Subscribes to changes. `topic` is 'picture', 'connection', 'selection', 'find' or 'usage'. */
export const on = (topic, listener, signal) => changes.addEventListener(topic, () => listener(), { signal });
export const emit = topic => changes.dispatchEvent(new Event(topic));

export const stream = (...call) => wire.stream(...call);

/** Resolves to the last message of a call. */
export async function call(name, message, signal) {
	let reply;

	await stream(name, message, last => { reply = last; }, signal);
	return reply;
}

export const getObject = async (kind, ref, signal) => (await call('List', { kind, ref }, signal)).objects[0];
export const rowOf = id => cluster.picture.rows.find(row => row.heading.key === id);
export const pause = ms => new Promise(resolve => setTimeout(resolve, ms));
export const mayWrite = () => cluster.write && !cluster.picture?.read_only;

/** Returns the reason why changes are currently impossible, or '' if they are allowed. */
export function readOnlyReason() {
	if (!cluster.live)
		return 'The page is not connected.';
	if (cluster.picture.read_only)
		return 'This context is read-only.';
	if (!cluster.write)
		return 'This page is read-only. Type the command, or start swarmctl dashboard with --write.';
	return cluster.picture.has_leader ? '' : 'No leader: nothing can be changed now.';
}

export function select(selection) {
	cluster.selection = selection;
	emit('selection');
}

export function setOpened(folds) {
	cluster.opened = folds;
	overview?.abort();
}

export function setFind(text) {
	const { rows = [], columns = [] } = cluster.picture ?? {};

	cluster.find = text;
	emit('find');
	if ([...rows, ...columns].some(line => line.heading.fold))
		overview.abort();
}

function mergeByKey(keys, before = [], changed) {
	const lines = new Map([...before, ...changed].map(line => [line.heading.key, line]));

	return keys.map(key => lines.get(key));
}

function handleOverview(reply) {
	const wasLive = cluster.live;

	reply.rows = mergeByKey(reply.row_keys, cluster.picture?.rows, reply.rows);
	reply.columns = mergeByKey(reply.column_keys, cluster.picture?.columns, reply.columns);
	Object.assign(cluster, { picture: reply, live: true, outage: null });
	emit('picture');
	if (!wasLive)
		emit('connection');
}

/**
 * Resolves when the search or the opened groups have changed, so that a new request is due. The old picture stays until
 * the new one arrives.
 */
function followOverview() {
	const request = { find: cluster.find };
	let leaderSeenAt = Date.now();

	for (const { axis, heading } of cluster.opened)
		request[axis] = heading.fold;
	overview = new AbortController();
	deadline = Date.now() + FIRST_PICTURE_MS;
	return new Promise((resolve, reject) => {
		overview.signal.onabort = resolve;
		stream('Overview', request, reply => {
			// Messages that were queued while the computer was asleep are stale.
			if (Date.now() > deadline)
				return wire.close();
			deadline = Date.now() + SILENCE_MS;
			handleOverview(reply);
			if (reply.has_leader)
				leaderSeenAt = Date.now();
			else if (Date.now() - leaderSeenAt > LEADERLESS_MS)
				reject({ code: 'NO_LEADER' });
		}, overview.signal).then(resolve, reject);
	});
}

/** Keeps reconnecting, trying each manager in turn, until the key is refused. */
export async function connect(key) {
	setInterval(() => Date.now() > deadline && wire.close(), 1000);
	for (let attempt = 0, failures = 0; cluster.outage?.code !== 'WRONG_KEY'; attempt++) {
		let manager;

		wire = new Wire(key, attempt);
		deadline = Date.now() + FIRST_PICTURE_MS;
		try {
			({ manager, write: cluster.write } = await wire.hello);
			for (;;)
				await followOverview();
		} catch ({ code, message }) {
			failures = cluster.live ? 0 : failures + 1;
			cluster.live = false;
			cluster.outage = code === 'NO_LEADER' ? null : { code, message, manager };
			emit('connection');
		}
		wire.close();
		await pause(Math.min(250 * 2 ** failures, 3000));
	}
}
