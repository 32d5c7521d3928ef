// Takes a screenshot of the demo cluster for the README. To make the picture more interesting, the script first scales
// up shop_web and starts an update that will fail.
const { main, newPage, swarmctl, repoRoot } = require('./lib.js');

main(async () => {
	const { ctl, startDashboard } = swarmctl('--run-dir', `/run/swarm-lab/${process.env.LAB ?? 'demo'}/n1/run`);
	const page = await newPage((await startDashboard()).link);

	await page.setViewportSize({ width: 1200, height: 700 });
	ctl('service', 'scale', 'shop_web=12');
	ctl('service', 'update', '-d', '--entrypoint', 'sh -c "echo config: PAYMENT_URL is not set; exit 1"', 'shop_web');
	try {
		await page.waitForVisible('.alert-box', /cannot update.*PAYMENT_URL/);
		await page.waitForVisible('.period.failure', 'web paused');
		await page.waitForVisible('.cell .failing');
		await page.screenshot({ path: `${repoRoot}/docs/dashboard.png`, caret: 'initial' });
	} finally {
		ctl('service', 'rollback', 'shop_web');
		ctl('service', 'scale', 'shop_web=3');
	}
});
