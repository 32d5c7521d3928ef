// Draws figures over time. Time is counted in the steps of a HistoryReply (proto/history.proto). The SVG is stretched
// to fit and the labels are HTML, so nothing has to be redrawn when the window's size changes.
import { html, setText } from './dom.js';
import { formatBytes, formatDay, formatNumber, formatTime } from './text.js';

/**
 * @typedef {{ since_ms: number, step_ms: number, n_steps: number }} Steps
 * @typedef {{ format: (value: number) => string, base: number }} Unit - `base` is the ratio of its prefixes
 * @typedef {[metric: string, label: string, style: string]} Line - the style is a class in history.css
 * @typedef {{ title: string, unit: Unit, lines: Line[] }} Plot
 * @typedef {Map<number, number>} Samples - from step to value, in ascending order of steps
 */

const TICKS_MAX = 8, TICK_MINUTES = [1, 2, 5, 10, 15, 30, 60, 120, 180, 240, 360, 720, 1440, 2880, 7200, 10080];

/** @type {(value: number) => number} */
const round = value => Number(value.toPrecision(3));

/** @type {Record<string, Unit>} */
export const UNITS = {
	bytes: { format: formatBytes, base: 1024 },
	rate: { format: value => `${formatBytes(value)}/s`, base: 1024 },
	cores: { format: value => `${round(value / 1000)} ${value === 1000 ? 'core' : 'cores'}`, base: 1000 },
	thousandths: { format: value => String(round(value / 1000)), base: 1000 },
	count: { format: formatNumber, base: 1000 },
	microseconds: { format: value => value < 1e6 ? `${round(value / 1e3)} ms` : `${round(value / 1e6)} s`, base: 1000 },
};

/** @type {(steps: Steps, step: number) => number} */
export const stepToMs = (steps, step) => steps.since_ms + step * steps.step_ms;

/**
 * Returns the CSS that places an element over a period, as far as the period is on the plot.
 * @type {(steps: Steps, fromMs: number, toMs?: number) => { left: string, width: string }}
 */
export function placeInTime(steps, fromMs, toMs = fromMs) {
	const [left, right] = [fromMs, toMs].map(ms =>
		Math.min(Math.max(100 * (ms - steps.since_ms) / (steps.step_ms * steps.n_steps), 0), 100));

	return { left: `${left}%`, width: `${right - left}%` };
}

/**
 * Labels round times of the browser's time zone.
 * @type {(steps: Steps) => HTMLElement}
 */
export function timeAxis(steps) {
	const endMs = stepToMs(steps, steps.n_steps), lengthMs = endMs - steps.since_ms, labels = [];
	const minutes = TICK_MINUTES.find(n => lengthMs / 60e3 / n <= TICKS_MAX) ?? TICK_MINUTES.at(-1);
	const marginMs = lengthMs / 40, tick = new Date(steps.since_ms);

	// Count by the wall clock, so that ticks stay round when daylight saving time begins or ends.
	for (tick.setHours(0, 0, 0, 0); tick < endMs - marginMs; tick.setMinutes(tick.getMinutes() + minutes)) {
		const time = formatTime(+tick).slice(0, 5);

		if (tick >= steps.since_ms)
			labels.push(html('span', { style: { left: placeInTime(steps, +tick).left } },
				time === '00:00' ? formatDay(+tick) : time));
	}
	return html('div.time-axis.muted', labels);
}

/**
 * Returns the lowest round number that is at least `highest`.
 * @type {(highest: number, unit: Unit) => number}
 */
function topOfScale(highest, { base }) {
	let prefix = 1;

	while (highest > prefix * base)
		prefix *= base;
	return prefix * ([1, 10, 100].flatMap(power => [1, 1.5, 2, 3, 4, 5, 6, 8].map(digit => digit * power))
		.find(candidate => candidate * prefix >= highest) ?? base);
}

/**
 * Splits ascending steps wherever one is missing.
 * @type {(steps: Iterable<number>) => number[][]}
 */
function unbrokenRuns(steps) {
	const runs = [];

	for (const step of steps)
		runs.at(-1)?.at(-1) === step - 1 ? runs.at(-1).push(step) : runs.push([step]);
	return runs;
}

/**
 * A sample covers its whole step, so the line is a staircase. A sample between two gaps also gets a dot, because a step
 * may be narrower than a pixel.
 * @type {(samples: Samples, style: string, top: number) => SVGElement}
 */
function drawLine(samples, style, top) {
	const y = step => (100 - 100 * samples.get(step) / top).toFixed(1);
	const stairs = run => run.map(step => `V${y(step)}h1`).join('');
	const path = (name, parts) => html(`path.${name}`, { d: parts.join('') });
	const runs = unbrokenRuns(style === 'bars' ? [...samples.keys()].filter(step => samples.get(step) > 0)
		: samples.keys());

	return html(`g.${style}`,
		path('area', runs.map(run => `M${run[0]} 100${stairs(run)}V100z`)),
		path('line', runs.map(run => `M${run[0]} ${y(run[0])}${stairs(run)}`)),
		path('dots', runs.filter(run => run.length === 1).map(([step]) => `M${step + .5} ${y(step)}h0`)));
}

/**
 * Draws a plot and its legend. `showValues` writes one step's values into the legend, and returns them as a sentence.
 * @type {(plot: Plot, samplesByMetric: Map<string, Samples>, steps: Steps) =>
 *         { element: HTMLElement, showValues: (step: number) => string }}
 */
export function drawPlot({ title, unit, lines }, samplesByMetric, steps) {
	const shown = lines.filter(([metric]) => samplesByMetric.has(metric)).map(([metric, label, style]) =>
		({ metric, label, style, samples: samplesByMetric.get(metric), value: html('span.value') }));
	const top = topOfScale(Math.max(...shown.flatMap(line => [...line.samples.values()])), unit);
	const gaps = unbrokenRuns([...Array(steps.n_steps).keys()]
		.filter(step => !shown.some(line => line.samples.has(step))));
	const element = html('div.plot', { 'data-title': title },
		html('div.plot-legend', html('b', title), shown.map(({ metric, label, style, value }) =>
			html(`div.${style}`, { 'data-metric': metric }, html('i'), html('span.muted', label), value))),
		html('div.scale.muted', html('span', unit.format(top)), html('span', '0')),
		html('div.canvas',
			gaps.map(run => html('span.gap.hatched',
				{ style: placeInTime(steps, stepToMs(steps, run[0]), stepToMs(steps, run.at(-1) + 1)) })),
			html('svg', { viewBox: `0 0 ${steps.n_steps} 100`, preserveAspectRatio: 'none' },
				shown.map(line => drawLine(line.samples, line.style, top)))));

	const showValues = step => `${title}: ` + shown.map(({ label, samples, value }) => {
		const text = samples.has(step) ? unit.format(samples.get(step)) : 'no data';

		setText(value, text);
		return `${label} ${text}`;
	}).join(', ');

	return { element, showValues };
}
