// The "logs" pane: the output of a service's tasks, merged in chronological order.
import { call, serviceRow, stream } from './cluster.js';
import { copyableCommand, html, setChildren } from './dom.js';
import { base64ToText, compareByName, formatTime, shellQuote, shorten } from './text.js';

const LINES_MAX = 1000, LINE_CHARS_MAX = 2000, NOTICES_MAX = 3;
// The pane gets its list of tasks from the manager's Explain method, which returns at most this many. The menu offers
// "All tasks" only if the service is below this limit.
const TASKS_MAX = 100;

/**
 * Applies an ANSI style (SGR) sequence to `style`. Extended colors (256-color and RGB) are not supported. To skip them,
 * we replace each one with the unused code 99.
 */
function applyStyleCodes(style, parameters) {
	for (const code of parameters.replace(/(?<=^|;)[34]8;(5;\d+|2(;\d+){3})/g, '99').split(';').map(Number)) {
		if (code === 0)
			style = {};
		else if (code === 1 || code === 22)
			style = { ...style, bold: code === 1 };
		else if (code >= 30 && code <= 39 || code >= 90 && code <= 97)
			style = { ...style, color: code % 10 };
	}
	return style;
}

/** Renders terminal output with its colors. Other escape sequences are shown as visible text. */
export function renderAnsi(text) {
	let style = {};

	return text.replace(/\r(?=\n|$)/g, '').split(/\x1b\[([\d;]*)m/).map((part, i) => {
		if (i % 2 === 0)
			return part && html('span', { 'data-color': style.color, classes: { bold: style.bold } }, part);
		style = applyStyleCodes(style, part);
		return null;
	});
}

/** Resolves to an element with the last line that a task printed, or to a falsy value if there is none. */
export async function lastLogLine(taskId, signal) {
	const reply = await call('ServiceLogs', { ref: taskId, tail: 1 }, signal).catch(() => null);

	return reply?.line && html('samp', renderAnsi(shorten(base64ToText(reply.line), 200)));
}

export async function logsPane(pane, { id, name, task: failedTaskId }, signal) {
	// Continue if Explain fails: it needs a cluster leader, whereas the logs can be read without one.
	const { tasks, running } = await call('Explain', { ref: id }, signal).catch(() => ({ tasks: [], running: [] }));
	const failingTasks = tasks.filter(t => t.failing),
		failingTaskIds = new Set([failedTaskId, ...failingTasks.map(t => t.location.task_id)]);
	const taskOption = t => html('option', { value: t.location.task_id }, `${t.name} on ${t.node}`,
		t.failing && ' (failed)');
	const sourceSelect = html('select', { 'aria-label': 'Tasks', onchange: openStream },
		failedTaskId && html('option', { value: failedTaskId }, 'The task that failed'),
		Math.max(running.length, serviceRow(id)?.desired ?? 0) < TASKS_MAX &&
			html('option', { value: name }, 'All tasks'),
		failingTasks.map(taskOption), running.toSorted(compareByName).map(taskOption));
	const filterInput = html('input', { type: 'search', placeholder: 'Filter lines…', 'aria-label': 'Filter lines',
		oninput: applyFilter });
	const followCheckbox = html('input', { type: 'checkbox', checked: true, onchange: showPendingLines });
	const logElement = html('div.lines', { role: 'log', tabindex: 0, 'aria-live': 'off',
		'aria-label': 'Log lines' });
	const notices = html('span.muted'), cliHint = html('div.align-right'), lineTimestamps = new WeakMap();
	let streamController, pendingEntries = [], renderTimer;

	const matchesFilter = line => line.textContent.toLowerCase().includes(filterInput.value.toLowerCase());

	function applyFilter() {
		for (const line of logElement.children)
			line.hidden = !matchesFilter(line);
	}

	// Each task's lines arrive in order, but lines from different tasks may arrive out of order.
	function insertLine(entry) {
		const line = html('div', { classes: { failed: failingTaskIds.has(entry.task_id) } },
			html('span.muted', formatTime(entry.time_ms)), html('span', entry.task), html('span.muted', entry.node),
			html('span', renderAnsi(entry.line)));
		let previous = logElement.lastChild;

		while (previous && lineTimestamps.get(previous) > entry.time_ms)
			previous = previous.previousSibling;
		lineTimestamps.set(line, entry.time_ms);
		line.hidden = !matchesFilter(line);
		previous ? previous.after(line) : logElement.prepend(line);
	}

	function showPendingLines() {
		renderTimer = null;
		if (!followCheckbox.checked)
			return;
		const isScrolledToEnd = logElement.scrollHeight - logElement.scrollTop - logElement.clientHeight < 40;

		pendingEntries.splice(0).forEach(insertLine);
		[...logElement.children].slice(0, -LINES_MAX).forEach(line => line.remove());
		if (isScrolledToEnd)
			logElement.scrollTop = logElement.scrollHeight;
	}

	function showNotice(text) {
		notices.append(html('span', text, ' '));
		if (notices.children.length > NOTICES_MAX)
			notices.firstChild.remove();
	}

	function handleEntry(entry) {
		if (entry.notice)
			return showNotice(entry.notice);
		pendingEntries.push({ ...entry, line: shorten(base64ToText(entry.line), LINE_CHARS_MAX) });
		if (pendingEntries.length > LINES_MAX)
			pendingEntries.shift();
		renderTimer ??= setTimeout(showPendingLines, 100);
	}

	function openStream() {
		const ref = sourceSelect.value, tail = Math.ceil(LINES_MAX / 2 / (ref === name && running.length || 1));

		streamController?.abort();
		streamController = new AbortController();
		pendingEntries = [];
		followCheckbox.checked = true;
		setChildren(logElement);
		setChildren(notices);
		setChildren(cliHint, copyableCommand(`swarmctl service logs -f ${shellQuote(ref || name)}`));
		if (ref)
			stream('ServiceLogs', { ref, tail, follow: true }, handleEntry, streamController.signal)
				.catch(error => showNotice(error.message));
	}

	signal.addEventListener('abort', () => streamController.abort());
	setChildren(pane, html('div.console',
		html('div.controls', filterInput, sourceSelect, html('label', followCheckbox, ' follow'), notices, cliHint),
		logElement));
	openStream();
}
