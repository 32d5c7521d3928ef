// A stack of plots with one time axis, a lane of marks, and a cursor that a mouse, a finger or the keyboard moves. The
// cursor shows one step's values, and selects spans of time.
import { html, setChildren } from './dom.js';
import { drawPlot, placeInTime, stepToMs, timeAxis } from './plot.js';
import { formatCount, formatSpan, formatTime, shorten } from './text.js';

/**
 * @typedef {{ since_ms: number, until_ms: number }} Span
 * @typedef {{ kind: string, time_ms: number, end_ms: number, text: string }} Mark
 * @typedef {import('./plot.js').Steps} Steps
 */

const DRAG_MIN_PX = 4, NEARBY_MARKS_MAX = 4, MARK_SLOTS = 50;
const MARK_CLASSES = new Map([['deploy', 'updated'], ['exit', 'failing'], ['alert', 'alerting']]);

/** @type {(mark: Mark) => HTMLElement} */
export const markSymbol = ({ kind }) => html(`i.block.${MARK_CLASSES.get(kind) ?? 'running'}`);

/** @type {(mark: Mark) => number} */
export const markEndMs = mark => mark.kind === 'alert' ? mark.end_ms || Infinity : mark.time_ms;

/**
 * A crash loop leaves thousands of marks, which would hide the plots. So the axis is divided into slots, and each
 * shows only its last mark of a kind. An alert is drawn as a bar.
 * @type {(marks: Mark[], steps: Steps) => HTMLElement[]}
 */
function drawMarks(marks, steps) {
	const slotMs = steps.step_ms * steps.n_steps / MARK_SLOTS;
	const key = mark => `${mark.kind} ${Math.floor(mark.time_ms / slotMs)}`;

	return [...Map.groupBy(marks, key).values()].map(group => {
		const mark = group.at(-1);

		if (mark.kind === 'alert')
			return html('span.alert-period.alerting',
				{ style: placeInTime(steps, group[0].time_ms, Math.max(...group.map(markEndMs))) });
		return html('span.mark', { style: placeInTime(steps, mark.time_ms), 'data-kind': mark.kind }, markSymbol(mark));
	});
}

export class Chart {
	#cursorLine = html('span.cursor', { hidden: true });
	#selectionBox = html('span.selected-span', { hidden: true });
	#nearbyMarks = html('div.nearby-marks', { hidden: true });
	#overlay = html('div.overlay');
	#time = html('div.cursor-time');
	#steps;
	#marks;
	#plots;
	#onSelect;
	#onZoom;
	#latestStep;
	#cursor = null; // a step, or null while the chart shows its latest values
	#anchor = null; // the step at which the selection under way began
	#pressX = null;

	element = html('div.chart', {
		role: 'slider', tabindex: 0, 'aria-valuemin': 0,
		'aria-label': 'Plots. Arrow keys move through time, and select a span with Shift. Enter zooms in.',
		onpointerdown: event => this.#press(event),
		onpointermove: event => this.#move(event),
		onpointerup: event => this.#release(event),
		onpointercancel: () => this.#release(null),
		// A finger leaves as soon as it is lifted, which is when its owner can begin to read.
		onpointerleave: event => event.pointerType !== 'touch' && this.#setCursor(null),
		onblur: () => this.#setCursor(null),
		onkeydown: event => this.#handleKey(event),
	});

	/** @type {?Span} */
	#span = null;

	/**
	 * @param {(span: ?Span) => void} onSelect
	 * @param {() => void} onZoom
	 */
	constructor(onSelect, onZoom) {
		this.#onSelect = onSelect;
		this.#onZoom = onZoom;
	}

	/** @returns {boolean} whether a redraw would move the plots under somebody's cursor */
	get isInUse() {
		return this.#cursor !== null;
	}

