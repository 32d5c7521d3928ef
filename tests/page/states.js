// Tests every state of the dashboard on simulated clusters (fake_cluster.c). The dashboard's grid of services and
// nodes is called the "board". The tests inject faults in two ways. Sending SIGUSR1 to the manager takes one node
// down. Setting BROKEN=1 in a service's environment makes its tasks fail.
const assert = require('node:assert/strict');
const {
	main, newPage, screenshotAndCheckAccessibility, stackOfIdenticalServices, startSimulatedCluster, step, waitUntil,
} = require('./lib.js');

const replicatedService = (image, replicas, networks, deploy) =>
	({ image, networks, deploy: { replicas, resources: { reservations: { cpus: '0.9', memory: '1G' } }, ...deploy } });
const globalService = image => ({ image, network_mode: 'host', deploy: { mode: 'global' } });

// Three sample stacks: shop, media and ops.
const shop = {
	networks: { edge: {}, inside: {}, data: {} },
	services: {
		front: replicatedService('nginx:1.27.4', 6, ['edge']),
		web: replicatedService('shop/web:4.12.0', 80, ['edge', 'inside'],
			{ update_config: { parallelism: 3, order: 'start-first' } }),
		api: replicatedService('shop/api:2.31.1', 64, ['inside', 'data']),
		cart: replicatedService('redis:7.4', 3, ['inside'],
			{ placement: { constraints: ['node.role==manager'] } }),
		search: replicatedService('shop/search:1.9.2', 25, ['inside', 'data'],
			{ placement: { constraints: ['node.labels.disk==ssd'] }, resources: { reservations: { memory: '16G' } } }),
		'orders-db': replicatedService('postgres:17.2', 1, ['data']),
	},
};
const media = {
	services: {
		resize: replicatedService('media/resize:0.7.4', 96, ['default'],
			{ update_config: { parallelism: 51, delay: '1h' } }),
		store: replicatedService('media/store:3.1.0', 24, ['default']),
	},
};
const ops = { services: { logs: globalService('ops/vector:0.43'), metrics: globalService('ops/exporter:1.8.2') } };

const focusedLabel = page =>
	page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent);

async function pressKeys(page, ...keys) {
	for (const key of keys)
		await page.keyboard.press(key);
}

