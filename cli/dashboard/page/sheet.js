// The dialog ("sheet") in which every change is confirmed. It shows the change's effect and the equivalent command.
import { mayWrite, on, readOnlyReason } from './cluster.js';
import { button, byId, commandBox, errorMessage, fill, h, setText } from './dom.js';

const sheet = byId('sheet');
let sheetController = new AbortController();

/**
 * Opens the sheet with the focus on its close button, and returns a signal that fires when the sheet closes. The footer
 * may have a confirmation button (`footer.confirm`) and content that precedes the buttons (`footer.before`).
 */
export function showSheet(title, body, footer = {}) {
	const close = button(footer.confirm ? 'Cancel' : 'Close', () => sheet.close());

	sheetController.abort();
	sheetController = new AbortController();
	fill(sheet, h('h2', { id: 'sheet-title' }, title), body, h('div.footer', footer.before, close, footer.confirm));
	if (!sheet.open)
		sheet.showModal();
	close.focus({ preventScroll: true });
	return sheetController.signal;
}

sheet.addEventListener('close', () => {
	if (sheet.open)
		return;
	sheetController.abort();
	fill(sheet);
});

/** Renders a line of a plan: "path: old -> new", "path: + added" or "path: - removed". */
export function changeLine(line, prefix) {
	if (/^labels: . com\.docker\.stack\.image=/.test(line))
		return null; // this label only repeats the image's name
	const shortened = line.replace(/^task\.(container\.)?/, '').replace(/(@sha256:\w{8})\w+/g, '$1…');
	const [, path, sign, value] = /^(\S+): (?:([+-]) )?(.*)$/s.exec(shortened) ?? [, '', '', shortened];
	const [from, ...to] = value.split(' -> ');

	if (sign)
		return h('div.change', prefix, `${path} ${sign} `, h(sign === '+' ? 'ins' : 'del', value));
	return h('div.change', prefix, `${path} `,
		to.length > 0 ? [h('del', from), ' → ', h('ins', to.join(' -> '))] : value);
}

export const planItem = (name, changes, effect) =>
	h('div.item', h('b', name), h('div', changes), h('span.muted', effect));

/**
 * Shows a change, and applies it when the operator confirms. `plan(signal)` resolves to { title, body, apply }; without
 * `apply` there is nothing to confirm. The plan is recomputed when `form` is edited, and when applying it fails.
 */
export function proposeChange({ title, verb, command, form, plan }) {
	const body = h('div'), errorSlot = h('div.wide'), readOnlyNote = h('p.wide.muted'), commandSlot = h('div.grow');
	const confirm = button(verb, applyPlan, { class: 'primary' });
	const signal = showSheet(title, [form, body],
		{ before: [errorSlot, readOnlyNote, commandSlot], confirm: mayWrite() && confirm });
	let apply, planController, replanTimer;

	function setApply(next) {
		apply = next;
		confirm.disabled = !apply || readOnlyReason() !== '';
		setText(readOnlyNote, readOnlyReason());
	}

	function discardPlan() {
		planController?.abort();
		clearTimeout(replanTimer);
		setApply(null);
	}

	async function makePlan() {
		discardPlan();
		planController = new AbortController();
		fill(commandSlot, commandBox(command()));
		const planSignal = planController.signal;
		const planned = await plan(planSignal).catch(error => ({ body: errorMessage(error) }));

		if (planSignal.aborted)
			return;
		fill(byId('sheet-title'), planned.title ?? title);
		fill(body, planned.body);
		fill(commandSlot, commandBox(command()));
		setApply(planned.apply);
	}

	async function applyPlan() {
		const applying = apply(signal);

		setApply(null);
		try {
			await applying;
			sheet.close();
		} catch (error) {
			fill(errorSlot, errorMessage(error.code === 'SW_ECONFLICT'
				? { message: 'The plan was out of date. Please review the new one.' }
				: error));
			makePlan();
		}
	}

	signal.addEventListener('abort', discardPlan);
	form?.addEventListener('input', () => {
		discardPlan();
		replanTimer = setTimeout(makePlan, 300);
	});
	on('picture', () => setApply(apply), signal);
	on('connection', () => setApply(apply), signal);
	fill(body, h('p.muted', 'Asking the managers what would change…'));
	makePlan();
}
