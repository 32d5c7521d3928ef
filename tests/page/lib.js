// Helpers shared by the scripts that tests/page/run starts.
const assert = require('node:assert/strict');
const { execFileSync, spawn, spawnSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const axe = require('axe-core');
const { chromium } = require('playwright-core');

const TIMEOUT_MS = 60e3;
const VIEWPORTS = { narrow: { width: 390, height: 844 }, wide: { width: 1440, height: 900 } };

const repoRoot = path.join(__dirname, '../..'), screenshotDir = `${repoRoot}/build/page/shots`;
// This temporary directory also serves as HOME for the programs under test.
const workDir = fs.mkdtempSync('/tmp/swarm-page.'), env = { ...process.env, HOME: workDir, XDG_CONFIG_HOME: workDir };
const programPath = name => `${process.env.SWARM_BIN}/${name}`;
const children = [];
const pageErrors = []; // errors seen in the page during the current step
let browser, stepsPassed = 0;

process.on('exit', () => {
	children.forEach(child => child.kill('SIGKILL'));
	fs.rmSync(workDir, { recursive: true });
});

/**
 * Starts a program. Resolves to the child process once the program has printed a line. That line is stored in
 * `child.link`, because for `swarmctl dashboard` it is the link to the page.
 */
const startProgram = (name, ...args) => new Promise((resolve, reject) => {
	const child = spawn(programPath(name), args, { env });

	children.push(child);
	child.log = '';
	child.stderr.on('data', text => { child.log += text; });
	child.stdout.once('data', line => resolve(Object.assign(child, { link: String(line).trim() })));
	child.once('close', () => reject(new Error(`${name} exited: ${child.log}`)));
});

/** Returns functions that run swarmctl with these global options. */
function swarmctl(...globalOptions) {
	const run = (args, input) => execFileSync(programPath('swarmctl'), [...globalOptions, ...args],
		{ env, input, encoding: 'utf8', stdio: 'pipe' });

	return {
		ctl: (...args) => run(args),
		deploy: (name, stack) => run(['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', '-', name], JSON.stringify(stack)),
		runStatusCommand: () =>
			spawnSync(programPath('swarmctl'), [...globalOptions, 'status'], { env, encoding: 'utf8' }),
		startDashboard: (...options) => startProgram('swarmctl', ...globalOptions, 'dashboard', ...options),
	};
}

/** Starts a manager with simulated nodes (fake_cluster.c). Returns its process and the swarmctl functions. */
async function startSimulatedCluster(nodeCount, zoneCount) {
	const directory = fs.mkdtempSync(`${workDir}/`);

	return {
		manager: await startProgram('fake_cluster', `${directory}/manager.sock`, nodeCount, zoneCount),
		...swarmctl('--run-dir', directory),
	};
}

/** Returns a stack of identical services that use no networks. */
const stackOfIdenticalServices = (serviceCount, replicas) => ({
	services: Object.fromEntries(Array.from({ length: serviceCount }, (_, i) =>
		[`s${i + 1}`, { image: 'app:1', network_mode: 'none', deploy: { replicas } }])),
});

/** Polls until `condition` is true, and fails after `timeoutMs`. */
async function waitUntil(condition, timeoutMs = TIMEOUT_MS) {
	for (const deadline = Date.now() + timeoutMs; !await condition();
		await new Promise(resolve => setTimeout(resolve, 100)))
		assert(Date.now() < deadline, `timed out waiting for ${condition}`);
}

/**
 * Opens a page and adds helper methods to it. An exception in the page, or a violation of its Content Security Policy,
 * fails the current step.
 */
async function newPage(link, contextOptions) {
	const context = await browser.newContext({ viewport: VIEWPORTS.wide, reducedMotion: 'reduce', ...contextOptions });
	const page = await context.newPage();

	page.setDefaultTimeout(TIMEOUT_MS);
	page.on('pageerror', error => pageErrors.push(error.stack));
	page.on('console', message => /Content Security|Trusted/.test(message.text()) && pageErrors.push(message.text()));
	page.waitForVisible = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
	page.clickButton = name => page.getByRole('button', { name, exact: true }).last().click();
	page.countElements = selector => page.locator(selector).count();
	page.clickService = name => page.click(`.service[data-name="${name}"] .name`);
	page.dropFiles = files => page.evaluate(textsByName => {
		const dataTransfer = new DataTransfer();

		Object.entries(textsByName).forEach(([name, text]) => dataTransfer.items.add(new File([text], name)));
		document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }));
	}, files);
	if (link)
		await page.goto(link);
	return page;
}

/** For each width and theme, saves a screenshot and checks for accessibility issues and horizontal scrolling. */
async function screenshotAndCheckAccessibility(page, name) {
	await page.mouse.move(0, 0);
	if (!await page.evaluate('!!window.axe'))
		await page.evaluate(axe.source);
	for (const [viewportName, size] of Object.entries(VIEWPORTS))
		for (const colorScheme of ['dark', 'light']) {
			const screenshotName = `${name}-${viewportName}-${colorScheme}`;

			await page.setViewportSize(size);
			await page.emulateMedia({ colorScheme });
			await page.evaluate(async () => {
				for (let i = 0; i < 3; i++)
					await new Promise(requestAnimationFrame);
			});
			await page.screenshot(
				{ path: `${screenshotDir}/${screenshotName}.png`, fullPage: true, caret: 'initial' });
			const { violations } = await page.evaluate(() => axe.run({ preload: false, resultTypes: ['violations'] }));

			pageErrors.push(...violations.map(({ id, nodes }) =>
				`${screenshotName}: ${id}: ${nodes[0].target}: ${nodes[0].failureSummary}`));
			if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth))
				pageErrors.push(`${screenshotName}: the page scrolls sideways`);
		}
}

/**
 * Runs one test step, which fails if it adds to `pageErrors`. If `body` returns a string, the string is printed after
 * the description.
 */
async function step(description, body) {
	const remark = await body();

	console.log(`${pageErrors.length > 0 ? 'FAIL' : 'ok  '} ${description}` +
		(typeof remark === 'string' ? ` (${remark})` : ''));
	stepsPassed += pageErrors.length === 0;
	for (const pageError of pageErrors.splice(0)) {
		console.log(`     ${pageError}`);
		process.exitCode = 1;
	}
}

/** Starts the browser, runs `body` and exits. Saves a screenshot if `body` throws. */
async function main(body) {
	browser = await chromium.launch({
		executablePath: '/usr/bin/chromium',
		args: ['--disable-gpu', '--host-resolver-rules=MAP evil.example 127.0.0.1'],
	});
	try {
		await body(browser);
		if (stepsPassed > 0)
			console.log(`steps passed: ${stepsPassed}`);
	} catch (error) {
		console.log('FAIL', error, ...pageErrors);
		process.exitCode = 1;
		await browser.contexts().flatMap(context => context.pages()).at(-1)
			?.screenshot({ path: `${screenshotDir}/failure.png` });
	}
	await browser.close();
	process.exit();
}

module.exports = {
	main, newPage, pageErrors, screenshotAndCheckAccessibility, stackOfIdenticalServices, startSimulatedCluster,
	step, swarmctl, repoRoot, waitUntil, workDir,
};
