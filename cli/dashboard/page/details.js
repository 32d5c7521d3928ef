// The detail area, below the board (the grid of services and nodes). It shows one pane at a time. Each pane is drawn by
// a function that takes (element, selection, signal); aborting the signal cancels the pane's requests and listeners.
import { canMakeChanges, cluster, select, subscribe } from './cluster.js';
import { commandPane } from './command.js';
import { button, byId, errorElement, html, setChildren, setClasses } from './dom.js';
import { focusBoard } from './grid.js';
import { historyPane } from './history.js';
import { lastHourPane } from './hour.js';
import { logsPane } from './logs.js';
import { versionsPane } from './versions.js';
import { nodePane, explanationPane } from './why.js';

const PANES = {
	service: {
		why: explanationPane, history: historyPane, logs: logsPane, command: commandPane, versions: versionsPane,
	},
	removed: { history: historyPane, logs: logsPane }, // a service that is gone has only its past
	node: { why: nodePane, history: historyPane },
};

/** @type {(selection: ?object) => Record<string, Function>} */
function paneByTab(selection) {
	const panes = selection ? { ...PANES[selection.id ? selection.kind : 'removed'] } : {};

	if (!canMakeChanges())
		delete panes.command;
	return panes;
}

const detailArea = byId('details');
let paneAbortController = new AbortController();

export function showTab(tab) {
	if (paneByTab(cluster.selection)[tab])
		select({ ...cluster.selection, tab, task: undefined });
}

function tabList(currentTab) {
	const tabNames = Object.keys(paneByTab(cluster.selection));
	const onkeydown = ({ key }) => {
		const step = { ArrowLeft: -1, ArrowRight: 1 }[key];

		if (step)
			showTab(tabNames.at((tabNames.indexOf(currentTab) + step) % tabNames.length));
	};

	return html('div', { role: 'tablist', onkeydown }, tabNames.map(name => button(name, () => showTab(name), {
		role: 'tab',
		tabindex: name === currentTab ? 0 : -1,
		'aria-selected': String(name === currentTab),
	})));
}

function draw() {
	const { selection } = cluster;
	const tab = selection && (paneByTab(selection)[selection.tab] ? selection.tab : 'why');
	const title = selection?.name ?? 'The last hour', hadFocus = detailArea.contains(document.activeElement);
	const pane = html('div.pane', { role: tab ? 'tabpanel' : 'group', tabindex: 0, 'aria-label': tab || title });
	const drawPane = paneByTab(selection)[tab] ?? lastHourPane;
	const backButtonOrHint = selection
		? button('Back to the last hour', () => select(null), { class: 'quiet align-right' })
		: html('span.align-right.hint.muted', html('kbd', '↑'), ' ', html('kbd', '↓'), ' to move around the board, ',
			html('kbd', '?'), ' for all shortcuts');

	paneAbortController.abort();
	paneAbortController = new AbortController();
	setClasses(detailArea, { tall: selection });
	setChildren(detailArea, html('div.tabs', html('h2', title), tab && tabList(tab), backButtonOrHint), pane);
	if (hadFocus)
		selection ? (detailArea.querySelector('[aria-selected=true]') ?? pane).focus() : focusBoard();
	drawPane(pane, selection, paneAbortController.signal).catch(error => pane.prepend(errorElement(error)));
}

subscribe('selection', () => {
	draw();
	if (cluster.selection)
		detailArea.scrollIntoView({ block: 'nearest' });
});
// A pane keeps its contents while the connection is down, and reloads once the connection is back. The command pane is
// never reloaded, because a command's output can't be fetched again.
subscribe('connection', () => {
	if (cluster.selection?.tab !== 'command')
		cluster.connected ? draw() : paneAbortController.abort();
});
