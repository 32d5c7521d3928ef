// The "versions" pane. It lists the generations (deployed versions) of a service's stack. Each row shows what changed
// in one generation and who deployed it. Earlier generations have a rollback button. For a service without a stack, the
// pane shows the last change.
import { rollBackService, rollBackStack } from './actions.js';
import { call, cluster, getObject, serviceRow, stream, subscribe } from './cluster.js';
import { button, dataChanged, errorElement, html, setChildren } from './dom.js';
import { renderChange } from './dialog.js';
import { formatCount, formatDuration, stripPrefix } from './text.js';

const CHANGES_MAX = 8;

async function describeGenerationChanges(generation, previous, signal) {
	const { name: stackName, services } = generation.spec, lines = [];

	if (!previous)
		return [html('div.change', formatCount(services.length, 'service'))];
	for (const name of new Set([...services, ...previous.spec.services].map(service => service.name))) {
		const [from, to] = [previous, generation].map(({ spec }) =>
			spec.services.find(service => service.name === name));
		const prefix = `${stripPrefix(stackName, name)}: `;

		if (!from || !to)
			lines.push(html('div.change', prefix, to ? 'added' : 'no longer in the file'));
		else if (JSON.stringify(from) !== JSON.stringify(to))
			lines.push(...(await call('DiffSpecs', { from, to }, signal)).changes
				.map(line => renderChange(line, prefix)));
	}
	for (const kind of ['secret', 'config'])
		if (String(generation[`${kind}_ids`]) !== String(previous[`${kind}_ids`]))
			lines.push(html('div.change', `${kind}s changed`));
	return lines;
}

async function generationRow(generation, previous, isCurrent, signal) {
	const lines = (await describeGenerationChanges(generation, previous, signal)).filter(Boolean);

	return html('tr',
		html('th', { scope: 'row' }, html('b', generation.generation)),
		html('td', `${formatDuration(cluster.overview.time_ms - generation.created_ms)} ago`,
			generation.actor && `, by ${generation.actor}`),
		html('td', lines.slice(0, CHANGES_MAX),
			lines.length > CHANGES_MAX && `and ${lines.length - CHANGES_MAX} more`,
			generation.failed && html('div.bad', 'Failed and was rolled back.')),
		html('td', isCurrent ? 'current'
			: button('Roll back…', () => rollBackStack(generation.spec.name, generation.generation))));
}

async function versionHistory(id, signal) {
	const { stack_id, spec, prev_spec } = await getObject('KIND_SERVICE', id, signal), generations = [];

	if (stack_id)
		await stream('List', { kind: 'KIND_STACK_GENERATION', stack_id },
			page => generations.push(...page.objects), signal);
	if (generations.length === 0 && !prev_spec)
		return html('p', 'This service has no earlier version.');
	if (generations.length === 0)
		return [
			html('h3', 'The last change'),
			(await call('DiffSpecs', { from: prev_spec, to: spec }, signal)).changes
				.map(line => renderChange(line)),
			html('div.actions', button('Roll back…', () => rollBackService(id, spec.name))),
		];
	generations.sort((a, b) => b.generation - a.generation);
	return html('table.generations',
		html('tr.muted', ['Generation', 'When', 'What changed', html('span.visually-hidden', 'Action')].map(title =>
			html('th', { scope: 'col' }, title))),
		await Promise.all(generations.map((generation, i) =>
			generationRow(generation, generations[i + 1], i === 0, signal))));
}

export async function versionsPane(pane, { id }, signal) {
	async function refresh() {
		if (dataChanged(pane, [serviceRow(id)?.generation, serviceRow(id)?.version]))
			setChildren(pane, await versionHistory(id, signal).catch(errorElement));
	}

	subscribe('overview', refresh, signal);
	refresh();
}
