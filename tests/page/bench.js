// Prints the CPU and memory use of the browser, swarmctl and the manager while the dashboard is open.
// Nothing is asserted.
const fs = require('node:fs');
const { startSimulatedCluster, main, newPage, stackOfIdenticalServices, waitUntil } = require('./lib.js');

const PAGE_LOADS = 5, UPDATES = 10; // how many page loads and updates are timed

const memoryMiB = pid => (/Pss:\s*(\d+)/.exec(fs.readFileSync(`/proc/${pid}/smaps_rollup`))[1] / 1024).toFixed(1);
const cpuMs = pid => fs.readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0] / 1e6;
const median = list => list.sort((a, b) => a - b)[list.length >> 1];

/** Returns the process's CPU use, in milliseconds per second. */
async function cpuMsPerSecond(pid) {
	const before = cpuMs(pid);

	await new Promise(resolve => setTimeout(resolve, 5000));
	return ((cpuMs(pid) - before) / 5).toFixed(1);
}

/** Runs in the page. Measures the time from each update's WebSocket message to the end of the resulting layout. */
function installTimers() {
	const { set } = Object.getOwnPropertyDescriptor(WebSocket.prototype, 'onmessage');

	window.updateTimesMs = [];
	window.firstRenderMs = new Promise(resolve => Object.defineProperty(WebSocket.prototype, 'onmessage', {
		set(handler) {
			set.call(this, event => {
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

async function measure(browser, { nodes, zones, stacks, replicas }) {
	const { manager, ctl, deploy, runStatusCommand, startDashboard } = await startSimulatedCluster(nodes, zones),
		loadTimesMs = [];

	for (let i = 1; i <= stacks; i++)
		deploy(`team${i}`, stackOfIdenticalServices(10, replicas));
	// Polls with `service ls`, because `swarmctl status` would inflate the manager's memory use, which we measure.
	await waitUntil(() => ctl('service', 'ls', '--format', '{{.Replicas}}').trim().split('\n')
		.every(line => line === `${replicas}/${replicas}`), 600e3);
	// The manager is measured twice: first without the dashboard, then with it open.
	const usageWithoutPage = { memory: memoryMiB(manager.pid), cpu: await cpuMsPerSecond(manager.pid) };
	const server = await startDashboard();
	let page;

	for (let i = 0; i < PAGE_LOADS; i++) {
		await page?.context().close();
		page = await newPage();
		await page.addInitScript(installTimers);
		await page.goto(server.link);
		loadTimesMs.push(await page.evaluate('firstRenderMs'));
	}
	const usageWithPage = { cpu: await cpuMsPerSecond(manager.pid), memory: memoryMiB(manager.pid) };

	console.log(runStatusCommand().stdout.trim().replace('\n', ' '));
	for (let i = 1; i <= UPDATES; i++) {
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

	console.log(`  first render   ${loadMs} ms (median of ${PAGE_LOADS}, empty cache, ${downloadedKB} kB of files)
  update         ${median(updateTimesMs).toFixed(1)} ms (median), ${Math.max(...updateTimesMs).toFixed(1)} ms at most
  browser        ${(usedSize / 2 ** 20).toFixed(1)} MiB of heap, ${await page.countElements('*')} elements, largest renderer ${rendererMiB} MiB
  swarmctl       ${memoryMiB(server.pid)} MiB
  manager        ${formatUsage(usageWithoutPage)} without the page; ${formatUsage(usageWithPage)} with it`);
	await page.context().close();
	manager.kill();
	server.kill();
}

main(async browser => {
	await measure(browser, { nodes: 40, zones: 3, stacks: 1, replicas: 40 });
	await measure(browser, { nodes: 10000, zones: 30, stacks: 10, replicas: 1000 });
});
