// The facts in a project's heading on the board: its addresses, its last deploy, and its data. The overview has none of
// them, so they are fetched for the projects that the board shows, one project at a time. Each service's row shows its
// own addresses. The services that have no project are kept under the name ''.
import { call, cluster, getObject, stream, subscribe } from './cluster.js';
import { dataChanged, html, setChildren } from './dom.js';
import { formatCount, formatDayAndTime, formatDuration, stripPrefix } from './text.js';

/**
 * @typedef {{ text: string, url?: string, service?: string, label?: string }} Address - `label` is for the service's row
 * @typedef {{ generation: number, created_ms: number, actor: string, commit: string, failed: boolean,
 *   departed: string[] }} Deploy
 * @typedef {{ name: string, kind: string, node: string, users: string[], backup_ms: number }} DataItem
 * @typedef {{ addresses: Address[], deploy?: Deploy, wasUpdating?: boolean, data: DataItem[] }} Facts
 * @typedef {{ element: HTMLElement, facts?: Facts, error?: string, versions?: string, fetchedMs: number }} Project
 */

const REFRESH_MS = 60e3; // a backup changes no service, so it is noticed only this way
const MIN_INTERVAL_MS = 3e3; // during a deploy, the services change every second
const ADDRESSES_MAX = 6, DATA_MAX = 6;
const TLS_PORTS = [443, 8443];
// A browser can do nothing with ssh, mail, DNS, and the usual databases and queues.
const NON_WEB_PORTS = [22, 25, 53, 143, 465, 587, 993, 1433, 1883, 3306, 5432, 5672, 6379, 9092, 11211, 27017];

/** @type {Map<string, Project>} */
const projects = new Map();
let isFetching = false;

/** @type {(name: string) => object[]} */
const rowsOf = name => cluster.overview.rows.filter(({ heading }) => heading.group === name && heading.name !== name);

// ---- fetching ----

/** @type {(kind: string, stackId: string) => Promise<object[]>} */
async function listOfStack(kind, stackId) {
	const objects = [];

	await stream('List', { kind, stack_id: stackId, port_ranges: true }, page => objects.push(...page.objects));
	return objects;
}

/**
 * Returns the ID of a node on which the port answers, if the board knows one.
 * @type {(service: object, port: object) => string | undefined}
 */
function nodeOfPort(service, port) {
	const { rows, columns } = cluster.overview;

	if (port.mode !== 'PUBLISH_HOST')
		return columns.flatMap(column => column.sample_nodes)[0];
	const cells = rows.find(row => row.heading.key === service.id)?.cells ?? [];
	const runsTask = ({ heading }) => cells.some(cell => cell.column === heading.key && cell.running + cell.updated > 0);

	return columns.find(column => !column.heading.folded_range && runsTask(column))?.heading.key;
}

/** @type {(port: object) => string} */
const portNumbers = ({ published, extra_ports: extra }) => extra > 0 ? `${published}-${published + extra}` : `${published}`;

/** @type {(service: object, port: object, addressOf: (id: string) => Promise<string>) => Promise<Address>} */
async function describePort(service, port, addressOf) {
	const isAtEveryAddress = ['', '0.0.0.0', '::'].includes(port.host_ip);
	const nodeId = nodeOfPort(service, port);
	const host = isAtEveryAddress ? nodeId && await addressOf(nodeId) : port.host_ip;
	const numbers = portNumbers(port);

	if (!host)
		return { text: `port ${numbers}` };
	const text = `${host.includes(':') ? `[${host}]` : host}:${numbers}`;

	if (host.startsWith('127.') || host === '::1')
		return { text: `${text} (on the nodes only)` };
	if (port.protocol !== 'TCP')
		return { text: `${text}/${port.protocol.toLowerCase()}` };
	if (port.extra_ports > 0 || NON_WEB_PORTS.includes(port.target))
		return { text };
	return { text, url: `${TLS_PORTS.includes(port.target) ? 'https' : 'http'}://${text}` };
}

