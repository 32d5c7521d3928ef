// Runs a command line in a task, without a terminal.
import { call, mayWrite, readOnlyReason, stream } from './cluster.js';
import { button, commandBox, fill, h } from './dom.js';
import { coloured } from './logs.js';
import { byName, bytesOf, quoted } from './text.js';

const OUTPUT_LENGTH = 100e3;

/** A command made of plain words is run directly, so that it also works in an image without a shell. */
const argumentsOf = line => /^[\w./:@,+ -]+$/.test(line) ? line.trim().split(/ +/) : ['sh', '-c', line];

export async function commandPane(pane, { id }, signal) {
	const tasks = (await call('Explain', { ref: id }, signal)).running.sort(byName);

	if (tasks.length === 0)
		return fill(pane, h('p', 'No task of this service is running.'));
	const choice = h('select', { 'aria-label': 'Task', onchange: showCommand }, tasks.map(task => h('option', `${task.name} on ${task.node}`)));
	const input = h('input.line', { 'aria-label': 'Command', placeholder: 'A command', required: true, disabled: !mayWrite(), spellcheck: 'false' });
	const output = h('pre.lines', { role: 'log', tabindex: 0, 'aria-label': 'Output' }, !mayWrite() && readOnlyReason());
	const start = h('button.primary', { disabled: !mayWrite() }, 'Run');
	const stop = button('Stop', () => end('stopped'), { hidden: true });
	const terminal = h('div.corner');
	let running, text = '', frame;

	function showCommand() {
		fill(terminal, commandBox(`swarmctl exec -it ${quoted(tasks[choice.selectedIndex].name)} sh`));
	}

	function print(more) {
		text = (text + more).slice(-OUTPUT_LENGTH);
		frame ??= requestAnimationFrame(() => {
			frame = null;
			fill(output, coloured(text));
			output.scrollTop = output.scrollHeight;
		});
	}

	function end(remark) {
		running.abort();
		start.disabled = false;
		stop.hidden = true;
		print((text.endsWith('\n') ? '' : '\n') + (remark && `[${remark}]\n`));
	}

	function run(event) {
		const request = { start: { at: tasks[choice.selectedIndex].at, command: argumentsOf(input.value) } };
		const decoders = { out: new TextDecoder(), err: new TextDecoder() };

		event.preventDefault();
		print(`$ ${input.value}\n`);
		input.select();
		running = new AbortController();
		start.disabled = true;
		stop.hidden = false;
		stream('Exec', request, reply => {
			for (const [name, decoder] of Object.entries(decoders))
				print(decoder.decode(bytesOf(reply[name]), { stream: true }));
			if (reply.ended)
				end(reply.reason || (reply.code ? `exit status ${reply.code}` : ''));
		}, running.signal).catch(error => end(error.message));
	}

	signal.addEventListener('abort', () => running?.abort());
	fill(pane, h('div.console', output, h('form.controls', { onsubmit: run }, choice, input, start, stop, terminal)));
	showCommand();
}
