// Shows tasks in one of three ways: as small squares ("blocks"), as a bar, or in words. Throughout, `counts` is an
// OverviewCell (proto/overview.proto), which holds the number of tasks in each state.
import { html } from './dom.js';
import { formatNumber, sum } from './text.js';

const STATE_LABELS = {
	failing: 'failing',
	waiting: 'without a node',
	updated: 'new version',
	running: 'running',
	starting: 'starting',
	lost: 'lost', // the task's node went down
};

const statesIn = counts => Object.keys(STATE_LABELS).filter(state => counts[state] > 0);

export const countTasks = counts => sum(statesIn(counts), state => counts[state]);

export const describeTasks = counts =>
	statesIn(counts).map(state => `${formatNumber(counts[state])} ${STATE_LABELS[state]}`).join(', ') || 'no tasks';

/** Draws at most `max` blocks per state. `previous` holds the counts last drawn; any added blocks are animated. */
export const taskBlocks = (counts, max, previous = counts) => statesIn(counts).map(state =>
	Array.from({ length: Math.min(counts[state], max) }, (_, i) =>
		html(`i.block.${state}${i >= (previous[state] ?? 0) ? '.appearing' : ''}`)));

/**
 * Draws a bar whose whole length represents `fullScale` tasks. Failing, waiting and lost tasks are not part of the bar:
 * each of those states gets one block, drawn over the bar.
 */
export const taskBar = (counts, fullScale) => countTasks(counts) > 0 && html('span.bar', statesIn(counts).map(state =>
	['failing', 'waiting', 'lost'].includes(state)
		? html(`i.block.${state}`)
		: html(`i.segment.${state}`, { style: { '--fraction': counts[state] / fullScale } })));

export const legend = () => html('div.legend', { 'aria-hidden': 'true' },
	['running', 'starting', 'failing', 'updated', 'lost', 'waiting'].map(state =>
		html('span', html(`i.block.${state}`), STATE_LABELS[state])),
	html('span', html('i.manager-ring.leader'), 'leader'),
	html('span', html('i.manager-ring'), 'manager'),
	html('span', html('i.reservation'), 'reserved'));