/** @type {(request: object) => Promise<Address[]>} */
async function fetchRoutes(request) {
	const { addresses: routes } = await call('HttpList', request);

	return routes.filter(route => !route.redirect).map(({ url, service }) =>
		({ text: url, url: url.includes('*') ? undefined : url, service, label: url.replace(/^\w+:\/\//, '') }));
}

/** @type {(stackId: string) => Promise<Address[]>} */
async function fetchAddresses(stackId) {
	const addresses = await fetchRoutes({ stack_id: stackId });
	const addressByNode = new Map();

	async function addressOf(id) {
		if (!addressByNode.has(id))
			addressByNode.set(id, (await getObject('KIND_NODE', id)).description?.address);
		return addressByNode.get(id);
	}

	for (const service of await listOfStack('KIND_SERVICE', stackId))
		for (const port of service.removing ? [] : service.ports.filter(({ published }) => published > 0))
			addresses.push({ ...await describePort(service, port, addressOf), service: service.spec.name,
				label: `port ${portNumbers(port)}` });
	return addresses;
}

/** @type {(name: string, earlier?: Facts) => Promise<Facts>} */
async function fetchFacts(name, earlier) {
	if (name === '')
		return { addresses: await fetchRoutes({}), data: [] };
	const rows = rowsOf(name), { generation } = rows[0];
	const serviceId = rows.find(row => !row.heading.folded_range)?.heading.key;
	const { stack_id: stackId } = serviceId ? await getObject('KIND_SERVICE', serviceId) : {};

	if (!stackId)
		return { addresses: [], data: [] };
	const isSettled = earlier?.deploy?.generation === generation && !earlier.wasUpdating;
	// Each generation comes with its whole spec, so they are not fetched again once the last one can't change any more.
	const deploy = isSettled ? earlier.deploy
		: (await listOfStack('KIND_STACK_GENERATION', stackId)).sort((a, b) => b.generation - a.generation)[0];

	return {
		addresses: await fetchAddresses(stackId),
		deploy: deploy && { ...deploy, spec: undefined, departed: (await getObject('KIND_STACK', stackId)).departed ?? [] },
		wasUpdating: rows.some(row => row.updating),
		data: (await call('DataList', { stack: name })).items,
	};
}

async function fetchWhatIsDue() {
	for (const [name, project] of projects) {
		const rows = rowsOf(name), versions = JSON.stringify(rows.map(row => [row.version, row.generation, row.total]));
		const intervalMs = versions === project.versions && !project.error ? REFRESH_MS : MIN_INTERVAL_MS;

		if (rows.length === 0)
			projects.delete(name);
		if (rows.length === 0 || Date.now() < project.fetchedMs + intervalMs)
			continue;
		try {
			Object.assign(project, { facts: await fetchFacts(name, project.facts), error: undefined });
		} catch ({ message }) {
			project.error = message;
		}
		Object.assign(project, { versions, fetchedMs: Date.now() });
		draw(name, project);
	}
}

// ---- drawing ----

/** @type {(ms: number) => string} */
function ago(ms) {
	const ageMs = cluster.overview.time_ms - ms;

	return ageMs < 60e3 ? 'just now' : `${formatDuration(ageMs)} ago`;
}

/**
 * A node's address is its own word, so only a well-formed web address becomes a link.
 * @type {(address: Address) => HTMLElement}
 */
const addressElement = ({ text, url }) => /^https?:\/\/[\w.:[\]-]+(\/\S*)?$/.test(url ?? '')
	? html('a.address', { href: url, target: '_blank', rel: 'noopener noreferrer' }, text)
	: html('span.address', text);

/** @type {(deploy: Deploy) => HTMLElement} */
function deployElement({ generation, created_ms: createdMs, actor, commit, failed, departed }) {
	const shortCommit = commit.slice(0, 12) + (commit.endsWith('-dirty') ? ' with uncommitted changes' : '');

	return html('p.deploy', { title: formatDayAndTime(createdMs) },
		`Deployed ${ago(createdMs)}`, actor && ` by ${actor}`, commit && `, from commit ${shortCommit}`,
		` (generation ${generation}).`, failed && html('span.bad', ' That deploy failed.'),
		departed.length > 0 && html('span.bad', ` It no longer runs in ${formatCount(departed.length, 'service')}.`));
}

/**
 * Returns the name that the project's file has for the data.
 * @type {(project: string, item: DataItem) => string}
 */
function dataName(project, { name, kind, users }) {
	if (name.startsWith(`${project}:`))
		return name.slice(project.length + 1);
	if (kind.startsWith('anonymous'))
		return `an anonymous volume of ${stripPrefix(project, users[0].replace(/\.\d+(:.*)?$/, ''))}`;
	return stripPrefix(project, name);
}

/** @type {(project: string, items: DataItem[]) => HTMLElement} */
function dataElement(project, items) {
	// Data that no service uses, such as what a restore has set aside, is only counted.
	const used = items.filter(item => item.users.length > 0), unusedCount = items.length - used.length;
	// If the list must be cut, it keeps the data that is in most danger.
	const shown = used.toSorted((a, b) => a.backup_ms - b.backup_ms).slice(0, DATA_MAX);

	return html('p.data', 'Data: ',
		shown.map((item, i) => [i > 0 && '; ', `${dataName(project, item)} on ${item.node}, `,
			item.backup_ms ? `backed up ${ago(item.backup_ms)}` : html('span.unsaved', 'no backup')]),
		used.length > shown.length && `; and ${used.length - shown.length} more`, used.length === 0 && 'none in use', '.',
		unusedCount > 0 && ` "swarmctl stack data" lists ${unusedCount} more that no service uses.`);
}

/** @type {(name: string, project: Project) => void} */
function draw(name, { element, facts, error }) {
	const { addresses = [], deploy, data = [] } = facts ?? {};
	const children = [
		addresses.slice(0, ADDRESSES_MAX).map(addressElement),
		addresses.length > ADDRESSES_MAX && html('span', `and ${addresses.length - ADDRESSES_MAX} more`),
		deploy && deployElement(deploy),
		data.length > 0 && dataElement(name, data),
		error && cluster.connected && html('p', `This heading may be incomplete or out of date: ${error}`),
	].flat().filter(Boolean);

	if (dataChanged(element, children.map(child => child.textContent)))
		setChildren(element, children);
}

/** @type {(name: string) => Project} */
function followProject(name) {
	if (!projects.has(name)) {
		projects.set(name, { element: html('div.project-facts'), fetchedMs: 0 });
		queueMicrotask(refresh);
	}
	return projects.get(name);
}

/**
 * Returns the element with a project's facts, which keeps itself up to date.
 * @type {(name: string) => HTMLElement}
 */
export const projectFacts = name => followProject(name).element;

/**
 * Returns a service's routes and published ports, as far as they have been fetched.
 * @type {(heading: { name: string, group: string }) => string[]}
 */
export function addressesOfService({ name, group }) {
	const addresses = followProject(group).facts?.addresses ?? [];

	return [...new Set(addresses.filter(address => address.service === name).map(address => address.label))];
}

async function refresh() {
	if (isFetching || document.hidden)
		return;
	isFetching = true;
	await fetchWhatIsDue();
	isFetching = false;
}

subscribe('overview', () => {
	projects.forEach((project, name) => draw(name, project)); // the ages go on
	refresh();
});
