// Takes the README's screenshot of the demo. To make the screenshot more interesting, shop_web is scaled up and
// given an update that fails.
const { main, newPage, swarmctl, top } = require('./lib.js');

main(async () => {
	const { ctl, dashboard } = swarmctl('--run-dir', `/run/swarm-lab/${process.env.LAB ?? 'demo'}/n1/run`);
	const page = await newPage((await dashboard()).line);

	await page.setViewportSize({ width: 1200, height: 700 });
	ctl('service', 'scale', 'shop_web=12');
	ctl('service', 'update', '-d', '--entrypoint', 'sh -c "echo config: PAYMENT_URL is not set; exit 1"', 'shop_web');
	try {
		await page.sees('.alert-box', /cannot update.*PAYMENT_URL/);
		await page.sees('.period.failure', 'web paused');
		await page.sees('.cell .failing');
		await page.screenshot({ path: `${top}/docs/dashboard.png`, caret: 'initial' });
	} finally {
		ctl('service', 'rollback', 'shop_web');
		ctl('service', 'scale', 'shop_web=3');
	}
});
