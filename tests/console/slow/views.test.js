// Repeats the check of every view at other widths and in the dark theme, with traffic and during an incident.

import { assertSound, expectFailedRequests, forEachView, PHONE, page, setUp, test } from "../support/harness.js";
import { until } from "../support/processes.js";
import { startShop, waitForCommits } from "../support/shop.js";

let daemon;

setUp(async (sandbox) => {
  const shop = await startShop(sandbox, { failover: true });
  await shop.fill();
  await shop.addHostileNames();
  shop.startTraffic(0.2);
  await shop.openTransaction();
  daemon = await sandbox.admin("-C production -C staging");
  await waitForCommits(daemon, "production", "click-analytics");
  shop.stall("click-analytics");
  shop.failTask("orders-to-warehouse");
  await shop.killBroker(3);
  const status = async () => (await fetch(`${daemon.url}/api/clusters/production/status`)).text();
  for (const problem of [/broker 3 is fenced/i, /ConnectException/, /click-analytics[^"]*stalled/])
    await until(`the status has ${problem}`, async () => problem.test(await status()));
});

test("every view fits and is accessible on a phone in the dark", async () => {
  expectFailedRequests();
  await page.emulateMedia({ colorScheme: "dark" });
  await forEachView(daemon, (name) => assertSound(`${name} dark`, { widths: [PHONE], scanned: [PHONE] }));
});

test("every view fits a tablet and a large screen", async () => {
  expectFailedRequests();
  await forEachView(daemon, (name) => assertSound(name, { widths: [900, 1920], scanned: [] }));
});