async function testFortyNodes() {
	const { manager, ctl, deploy, runStatusCommand, startDashboard } = await startSimulatedCluster(40, 3),
		server = await startDashboard('--write');
	const page = await newPage();

	await step('if a script fails to load, the page says so, and a reload helps', async () => {
		const otherPage = await newPage();

		await otherPage.route('**/alerts.js', route => route.abort(), { times: 1 });
		await otherPage.goto(server.link);
		await otherPage.waitForVisible('h1', 'did not load completely');
		await otherPage.reload();
		await otherPage.waitForVisible('#board', 'Begin with a stack file');
		await otherPage.close();
	});
	await step('the page shows that it is loading', async () => {
		manager.kill('SIGSTOP');
		await page.goto(server.link);
		await page.waitForVisible('h1', 'Loading…');
		await screenshotAndCheckAccessibility(page, 'loading');
		manager.kill('SIGCONT');
	});
	await step('on an empty cluster, the page shows how to get started', async () => {
		await page.waitForVisible('#board', 'Begin with a stack file');
		await screenshotAndCheckAccessibility(page, 'empty');
	});
	await step('a healthy cluster shows a block for each task, and no alert', async () => {
		Object.entries({ shop, media, ops }).forEach(([name, stack]) => deploy(name, stack));
		await page.waitForVisible('h1', 'All 379 tasks are running.');
		assert.equal(await page.countElements('.cell .block.running'), 379);
		assert.equal(await page.countElements('.alert-box'), 0);
		assert.equal(runStatusCommand().status, 0);
		await screenshotAndCheckAccessibility(page, 'healthy');
	});
	await step('the page and swarmctl status describe three problems in the same words', async () => {
		manager.kill('SIGUSR1');
		await page.waitForVisible('.alert-box', 'fra-b-07 is down');
		Object.assign(shop.services.web, { image: 'shop/web:4.13.0', environment: ['BROKEN=1'] });
		deploy('shop', shop);
		ctl('service', 'update', '-d', '--no-resolve-image', '--image', 'media/resize:0.8.0', 'media_resize');
		await page.waitForVisible('h1', 'Three things need attention.');
		await page.waitForVisible('.service', '0.7.4 → 0.8.0, 51 of 96');
		await page.waitForVisible('.alert-box',
			/The closest fit is fra-.-0[678], which is short of memory: 16384 MiB requested/);
		await page.waitForVisible('.alert-box', /replaced on other nodes: [1-9]/);
		assert.equal(await page.title(), '3 · harbor');
		assert.equal(runStatusCommand().status, 1);
		assert.deepEqual(runStatusCommand().stdout.match(/^\S.*/gm),
			await page.locator('h1, #summary, .alert-box h2 span').allTextContents());
		assert.match(await page.textContent('#announcer'), /shop_web cannot update/);
		await screenshotAndCheckAccessibility(page, 'problems');
	});
	await step('the "n" key steps through the problems and shows the cause of each', async () => {
		for (const [problem, cause] of [['update', 'exited with code 1'], ['node', /now on fra-/],
			['pending', '16 GiB requested']]) {
			await pressKeys(page, 'n');
			await page.waitForVisible('.pane', cause);
			await screenshotAndCheckAccessibility(page, `why-${problem}`);
		}
		await page.waitForVisible('.pane', /31 nodes.*node.labels.disk==ssd/);
	});
	await step('the board has one tab stop, which moves with the arrow keys and survives a redraw', async () => {
		await pressKeys(page, 'Escape', 'ArrowDown', 'ArrowDown', 'ArrowDown', 'ArrowRight', 'ArrowRight');
		assert.equal(await focusedLabel(page), 'fra-a-01: 1 running');
		ctl('node', 'update', '--availability', 'pause', 'fra-c-13');
		await page.waitForVisible('.node.inactive');
		assert.equal(await focusedLabel(page), 'fra-a-01: 1 running');
		assert.equal(await page.countElements('#board [tabindex="0"]'), 1);
		await pressKeys(page, 'Enter');
		await page.waitForVisible('#details h2', 'ops_logs');
	});
	await step('searching for a task opens its service, and the stack history shows who changed what', async () => {
		await pressKeys(page, '/');
		await page.keyboard.type('shop_web.12\n');
		await page.waitForVisible('#details h2', 'shop_web');
		await pressKeys(page, 'v'); // opens the stack's history
		await page.waitForVisible('.generations tr', /by root.*web: image shop\/web:4.12.0 → shop\/web:4.13.0/);
		await screenshotAndCheckAccessibility(page, 'versions');
	});
	await step('dropping a stack file on the page shows the deployment plan', async () => {
		Object.assign(shop.services.web, { image: 'shop/web:4.13.1', environment: ['PAYMENT_URL=http://pay:9000'] });
		shop.services.api.deploy.replicas = 72;
		shop.services.pay = replicatedService('shop/pay:1.0.0', 4, ['inside']);
		await page.dropFiles({ 'stack.yml': JSON.stringify({ name: 'shop', ...shop }) });
		await page.waitForVisible('dialog h2', 'This file changes 3 services in shop');
		await page.waitForVisible('.plan-item', /tasks replaced, 3 at a time/);
		await page.waitForVisible('dialog ins', 'PAYMENT_URL=(hidden)');
		await screenshotAndCheckAccessibility(page, 'plan');
		await page.click('dialog .change:has-text("PAYMENT_URL") button');
		await page.waitForVisible('dialog ins', 'PAYMENT_URL=http://pay:9000');
		await pressKeys(page, 'Escape');
	});
	await step('the chosen theme overrides the system setting and survives a reload', async () => {
		await page.click('#theme');
		await page.reload();
		await page.waitForVisible('.service');
		assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
		await page.evaluate(() => { document.documentElement.dataset.theme = ''; });
	});
	await step('when the manager hangs, the last known state stays visible under an outage notice', async () => {
		manager.kill('SIGSTOP');
		await page.waitForVisible('#outage', /No answer from .*Last updated at/);
		assert.equal(await page.countElements('.service'), 10);
		await screenshotAndCheckAccessibility(page, 'outage');
	});
	await step('the link stops working when swarmctl exits', async () => {
		server.kill('SIGINT');
		await page.waitForVisible('#outage', 'This link no longer works.');
	});
	await page.close();
}

