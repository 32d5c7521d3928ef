// The dialog that undoes an entry of a project's history. swarmctl makes the plan and words it, as for `stack undo`.
import { call, emit } from './cluster.js';
import { proposeChange } from './dialog.js';
import { html, setChildren } from './dom.js';
import { shellQuote } from './text.js';

/** @type {(text: string) => HTMLElement} */
const planElement = text => html('div.undo-plan', { role: 'group', 'aria-label': 'The plan', tabindex: 0 },
	text.trimEnd().split('\n').map(line => html('div', line)));

/** @type {(stack: string, number: number) => void} */
export const undoEntry = (stack, number) => proposeChange({
	title: `Undo d${number} of ${stack}`,
	verb: 'Undo',
	command: () => `swarmctl stack undo ${shellQuote(stack)} d${number}`,
	async plan(signal) {
		const { text, key } = await call('Undo', { stack, number }, signal);
		const status = html('p.muted', { role: 'status' }, 'Nothing has been changed yet.');

		return {
			body: [status, planElement(text)],
			async apply(dialogSignal) {
				setChildren(status, 'The undo is under way. It goes on if you close this.');
				await call('Undo', { stack, number, key }, dialogSignal);
				emit('data-history');
			},
		};
	},
});
