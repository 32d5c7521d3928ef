// The "command" pane: runs a command line in a task, without a terminal.
import { call, stream } from './cluster.js';
import { button, copyableCommand, html, setChildren } from './dom.js';
import { renderAnsi } from './logs.js';
import { base64ToBytes, compareByName, shellQuote } from './text.js';

const OUTPUT_CHARS_MAX = 100e3;

/** A command that uses no shell syntax is run directly, so that it works even if the image has no shell. */
const toArgv = line => /^[\w./:@,+ -]+$/.test(line) ? line.trim().split(/ +/) : ['sh', '-c', line];

export async function commandPane(pane, { id }, signal) {
	// Use the manager's Explain method to list the service's running tasks.
	const tasks = (await call('Explain', { ref: id }, signal)).running.sort(compareByName);

	if (tasks.length === 0)
		return setChildren(pane, html('p', 'This service has no running tasks.'));
	const taskSelect = html('select', { 'aria-label': 'Task', onchange: showCliHint },
		tasks.map(task => html('option', `${task.name} on ${task.node}`)));
	const input = html('input.command-line', { 'aria-label': 'Command', placeholder: 'Command', required: true,
		spellcheck: 'false' });
	const output = html('pre.lines', { role: 'log', tabindex: 0, 'aria-label': 'Output' });
	const runButton = html('button.primary', 'Run');
	const stopButton = button('Stop', () => finish('stopped'), { hidden: true });
	const cliHint = html('div.align-right');
	let execController, outputText = '', pendingFrame;

	function showCliHint() {
		setChildren(cliHint,
			copyableCommand(`swarmctl exec -it ${shellQuote(tasks[taskSelect.selectedIndex].name)} sh`));
	}

	function appendOutput(chunk) {
		outputText = (outputText + chunk).slice(-OUTPUT_CHARS_MAX);
		pendingFrame ??= requestAnimationFrame(() => {
			pendingFrame = null;
			setChildren(output, renderAnsi(outputText));
			output.scrollTop = output.scrollHeight;
		});
	}

	function finish(note) {
		execController.abort();
		runButton.disabled = false;
		stopButton.hidden = true;
		appendOutput((outputText.endsWith('\n') ? '' : '\n') + (note && `[${note}]\n`));
	}

	function run(event) {
		const { location } = tasks[taskSelect.selectedIndex];
		const request = { start: { location, command: toArgv(input.value) } };
		const decoders = { out: new TextDecoder(), err: new TextDecoder() };

		event.preventDefault();
		appendOutput(`$ ${input.value}\n`);
		input.select();
		execController = new AbortController();
		runButton.disabled = true;
		stopButton.hidden = false;
		stream('Exec', request, reply => {
			for (const [name, decoder] of Object.entries(decoders))
				appendOutput(decoder.decode(base64ToBytes(reply[name]), { stream: true }));
			if (reply.ended)
				finish(reply.reason || (reply.exit_code ? `exit status ${reply.exit_code}` : ''));
		}, execController.signal).catch(error => finish(error.message));
	}

	signal.addEventListener('abort', () => execController?.abort());
	setChildren(pane, html('div.console', output,
		html('form.controls', { onsubmit: run }, taskSelect, input, runButton, stopButton, cliHint)));
	showCliHint();
}
