// Tests the history pane on a read-only dashboard. fake_past.c describes the past that the plots should show.
const assert = require('node:assert/strict');
const { main, newPage, screenshotAndCheckAccessibility, startSimulatedCluster, step, waitUntil } = require('./lib.js');

const MARKUP = '<img src=x onerror=document.title=1> <U+202E>^G';
const service = extra => ({ image: 'shop/web:4.12.0', deploy: { replicas: 3 }, ...extra });

/** @type {(page: object, selector: string) => Promise<string[]>} */
const texts = (page, selector) => page.locator(selector).allTextContents();

/** @type {(page: object, metric: string) => Promise<string>} */
const legendValue = (page, metric) => page.textContent(`[data-metric=${metric}] .value`);

/** @type {(page: object) => Promise<void>} */
const waitForPlots = page => page.waitForVisible('[aria-busy=false] .chart');

/**
 * Returns the point of a 24-hour chart that lies so many hours before its end.
 * @type {(page: object, hours: number) => Promise<{ x: number, y: number }>}
 */
async function hoursAgo(page, hours) {
	const { x, y, width, height } = await page.locator('.chart').evaluate(chart => {
		chart.scrollIntoView({ block: 'nearest' });
		return chart.querySelector('.canvas').getBoundingClientRect().toJSON();
	});

	return { x: x + width * (1 - hours / 24), y: y + height / 2 };
}

/** @type {(page: object, hours: number) => Promise<void>} */
async function pointAt(page, hours) {
	const { x, y } = await hoursAgo(page, hours);

	await page.mouse.move(x, y, { steps: 2 });
}

/**
 * Waits for the lines of a span, and checks that they begin and end within half an hour of the expected times.
 * @type {(page: object, fromHours: number, toHours: number) => Promise<void>}
 */
async function assertLinesBetween(page, fromHours, toHours) {
	await waitUntil(async () => {
		const hours = (await texts(page, '.lines > div')).map(line => /(\d+) minutes ago/.exec(line)?.[1] / 60);

		return Math.abs(hours[0] - fromHours) < .5 && Math.abs(hours.at(-1) - toHours) < .5;
	});
}

/** @type {(page: object) => Promise<void>} */
async function assertHarmless(page) {
	assert.equal(await page.countElements('img'), 0);
	assert.doesNotMatch(await page.textContent('body'), /[\u202e\x07\x1b]/);
}

/** @type {(page: object) => Promise<void>} */
async function testService(page) {
	await step('a service has plots with scales, its memory limit, and marks', async () => {
		await page.clickService('shop_web');
		await page.keyboard.press('h');
		await waitForPlots(page);
		assert.deepEqual(await texts(page, '.plot b'),
			['Memory', 'Total memory', 'CPU', 'Network', 'Disk', 'Restarts']);
		assert.deepEqual(await texts(page, '.scale :first-child'),
			['600 MiB', '1.5 GiB', '1.5 cores', '800 KiB/s', '40 KiB/s', '1']);
		assert.equal(await legendValue(page, 'memory_limit'), '512 MiB');
		assert.deepEqual([await page.countElements('.mark'), await page.countElements('.alert-period')], [3, 1]);
		await screenshotAndCheckAccessibility(page, 'history');
	});
	await step('a gap has no line and no value, unlike a zero, and an isolated sample has a dot', async () => {
		const isDrawnAt = async hours => page.evaluate(x => {
			const path = document.querySelector('.filled .area');
			const point = y => new DOMPoint(x, y).matrixTransform(path.getScreenCTM().inverse());
			const { top, height } = path.ownerSVGElement.getBoundingClientRect();

			return Array.from({ length: height + 1 }, (_, i) => point(top + i)).some(p => path.isPointInFill(p));
		}, (await hoursAgo(page, hours)).x);

		assert.deepEqual([await isDrawnAt(19), await isDrawnAt(15)], [false, true]);
		assert.equal((await page.getAttribute('.plot .filled .line', 'd')).match(/M/g).length, 3);
		assert.equal((await page.getAttribute('.plot .filled .dots', 'd')).match(/M/g).length, 1);
		assert.equal(await page.countElements('[data-title=CPU] .gap'), 2);
		await pointAt(page, 19);
		assert.equal(await legendValue(page, 'read'), 'no data');
		await pointAt(page, 15);
		assert.equal(await legendValue(page, 'read'), '0 B/s');
	});
	await step('the pointer shows values and marks, whose markup stays text', async () => {
		await pointAt(page, 7);
		assert.match(await legendValue(page, 'task_memory'), /^3\d\d(\.\d)? MiB$/);
		const { x, y } = await page.locator('.mark').last().boundingBox();

		await page.mouse.move(x, y);
		await page.waitForVisible('.nearby-marks', MARKUP);
		await assertHarmless(page);
	});
	await step('choosing an exit shows the lines that led to it', async () => {
		await page.getByRole('button', { name: 'out of memory' }).click();
		await page.waitForVisible('.lines > div:last-child', `cannot allocate memory ${MARKUP}`);
		assert.equal(await page.countElements('.lines > div'), 6);
		await assertHarmless(page);
		await page.clickButton('Clear');
		await page.waitForVisible('.mark-list');
	});
	await step('dragging selects a span, whose logs can be searched', async () => {
		await pointAt(page, 3);
		await page.mouse.down();
		await pointAt(page, 6);
		await page.mouse.up();
		await assertLinesBetween(page, 6, 3);
		assert.match(await page.textContent('.beside code'),
			/^swarmctl service logs --since \S+Z --until \S+Z shop_web$/);
		await screenshotAndCheckAccessibility(page, 'history-span');
		await page.getByLabel('Search the logs').fill('CANNOT');
		await waitUntil(async () => await page.countElements('.lines > div') === 1);
		assert.match(await page.textContent('.beside code'), / -i --grep=CANNOT shop_web$/);
	});
	await step('zooming in gives finer steps, and zooming out returns', async () => {
		await page.clickButton('Zoom in');
		await page.waitForVisible('[data-metric=restarts]', 'in 1 min');
		assert.equal(await page.countElements('.gap'), 0);
		await screenshotAndCheckAccessibility(page, 'history-zoom');
		await page.clickButton('Zoom out');
		await page.waitForVisible('.gap');
	});
	await step('the keyboard reads values, selects a span and clears it', async () => {
		for (const key of ['Escape', 'End', 'PageUp', 'PageUp', 'PageUp', 'PageUp', 'Shift+PageUp', 'Shift+ArrowLeft'])
			await page.keyboard.press(key);
		await assertLinesBetween(page, 10.3, 8.1);
		assert.match(await page.getAttribute('.chart', 'aria-valuetext'),
			/Memory: largest task 1\d\d.* MiB, limit 512 MiB/);
		await page.keyboard.press('Enter');
		await page.waitForVisible('[data-metric=restarts]', 'in 1 min');
		await page.keyboard.press('Escape');
		await page.waitForVisible('.mark-list', 'ann deployed');
	});
	await step('30 days show what is missing, and a crash loop does not flood the page', async () => {
		await page.clickButton('30 d');
		await page.waitForVisible('[role=status]', `${MARKUP} did not answer in time`);
		await page.waitForVisible('.mark-list', 'and 912 older ones');
		assert(await page.countElements('.mark') < 20);
		await assertHarmless(page);
		await screenshotAndCheckAccessibility(page, 'history-month');
		await page.clickButton('24 h');
		await waitForPlots(page);
	});
}

