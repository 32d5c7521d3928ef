// The dialog that undoes an entry of a project's history. swarmctl makes the plan and words it, as for `stack undo`.
import { call, emit } from './cluster.js';
import { proposeChange } from './dialog.js';
import { copyableCommand, html, setChildren } from './dom.js';
import { formatDayAndTime, shellQuote } from './text.js';

/** @type {(text: string) => string} */
const withLocalTimes = text => text.replace(/(\d{4}-\d\d-\d\d) ([\d:]{8}) UTC/g,
	(_, day, time) => formatDayAndTime(Date.parse(`${day}T${time}Z`)));

/**
 * A line with a gap of three spaces belongs to the table, which scrolls instead of wrapping.
 * @type {(text: string) => HTMLElement}
 */
const planElement = text => html('div.undo-plan', { role: 'group', 'aria-label': 'The plan', tabindex: 0 },
	withLocalTimes(text).trimEnd().split('\n').map(line => html('div', { classes: { tabular: /\S {3}/.test(line) } }, line)));

const undoCommand = (stack, number) => `swarmctl stack undo ${shellQuote(stack)} d${number}`;

/** @type {(stack: string, number: number) => void} */
export const undoEntry = (stack, number) => proposeChange({
	title: `Undo d${number} of ${stack}`,
	verb: 'Undo',
	command: () => undoCommand(stack, number),
	async plan(signal) {
		const { text, key } = await call('Undo', { stack, number }, signal);
		const status = html('div.muted', { role: 'status' }, html('p', 'This page has changed nothing yet.'));

		return {
			body: [status, planElement(text)],
			async apply() {
				setChildren(status, html('p', 'The undo is under way, and continues if you close this. To end it, run:'),
					copyableCommand(`swarmctl stack restore --cancel ${shellQuote(stack)}`));
				const { new_number: newNumber } = await call('Undo', { stack, number, key });

				emit('data-history');
				return { outcome: [
					html('p', { role: 'status' }, `${stack} has the data from before d${number} again.`),
					newNumber > 0 && [html('p', `To take this back, undo d${newNumber} under Versions, or run:`),
						copyableCommand(undoCommand(stack, newNumber))],
				] };
			},
		};
	},
});
