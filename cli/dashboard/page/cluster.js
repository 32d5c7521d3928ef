// What the page knows about the cluster, and the connection that keeps this data up to date.
import { Wire } from './wire.js';

const SILENCE_TIMEOUT_MS = 10e3; // a manager sends an overview ("picture") every second
const FIRST_PICTURE_TIMEOUT_MS = 30e3;
const LEADERLESS_TIMEOUT_MS = 15e3; // after this, try another manager: this one may be cut off from the rest

export const cluster = {
	picture: null, // the latest overview: an OverviewReply with all of its rows and columns
	connected: false, // whether pictures are arriving
	outage: null, // why the connection was lost: { code, message, manager }
	writeEnabled: false, // whether swarmctl dashboard was started with --write
	openedGroups: [], // the expanded groups, outermost first: { axis: 'nodes' or 'services', heading }
	search: '', // the text in the search box
	selection: null, // { kind: 'service' or 'node', id, name, tab, task }
};

const events = new EventTarget();
let wire, overviewController, pictureDeadline = Infinity;

/** Subscribes to changes. `topic` is 'picture', 'connection', 'selection', 'search' or 'usage'. */
export const on = (topic, listener, signal) => events.addEventListener(topic, () => listener(), { signal });
export const emit = topic => events.dispatchEvent(new Event(topic));

export const stream = (...args) => wire.stream(...args);

/** Resolves to the last message of a call. */
export async function call(name, message, signal) {
	let reply;

	await stream(name, message, received => { reply = received; }, signal);
	return reply;
}

export const getObject = async (kind, ref, signal) => (await call('List', { kind, ref }, signal)).objects[0];
export const rowOf = id => cluster.picture.rows.find(row => row.heading.key === id);
export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));
export const mayWrite = () => cluster.writeEnabled && !cluster.picture?.read_only;

/** Returns the reason why changes are currently impossible, or '' if they are allowed. */
export function readOnlyReason() {
	if (!cluster.connected)
		return 'The page is not connected.';
	if (cluster.picture.read_only)
		return 'This context is read-only.';
	if (!cluster.writeEnabled)
		return 'This page is read-only. Run the command yourself, or start swarmctl dashboard with --write.';
	return cluster.picture.has_leader ? '' : 'No leader: changes are not possible until one is elected.';
}

export function select(selection) {
	cluster.selection = selection;
	emit('selection');
}

export function setOpenedGroups(groups) {
	cluster.openedGroups = groups;
	overviewController?.abort();
}

/** Sets the search text. If any groups are collapsed, reloads the overview to give each match its own row or column. */
export function setSearch(text) {
	const { rows = [], columns = [] } = cluster.picture ?? {};

	cluster.search = text;
	emit('search');
	if ([...rows, ...columns].some(item => item.heading.fold))
		overviewController.abort();
}

/** A reply has only the rows and columns that changed. The others are taken from the previous picture. */
function mergeByKey(keys, previous = [], changed) {
	const itemByKey = new Map([...previous, ...changed].map(item => [item.heading.key, item]));

	return keys.map(key => itemByKey.get(key));
}

function handleOverview(reply) {
	const wasConnected = cluster.connected;

	reply.rows = mergeByKey(reply.row_keys, cluster.picture?.rows, reply.rows);
	reply.columns = mergeByKey(reply.column_keys, cluster.picture?.columns, reply.columns);
	Object.assign(cluster, { picture: reply, connected: true, outage: null });
	emit('picture');
	if (!wasConnected)
		emit('connection');
}

/**
 * Streams the overview. Resolves when a new request is needed because the search or the opened groups changed. The old
 * picture stays on the page until the new one arrives.
 */
function followOverview() {
	const request = { find: cluster.search };
	let leaderSeenAt = Date.now();

	for (const { axis, heading } of cluster.openedGroups)
		request[axis] = heading.fold;
	overviewController = new AbortController();
	pictureDeadline = Date.now() + FIRST_PICTURE_TIMEOUT_MS;
	return new Promise((resolve, reject) => {
		overviewController.signal.onabort = resolve;
		stream('Overview', request, reply => {
			// Messages that were queued while the computer was asleep are stale.
			if (Date.now() > pictureDeadline)
				return wire.close();
			pictureDeadline = Date.now() + SILENCE_TIMEOUT_MS;
			handleOverview(reply);
			if (reply.has_leader)
				leaderSeenAt = Date.now();
			else if (Date.now() - leaderSeenAt > LEADERLESS_TIMEOUT_MS)
				reject({ code: 'NO_LEADER' });
		}, overviewController.signal).then(resolve, reject);
	});
}

/** Keeps reconnecting, trying each manager in turn, until the access key is refused. */
export async function connect(key) {
	setInterval(() => Date.now() > pictureDeadline && wire.close(), 1000);
	for (let attempt = 0, failures = 0; cluster.outage?.code !== 'WRONG_KEY'; attempt++) {
		let manager;

		wire = new Wire(key, attempt);
		pictureDeadline = Date.now() + FIRST_PICTURE_TIMEOUT_MS;
		try {
			({ manager, write: cluster.writeEnabled } = await wire.hello);
			for (;;)
				await followOverview();
		} catch ({ code, message }) {
			failures = cluster.connected ? 0 : failures + 1;
			cluster.connected = false;
			cluster.outage = code === 'NO_LEADER' ? null : { code, message, manager };
			emit('connection');
		}
		wire.close();
		await sleep(Math.min(250 * 2 ** failures, 3000));
	}
}