/** @type {(page: object) => Promise<void>} */
async function testOtherSubjects(page) {
	await step('a route has plots; a span shows its requests but not those of the host\'s other routes', async () => {
		await page.getByLabel('Service or route').selectOption('route shop.test');
		await page.waitForVisible('.plot', 'Latency');
		await page.getByRole('button', { name: 'out of memory' }).click();
		await page.waitForVisible('.lines .failed', '502 GET shop.test/<img> 2 KiB 12 ms');
		assert.equal(await page.countElements('.lines > div'), 16);
		await page.waitForVisible('.console', 'Node fra-b-01 did not answer in time');
		await assertHarmless(page);
		await screenshotAndCheckAccessibility(page, 'history-route');
	});
	await step('a search finds a request that is older than those shown', async () => {
		await pointAt(page, 12);
		await page.mouse.down();
		await pointAt(page, .5);
		await page.mouse.up();
		await page.waitForVisible('.console', 'These are the last 500 lines.');
		assert.equal(await page.countElements('.lines .failed'), 0);
		await page.getByLabel('Search the logs').fill('502 get');
		await page.waitForVisible('.lines .failed');
	});
	await step('a node keeps the span, and offers its services\' logs and its requests', async () => {
		await page.click('.node[aria-label^=fra-a-01]');
		await page.waitForVisible('[data-metric=disk_free]', '205.1 GiB');
		await page.waitForVisible('.lines > div', 'minutes ago');
		await page.getByLabel('Source').selectOption('Requests through fra-a-01');
		await page.waitForVisible('.lines > div', 'shop.test/api/');
		await screenshotAndCheckAccessibility(page, 'history-node');
		await page.clickButton('Clear');
	});
	await step('an empty history and an error are each explained', async () => {
		await page.clickService('shop_cart');
		await page.waitForVisible('[role=status]', 'Nothing was recorded in this time.');
		await page.clickService('shop_store');
		await page.waitForVisible('[role=status]', 'the history cannot be read');
		assert.equal(await page.countElements('.chart'), 0);
		await screenshotAndCheckAccessibility(page, 'history-error');
	});
	await step('a removed service is found by its name', async () => {
		await page.fill('#search', 'shop_gone');
		await page.keyboard.press('Enter');
		await page.waitForVisible('#details h2', 'shop_gone');
		await waitForPlots(page);
		assert.deepEqual(await texts(page, '[role=tab]'), ['history', 'logs']);
	});
}

/** @type {(link: string) => Promise<void>} */
async function testTouch(link) {
	await step('on a phone, a tap shows values and a swipe selects a span', async () => {
		const page = await newPage(link,
			{ hasTouch: true, viewport: { width: 390, height: 844 }, timezoneId: 'Asia/Kathmandu' });
		const devtools = await page.context().newCDPSession(page);
		const touch = (type, ...touchPoints) => devtools.send('Input.dispatchTouchEvent', { type, touchPoints });

		await page.clickService('shop_web');
		await page.getByRole('tab', { name: 'history' }).tap();
		await waitForPlots(page);
		// Ticks are round in the browser's zone, which is 5 h 45 min from UTC.
		assert((await texts(page, '.time-axis span')).every(label => /:00$|^[A-Z]/.test(label)));
		await touch('touchStart', await hoursAgo(page, 19));
		await touch('touchEnd');
		await page.waitForVisible('[data-metric=cpu]', 'no data');
		await touch('touchStart', await hoursAgo(page, 12));
		for (const hours of [10, 8, 6])
			await touch('touchMove', await hoursAgo(page, hours));
		await touch('touchEnd');
		await assertLinesBetween(page, 12, 6);
	});
}

main(async () => {
	const { deploy, startDashboard } = await startSimulatedCluster(3, 1), { link } = await startDashboard();

	deploy('shop', { services: {
		web: service({ 'x-http': ['shop.test:80', 'shop.test/api:80'] }), cart: service(), store: service(),
	} });
	const page = await newPage(link);

	await testService(page);
	await testOtherSubjects(page);
	await testTouch(link);
});
