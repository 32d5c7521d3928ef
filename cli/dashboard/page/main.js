// Starts the page, and handles its keyboard shortcuts and the controls at its top.
import { matchesSearch, open } from './board.js';
import { call, cluster, connect, getObject, mayWrite, select, setFind, setOpened } from './cluster.js';
import { chooseFiles } from './deploy.js';
import { showTab } from './desk.js';
import { byId, commandBox, h } from './dom.js';
import { focusBoard } from './grid.js';
import { openNextNeed } from './lamps.js';
import { showSheet } from './sheet.js';

const find = byId('find'), root = document.documentElement;

/** Moves the key from the address bar to storage that is private to this tab and survives a reload. */
function loadKey() {
	const key = new URLSearchParams(location.hash.slice(1)).get('k');

	if (key)
		sessionStorage.setItem('key', key.slice(0, 64));
	history.replaceState(null, '', '/');
	return sessionStorage.getItem('key') ?? '';
}

// ---- find ----

/** Opens the service of a task, given the task's ID or SERVICE.SLOT. */
async function openTask(ref) {
	const name = ref.includes('.') ? ref : (await call('Explain', { ref })).tasks[0].name;
	const service = await getObject('KIND_SERVICE', name.slice(0, name.lastIndexOf('.')));

	select({ kind: 'service', id: service.id, name: service.spec.name });
}

async function openBestMatch() {
	const { rows, columns } = cluster.picture, found = [...rows, ...columns].filter(matchesSearch);
	const best = found.find(line => line.heading.name === cluster.find) ?? found[0];

	if (best)
		open(rows.includes(best) ? 'services' : 'nodes', best.heading);
	else
		await openTask(cluster.find);
	find.blur();
}

find.oninput = () => {
	find.setCustomValidity('');
	setFind(find.value.trim());
};
find.onkeydown = ({ key }) => {
	if (key === 'Enter' && cluster.find)
		openBestMatch().catch(() => {
			find.setCustomValidity('No service, node or task has this name.');
			find.reportValidity();
		});
};

// ---- keyboard shortcuts (none of them changes the cluster) ----

function goBack() {
	if (cluster.find || document.activeElement === find) {
		setFind(find.value = '');
		focusBoard();
	} else if (cluster.selection) {
		select(null);
	} else if (cluster.opened.length > 0) {
		setOpened(cluster.opened.slice(0, -1));
	}
}

/** Opens a tab of the focused service, or else of the selected one. */
function openServiceTab(tab) {
	document.activeElement.closest('.service[aria-selected=false]')?.click();
	showTab(tab);
}

const KEYS = {
	'/': ['find', () => find.select()],
	w: ['explain the state of a service', () => openServiceTab('why')],
	l: ['its logs', () => openServiceTab('logs')],
	c: ['run a command in it', () => openServiceTab('command')],
	v: ['its versions', () => openServiceTab('versions')],
	n: ['the next thing that needs you', openNextNeed],
	d: ['deploy a stack file', chooseFiles],
	Escape: ['back', goBack],
	'?': ['this list', showKeys],
};

function showKeys() {
	const keys = [['↑ ↓ ← →', ['move over the board']], ['Enter', ['open a service, a node or a group']], ...Object.entries(KEYS)];

	showSheet('Keys', h('dl.facts', keys.map(([key, [meaning]]) => [h('dt', h('kbd', key)), h('dd', meaning)])));
}

addEventListener('keydown', event => {
	const { key, target } = event, typing = target.matches('input, select') && !(target === find && key === 'Escape');
	const action = target === document.body && key.startsWith('Arrow') ? focusBoard : KEYS[key]?.[1];

	if (!action || typing || byId('sheet').open || event.ctrlKey || event.metaKey || event.altKey)
		return;
	event.preventDefault();
	action();
});

// ---- buttons ----

byId('deploy').onclick = chooseFiles;
byId('rights').onclick = () => mayWrite()
	? showSheet('This page can make changes', h('p', 'Each change shows its effect first, and waits for you to confirm.'))
	: showSheet('This page is read-only', [
		h('p', 'Each button shows the equivalent command. To make changes here, run this with a context that is not read-only:'),
		commandBox('swarmctl dashboard --write'),
	]);
byId('theme').onclick = () => {
	const dark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;

	localStorage.setItem('theme', root.dataset.theme = dark ? 'light' : 'dark');
};

root.dataset.theme = localStorage.getItem('theme') ?? '';
addEventListener('hashchange', () => location.reload());
connect(loadKey());
