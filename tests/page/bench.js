// Prints the CPU and memory use of the browser, swarmctl and the manager while the dashboard is open.
// Nothing is asserted.
const fs = require('node:fs');
const { startSimulatedCluster, main, newPage, stackOfIdenticalServices, waitUntil } = require('./lib.js');

const LOAD_COUNT = 5, UPDATE_COUNT = 10; // how many page loads and updates are timed

const memoryMiB = pid => (/Pss:\s*(\d+)/.exec(fs.readFileSync(`/proc/${pid}/smaps_rollup`))[1] / 1024).toFixed(1);
const cpuMs = pid => fs.readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0] / 1e6;
const median = list => list.sort((a, b) => a - b)[list.length >> 1];

/** Returns the process's CPU use, in milliseconds per second. */
async function cpuMsPerSecond(pid) {
	const cpuMsBefore = cpuMs(pid);

	await new Promise(resolve => setTimeout(resolve, 5000));
	return ((cpuMs(pid) - cpuMsBefore) / 5).toFixed(1);
}

/** Runs in the page. Times each update, from the arrival of its WebSocket message until layout is complete. */
function installTimers() {
	const { set: originalSetter } = Object.getOwnPropertyDescriptor(WebSocket.prototype, 'onmessage');

	window.updateTimesMs = [];
	window.firstRenderMs = new Promise(resolve => Object.defineProperty(WebSocket.prototype, 'onmessage', {
		set(handler) {
			originalSetter.call(this, event => {
				const start = performance.now();

				handler(event);
				// Reading offsetHeight forces the layout.
				if (event.data.includes('"rows":[{') && document.body.offsetHeight) {
					updateTimesMs.push(performance.now() - start);
					requestAnimationFrame(() => resolve(performance.now()));
				}
			});
		},
	}));
}

async function measure(browser, { nodeCount, zoneCount, stackCount, replicas }) {
	const { manager, ctl, deploy, runStatusCommand, startDashboard } =
			await startSimulatedCluster(nodeCount, zoneCount),
		loadTimesMs = [];

	for (let i = 1; i <= stackCount; i++)
		deploy(`team${i}`, stackOfIdenticalServices(10, replicas));
	// Polls with `service ls`, because `swarmctl status` would inflate the manager's measured memory use.
	await waitUntil(() => ctl('service', 'ls', '--format', '{{.Replicas}}').trim().split('\n')
		.every(line => line === `${replicas}/${replicas}`), 600e3);
	// The manager is measured twice: first without the dashboard, then with it open.
	const usageWithoutPage = { memory: memoryMiB(manager.pid), cpu: await cpuMsPerSecond(manager.pid) };
	const server = await startDashboard();
	let page;

	for (let i = 0; i < LOAD_COUNT; i++) {
		await page?.context().close();
		page = await newPage();
		await page.addInitScript(installTimers);
		await page.goto(server.link);
		loadTimesMs.push(await page.evaluate('firstRenderMs'));
	}
	const usageWithPage = { cpu: await cpuMsPerSecond(manager.pid), memory: memoryMiB(manager.pid) };

	console.log(runStatusCommand().stdout.trim().replace('\n', ' '));
	for (let i = 1; i <= UPDATE_COUNT; i++) {
		ctl('service', 'scale', '-d', `team1_s${i}=${replicas * 1.5}`);
		await waitUntil(() => page.evaluate(n => updateTimesMs.length > n, i));
	}
	const devtools = await page.context().newCDPSession(page),
		updateTimesMs = (await page.evaluate('updateTimesMs')).slice(1);

	await devtools.send('HeapProfiler.collectGarbage');
	const { usedSize } = await devtools.send('Runtime.getHeapUsage');
	const { processInfo } = await (await browser.newBrowserCDPSession()).send('SystemInfo.getProcessInfo');
	const rendererMiB = Math.max(...processInfo.filter(({ type }) => type === 'renderer')
		.map(({ id }) => memoryMiB(id)));
	const downloadedBytes = await page.evaluate(() => performance.getEntries()
		.reduce((sum, entry) => sum + (entry.encodedBodySize ?? 0), 0));
	const formatUsage = ({ memory, cpu }) => `${memory} MiB, CPU ${cpu} ms/s`;
	const loadMs = median(loadTimesMs).toFixed(0), downloadedKB = (downloadedBytes / 1000).toFixed(0);

	console.log(`  first render   ${loadMs} ms (median of ${LOAD_COUNT}, empty cache, ${downloadedKB} kB of files)
  update         ${median(updateTimesMs).toFixed(1)} ms (median), ${Math.max(...updateTimesMs).toFixed(1)} ms at most
  browser        ${(usedSize / 2 ** 20).toFixed(1)} MiB of heap, ${await page.countElements('*')} elements, largest renderer ${rendererMiB} MiB
  swarmctl       ${memoryMiB(server.pid)} MiB
  manager        ${formatUsage(usageWithoutPage)} without the page; ${formatUsage(usageWithPage)} with it`);
	await page.context().close();
	manager.kill();
	server.kill();
}

/**
 * Times a plot of 30 days, from the click until it is painted. The history is made up, so no node reads its disk.
 * @returns {Promise<void>}
 */
async function measurePlot() {
	const { manager, deploy, startDashboard } = await startSimulatedCluster(3, 1), timesMs = [];

	deploy('team1', stackOfIdenticalServices(1, 3));
	const page = await newPage((await startDashboard()).link);

	await page.clickService('team1_s1');
	await page.keyboard.press('h');
	for (let i = 0; i < LOAD_COUNT; i++) {
		await page.clickButton('1 h');
		await page.waitForVisible('[aria-busy=false] .chart');
		timesMs.push(await page.getByRole('button', { name: '30 d' }).evaluate(async button => {
			const start = performance.now();

			button.click();
			while (document.querySelector('[aria-busy=true]'))
				await new Promise(requestAnimationFrame);
			await new Promise(requestAnimationFrame);
			return performance.now() - start;
		}));
	}
	console.log(`A plot of 30 days, with 9 figures and 1,000 marks: ${median(timesMs).toFixed(0)} ms (median of ${LOAD_COUNT}), ` +
		`${Math.max(...timesMs).toFixed(0)} ms at most; target: 1000`);
	await page.context().close();
	manager.kill();
}

main(async browser => {
	await measurePlot();
	await measure(browser, { nodeCount: 40, zoneCount: 3, stackCount: 1, replicas: 40 });
	await measure(browser, { nodeCount: 10000, zoneCount: 30, stackCount: 10, replicas: 1000 });
});
