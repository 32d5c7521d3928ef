// Takes a screenshot of the demo cluster for the README. Nodes take a sample a minute, so the script first spends a
// quarter of an hour giving shop_web a past: visitors, and a deploy whose leak ends in a kill.
const { spawn } = require('node:child_process');
const { setTimeout: sleep } = require('node:timers/promises');
const { main, newPage, swarmctl, repoRoot } = require('./lib.js');

const MINUTE_MS = 60e3, LAB = process.env.LAB ?? 'demo';
const LEAK = 'httpd -p 8080 -h /www; echo listening on 8080; exec awk \'BEGIN { for (;;) { ' +
	'cache[n++] = sprintf("%1500000s", ""); print "cache: " n " entries"; fflush(); system("sleep 9") } }\'';

/** @type {(count: number) => void} */
const sendVisitors = count => spawn(`${repoRoot}/deploy/lab`, ['exec', 'n1', 'curl', '-s', '--noproxy', '*',
	'--max-time', '5', '--rate', `${count}/m`, `http://192.168.77.2:8080/?[1-${count}]`],
{ env: { ...process.env, LAB }, stdio: 'ignore' });

/** @type {(...visitorsPerMinute: number[]) => Promise<void>} */
async function passMinutes(...visitorsPerMinute) {
	for (const count of visitorsPerMinute) {
		sendVisitors(count);
		await sleep(MINUTE_MS);
	}
}

main(async () => {
	const { ctl, startDashboard } = swarmctl('--run-dir', `/run/swarm-lab/${LAB}/n1/run`);
	const update = (...options) => ctl('service', 'update', '-d', ...options, 'shop_web');

	ctl('service', 'scale', 'shop_web=6');
	ctl('service', 'update', '--limit-memory', '64m', 'shop_web');
	await passMinutes(60, 90, 80);
	update('--entrypoint', `sh -c '${LEAK.replaceAll("'", "'\\''")}'`);
	try {
		await passMinutes(120, 170, 210, 190, 240, 160, 130, 150, 100, 110);
		const page = await newPage((await startDashboard()).link, { viewport: { width: 1280, height: 1000 } });

		await page.clickService('shop_web');
		await page.keyboard.press('h');
		await page.clickButton('1 h');
		await page.waitForVisible('[aria-busy=false] .chart');
		for (const key of ['ArrowLeft', 'ArrowRight', ...Array(13).fill('Shift+ArrowLeft'), 'Enter', 'Escape'])
			await page.press('.chart', key);
		await page.waitForVisible('[aria-busy=false] .chart');
		await page.locator('.mark-list button:has(.failing)').last().click();
		await page.waitForVisible('.lines > div', 'cache');
		await page.waitForVisible('.usage.cpu', /\d+% used/); // it takes two readings
		await page.click('h1');
		await page.screenshot({ path: `${repoRoot}/docs/dashboard.png`, caret: 'initial' });
	} finally {
		ctl('service', 'rollback', 'shop_web');
		ctl('service', 'update', '--limit-memory', '0', '--replicas', '3', 'shop_web');
	}
});
