// Deploys stack files that the user drops, pastes or selects. A dialog asks for any variables and other files that the
// stack needs.
import { planStack } from './actions.js';
import { call, canMakeChanges, cluster } from './cluster.js';
import { byId, html } from './dom.js';
import { proposeChange, showDialog } from './dialog.js';
import { formatBytes, formatCount, shellQuote, sum } from './text.js';

const UPLOAD_BYTES_MAX = 4 << 20;

const titleVerb = () => canMakeChanges() ? 'Deploy' : 'Preview';

const readAsBase64 = file => new Promise((resolve, reject) => {
	const reader = new FileReader();

	reader.onload = () => resolve(reader.result.split(',')[1] ?? '');
	reader.onerror = () => reject(new Error(`${file.name} cannot be read. Drop files, not directories.`));
	reader.readAsDataURL(file);
});

async function encodeFiles(files) {
	const bytes = sum([...files.values()], file => file.size);

	if (bytes > UPLOAD_BYTES_MAX)
		throw new Error(`The files total ${formatBytes(bytes)}, ` +
			`but the page accepts at most ${formatBytes(UPLOAD_BYTES_MAX)}. Use a terminal instead.`);
	return Object.fromEntries(await Promise.all([...files].map(async ([path, file]) =>
		[path, await readAsBase64(file)])));
}

/**
 * Returns the names that look like those of stack files. Shorter names come first, so that compose.yml precedes
 * compose.override.yml.
 */
function pickStackFiles(names) {
	const yamlNames = names.filter(name => /\.ya?ml$/i.test(name));
	const likelyNames = yamlNames.filter(name => /stack|compose/i.test(name));

	return (likelyNames.length > 0 ? likelyNames : yamlNames).sort((a, b) => a.length - b.length);
}

function planTitle(plan, stack) {
	const serviceCount = plan.filter(item => item.kind === 'service').length;

	if (plan.length === 0)
		return `This file makes no changes to ${stack}`;
	return serviceCount > 0 ? `This file changes ${formatCount(serviceCount, 'service')} in ${stack}`
		: `This file changes ${stack}`;
}

function proposeDeploy(uploads) {
	const files = new Map(uploads.map(file => [file.name, file])), stackFiles = pickStackFiles([...files.keys()]);
	// In the cluster overview, each row is a service, and `heading.group` is the name of its stack.
	const stacks = [...new Set(cluster.overview?.rows.map(row => row.heading.group))].filter(Boolean);
	const nameInput = html('input', { list: 'stacks', spellcheck: 'false' });
	const pruneCheckbox = html('input', { type: 'checkbox' });
	const form = html('div.form', html('label', 'Stack name', nameInput),
		html('label', 'Remove services that are not in the file', pruneCheckbox),
		html('datalist', { id: 'stacks' }, stacks.map(value => html('option', { value }))));
	const fieldLabels = new Set(), variables = {};
	let followsCompose = true;

	function addField(label, attributes) {
		if (!fieldLabels.has(label))
			form.append(html('label', html('code', label), html('input', attributes)));
		fieldLabels.add(label);
	}

	async function makePlan(signal) {
		const loaded = await call('LoadStack',
			{ name: nameInput.value, stack_files: stackFiles, files: await encodeFiles(files), variables,
				prune: pruneCheckbox.checked }, signal);
		const diagnostics = loaded.diagnostics && html('pre.diagnostics', loaded.diagnostics);

		for (const variable of Object.keys(loaded.variables))
			addField(`$${variable}`,
				{ oninput: ({ target }) => { variables[variable] = target.value || undefined; } });
		// Ask for each file that the stack refers to but that the user has not provided.
		for (const path of Object.keys(loaded.missing))
			addField(path, { type: 'file', oninput: ({ target }) =>
				target.files[0] ? files.set(path, target.files[0]) : files.delete(path) });
		if (!loaded.spec)
			return { body: diagnostics };
		nameInput.placeholder = nameInput.value ? '' : loaded.spec.name;
		followsCompose = loaded.spec.services.some(service =>
			service.labels.some(({ key, value }) => key === 'swarm.rules' && value === 'compose'));
		const preview = await planStack('StackApply', loaded.request, signal);

		return { title: planTitle(preview.plan, loaded.spec.name), body: [preview.body, diagnostics],
			apply: preview.apply };
	}

	const formatCommand = () => [
		...Object.entries(variables).filter(([, value]) => value).map(([variable, value]) =>
			`${shellQuote(variable)}=${shellQuote(value)}`),
		`swarmctl stack deploy${followsCompose ? ' --rules compose' : ''}${pruneCheckbox.checked ? ' --prune' : ''}`,
		...stackFiles.map(file => `-c ${shellQuote(file)}`),
		shellQuote(nameInput.value || nameInput.placeholder || 'NAME'),
	].join(' ');

	proposeChange({ title: `${titleVerb()} ${stackFiles.join(', ')}`, verb: 'Deploy', command: formatCommand, form,
		plan: makePlan });
	nameInput.focus();
}

export function chooseFilesToDeploy() {
	const input = html('input', { type: 'file', multiple: true, onchange: () => proposeDeploy([...input.files]) });

	showDialog(`${titleVerb()} a stack file`, [
		html('p.muted', 'Choose the stack file and any files it refers to, ' +
			'or drop or paste them anywhere on the page. You will see what it would change.'),
		html('div.form', html('label', 'Files', input)),
	]);
	input.focus();
}

for (const type of ['dragover', 'dragleave', 'drop'])
	addEventListener(type, event => {
		const isFileDrag = event.dataTransfer.types.includes('Files') && event.target.type !== 'file';

		byId('drop-overlay').hidden = !isFileDrag || type !== 'dragover';
		if (isFileDrag)
			event.preventDefault();
		if (isFileDrag && type === 'drop')
			proposeDeploy([...event.dataTransfer.files]);
	});

addEventListener('paste', event => {
	const text = event.clipboardData.getData('text'), files = [...event.clipboardData.files];

	if (event.target.matches?.('input:not([type=file])') || files.length === 0 && !/^services:/m.test(text))
		return;
	event.preventDefault();
	proposeDeploy(files.length > 0 ? files : [new File([text], 'stack.yml')]);
});