async function testTenThousandNodes() {
	const { manager, deploy, startDashboard } = await startSimulatedCluster(10000, 30);

	for (let i = 1; i <= 10; i++)
		deploy(`team${i}`, stackOfIdenticalServices(10, 100));
	const page = await newPage((await startDashboard()).link);

	await step('10,000 nodes are collapsed into groups, but each unhealthy node gets its own column', async () => {
		await page.waitForVisible('h1', 'All 10,000 tasks are running.');
		assert.deepEqual([await page.countElements('.node'), await page.countElements('.service')], [30, 10]);
		manager.kill('SIGUSR1');
		deploy('team3', { services: { s4: { image: 'app:2', network_mode: 'none', environment: ['BROKEN=1'], deploy: { replicas: 100 } } } });
		await page.waitForVisible('.node[aria-label="mad-e-01, down"]');
		await page.waitForVisible('.service.has-problem[data-name=team3_s4]');
		await screenshotAndCheckAccessibility(page, 'huge');
	});
	await step('groups can be expanded to show individual nodes and services, and Escape goes back', async () => {
		await page.click('.node[aria-label^="lon-b,"]');
		await page.click('.node[aria-label^="lon-b-01 to"]');
		await page.waitForVisible('.node[aria-label="lon-b-02"]');
		await page.clickService('team7');
		await page.waitForVisible('.service[data-name=team7_s10]');
		await screenshotAndCheckAccessibility(page, 'expanded');
		await pressKeys(page, 'Escape', 'Escape', 'Escape');
		await waitUntil(async () => await page.countElements('.breadcrumbs') === 0);
	});
	await step('a search reveals a node in a collapsed group', async () => {
		await page.fill('#search', 'waw-c-217');
		await page.waitForVisible('.node.search-match[aria-label="waw-c-217"]');
	});
}

/** @type {(nodeCount: number) => Promise<void>} */
async function testReadOnlyPage(nodeCount) {
	const { manager, ctl, deploy, startDashboard } = await startSimulatedCluster(nodeCount - 1, 1);
	const page = await newPage((await startDashboard()).link);

	await step(`with ${nodeCount} nodes, the page shows a crash, a backup, a full processor and a new service`, async () => {
		deploy('shop', { services: {
			db: { image: 'postgres:17.2', environment: ['CRASHING=1'] },
			young: { ...replicatedService('shop/web:4.12.0', 2 * nodeCount), 'x-http': 'shop.test:80', ports: ['8080:80'] },
		} });
		ctl('service', 'create', '-d', '--no-resolve-image', '--name', 'wiki', '--http', 'wiki.test:80', 'wiki:3');
		manager.kill('SIGUSR2');
		await page.waitForVisible('.nearly-full-note', '(100%)');
		await page.waitForVisible('.service[data-name=shop_young]', 'at shop.test, port 8080');
		await page.waitForVisible('.service[data-name=wiki]', 'at wiki.test');
		await page.waitForVisible('.point.failure', 'db.1 exited');
		await screenshotAndCheckAccessibility(page, `nodes-${nodeCount}`);
		await page.clickService('shop_db');
		await page.waitForVisible('.reason', /the next try is in \d+ minutes/);
		await screenshotAndCheckAccessibility(page, `nodes-${nodeCount}-why`);
		await page.clickService('shop_young');
		await page.keyboard.press('h');
		await page.waitForVisible('.plots', 'Since the first sample');
		await screenshotAndCheckAccessibility(page, `nodes-${nodeCount}-history`);
	});
	await page.close();
	manager.kill('SIGKILL');
}

main(async () => {
	await testReadOnlyPage(2);
	await testReadOnlyPage(20);
	await testFortyNodes();
	await testTenThousandNodes();
});
