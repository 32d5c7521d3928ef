// The logs of a service, as one stream.
import { call, rowOf, stream } from './cluster.js';
import { commandBox, fill, h } from './dom.js';
import { byName, clock, quoted, shorten, textOf } from './text.js';

const LINES_MAX = 1000, LINE_LENGTH = 2000, NOTICES_MAX = 3;
const TASKS_MAX = 100; // the most tasks that Explain lists; larger services are read one task at a time

/** The style after an SGR sequence. Palette colours are ignored. */
function styleAfter(style, parameters) {
	for (const code of parameters.replace(/(?<=^|;)[34]8;(5;\d+|2(;\d+){3})/g, '99').split(';').map(Number)) {
		if (code === 0)
			style = {};
		else if (code === 1 || code === 22)
			style = { ...style, bold: code === 1 };
		else if (code >= 30 && code <= 39 || code >= 90 && code <= 97)
			style = { ...style, colour: code % 10 };
	}
	return style;
}

/** Renders terminal output with its colours. Other escape sequences are shown as symbols. */
export function coloured(text) {
	let style = {};

	return text.replace(/\r(?=\n|$)/g, '').split(/\x1b\[([\d;]*)m/).map((part, i) => {
		if (i % 2 === 0)
			return part && h('span', { 'data-colour': style.colour, classes: { bold: style.bold } }, part);
		style = styleAfter(style, part);
		return null;
	});
}

/** The last line that a task printed, as an element, or nothing. */
export async function lastLine(task, signal) {
	const reply = await call('ServiceLogs', { ref: task, tail: 1 }, signal).catch(() => null);

	return reply?.line && h('samp', coloured(shorten(textOf(reply.line), 200)));
}

export async function logsPane(pane, { id, name, task }, signal) {
	// Explain needs a leader but logs do not, so a failure is ignored.
	const { tasks, running } = await call('Explain', { ref: id }, signal).catch(() => ({ tasks: [], running: [] }));
	const failing = tasks.filter(t => t.failing), failingIds = new Set([task, ...failing.map(t => t.at.task_id)]);
	const option = t => h('option', { value: t.at.task_id }, `${t.name} on ${t.node}`, t.failing && ' (failed)');
	const source = h('select', { 'aria-label': 'Tasks', onchange: read },
		task && h('option', { value: task }, 'The task that failed'),
		Math.max(running.length, rowOf(id)?.wanted ?? 0) < TASKS_MAX && h('option', { value: name }, 'All tasks'),
		failing.map(option), running.toSorted(byName).map(option));
	const filter = h('input', { type: 'search', placeholder: 'Only lines with…', 'aria-label': 'Only lines with', oninput: applyFilter });
	const follow = h('input', { type: 'checkbox', checked: true, onchange: flush });
	const lines = h('div.lines', { role: 'log', tabindex: 0, 'aria-live': 'off', 'aria-label': 'Log lines' });
	const notices = h('span.soft'), command = h('div.corner'), times = new WeakMap();
	let reading, arrived = [], timer;

	const matches = line => line.textContent.toLowerCase().includes(filter.value.toLowerCase());

	function applyFilter() {
		for (const line of lines.children)
			line.hidden = !matches(line);
	}

	// Each task's lines arrive in order, but lines of different tasks may not.
	function insert(entry) {
		const line = h('div', { classes: { failed: failingIds.has(entry.task_id) } },
			h('span.soft', clock(entry.time_ms)), h('span', entry.task), h('span.soft', entry.node), h('span', coloured(entry.line)));
		let before = lines.lastChild;

		while (before && times.get(before) > entry.time_ms)
			before = before.previousSibling;
		times.set(line, entry.time_ms);
		line.hidden = !matches(line);
		before ? before.after(line) : lines.prepend(line);
	}

	function flush() {
		timer = null;
		if (!follow.checked)
			return;
		const atEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 40;

		arrived.splice(0).forEach(insert);
		[...lines.children].slice(0, -LINES_MAX).forEach(line => line.remove());
		if (atEnd)
			lines.scrollTop = lines.scrollHeight;
	}

	function notice(text) {
		notices.append(h('span', text, ' '));
		if (notices.children.length > NOTICES_MAX)
			notices.firstChild.remove();
	}

	function handleEntry(entry) {
		if (entry.notice)
			return notice(entry.notice);
		if (arrived.push({ ...entry, line: shorten(textOf(entry.line), LINE_LENGTH) }) > LINES_MAX)
			arrived.shift();
		timer ??= setTimeout(flush, 100);
	}

	function read() {
		const ref = source.value, tail = Math.ceil(LINES_MAX / 2 / (ref === name && running.length || 1));

		reading?.abort();
		reading = new AbortController();
		arrived = [];
		follow.checked = true;
		fill(lines);
		fill(notices);
		fill(command, commandBox(`swarmctl service logs -f ${quoted(ref || name)}`));
		if (ref)
			stream('ServiceLogs', { ref, tail, follow: true }, handleEntry, reading.signal).catch(error => notice(error.message));
	}

	signal.addEventListener('abort', () => reading.abort());
	fill(pane, h('div.console', h('div.controls', filter, source, h('label', follow, ' follow'), notices, command), lines));
	read();
}