	/**
	 * @param {Steps} steps
	 * @param {import('./plot.js').Plot[]} plots
	 * @param {Map<string, import('./plot.js').Samples>} samplesByMetric
	 * @param {Mark[]} marks
	 */
	draw(steps, plots, samplesByMetric, marks) {
		this.#steps = steps;
		this.#marks = marks;
		this.#plots = plots.map(plot => drawPlot(plot, samplesByMetric, steps));
		this.#latestStep = Math.max(0, ...[...samplesByMetric.values()].flatMap(samples => [...samples.keys()]));
		this.#anchor = this.#pressX = null;
		this.element.ariaValueMax = steps.n_steps - 1;
		setChildren(this.#overlay, this.#selectionBox, drawMarks(marks, steps), this.#cursorLine, this.#nearbyMarks);
		setChildren(this.element, this.#time, this.#plots.map(plot => plot.element), timeAxis(steps), this.#overlay);
		this.#setCursor(null);
		this.showSpan(this.#span);
	}

	/** @param {?Span} span */
	showSpan(span) {
		this.#span = span;
		this.#drawSpan(span);
	}

	/** @param {?Span} span */
	#drawSpan(span) {
		this.#selectionBox.hidden = !span;
		if (span && this.#steps)
			Object.assign(this.#selectionBox.style, placeInTime(this.#steps, span.since_ms, span.until_ms));
	}

	/** @type {(a: number, b: number) => Span} */
	#spanOfSteps(a, b) {
		return {
			since_ms: stepToMs(this.#steps, Math.min(a, b)),
			until_ms: stepToMs(this.#steps, Math.max(a, b) + 1),
		};
	}

	/** @param {?number} step - may be beyond either end */
	#setCursor(step) {
		const steps = this.#steps;

		this.#cursor = step === null ? null : Math.min(Math.max(step, 0), steps.n_steps - 1);
		const shown = this.#cursor ?? this.#latestStep, span = this.#spanOfSteps(shown, shown);
		// A mark's symbol is wider than a step.
		const slackMs = steps.step_ms * steps.n_steps / 120;
		const marks = this.#marks.filter(mark => step !== null &&
			mark.time_ms < span.until_ms + slackMs && markEndMs(mark) >= span.since_ms - slackMs);
		const texts = marks.slice(-NEARBY_MARKS_MAX).map(mark => `${formatTime(mark.time_ms)} ${shorten(mark.text, 200)}`);

		if (marks.length > texts.length)
			texts.push(`and ${formatCount(marks.length - texts.length, 'other')}`);
		setChildren(this.#time, formatSpan(span));
		setChildren(this.#nearbyMarks, texts.map(text => html('div', text)));
		this.#nearbyMarks.hidden = marks.length === 0;
		this.#nearbyMarks.classList.toggle('on-left', shown > steps.n_steps / 2);
		this.#cursorLine.hidden = step === null;
		this.#overlay.style.setProperty('--cursor', placeInTime(steps, stepToMs(steps, shown + .5)).left);
		this.element.ariaValueNow = shown;
		this.element.ariaValueText = [this.#time.textContent, ...this.#plots.map(plot => plot.showValues(shown)),
			...[...this.#nearbyMarks.children].map(line => line.textContent)].join('. ');
	}

	/** @type {(clientX: number) => number} */
	#stepAt(clientX) {
		const { left, width } = this.#overlay.getBoundingClientRect();

		return Math.floor((clientX - left) / width * this.#steps.n_steps);
	}

	/** @param {PointerEvent} event */
	#press(event) {
		if (event.button !== 0 || !event.isPrimary)
			return;
		this.element.setPointerCapture(event.pointerId);
		this.#setCursor(this.#stepAt(event.clientX));
		this.#anchor = this.#cursor;
		this.#pressX = event.clientX;
	}

	/** @type {(event: ?PointerEvent) => boolean} */
	#isDrag(event) {
		return event !== null && this.#pressX !== null && Math.abs(event.clientX - this.#pressX) >= DRAG_MIN_PX;
	}

	/** @param {PointerEvent} event */
	#move(event) {
		const step = this.#stepAt(event.clientX);

		this.#setCursor(step < 0 && this.#pressX === null ? null : step);
		if (this.#isDrag(event))
			this.#drawSpan(this.#spanOfSteps(this.#anchor, this.#cursor));
	}

	/** @param {?PointerEvent} event - null if the browser took the gesture over, to scroll */
	#release(event) {
		if (this.#isDrag(event))
			this.#onSelect(this.#spanOfSteps(this.#anchor, this.#cursor));
		this.#anchor = this.#pressX = null;
		this.#drawSpan(this.#span);
	}

	/** @param {KeyboardEvent} event */
	#handleKey(event) {
		const { key, shiftKey } = event, count = this.#steps.n_steps, from = this.#cursor ?? this.#latestStep;
		const page = Math.ceil(count / 12);
		const distance = { ArrowLeft: -1, ArrowRight: 1, PageUp: -page, PageDown: page, Home: -count, End: count }[key];

		if (event.ctrlKey || event.metaKey || event.altKey)
			return;
		if (distance) {
			this.#anchor = shiftKey ? this.#anchor ?? from : null;
			this.#setCursor(from + distance);
			if (shiftKey)
				this.#onSelect(this.#spanOfSteps(this.#anchor, this.#cursor));
		} else if (key === 'Enter' && this.#span) {
			this.#onZoom();
		} else if (key === 'Escape' && this.#span) {
			this.#anchor = null;
			this.#onSelect(null);
		} else {
			return;
		}
		event.preventDefault();
		event.stopPropagation();
	}
}
