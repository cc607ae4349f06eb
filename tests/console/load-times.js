// Measures how long each view takes from opening its URL in a new tab until its data is on screen.
//
//   node tests/console/load-times.js http://127.0.0.1:8082

import { launch, newPage, open } from "./support/browser.js";
import { Sandbox } from "./support/processes.js";

const [url] = process.argv.slice(2);
const get = async (path) => (await fetch(`${url}/api/clusters${path}`)).json();
const sandbox = new Sandbox();
try {
  const [{ name }] = (await get("")).clusters;
  const [topic, group] = [(await get(`/${name}/topics`)).at(-1).name, (await get(`/${name}/groups`)).at(-1).id];
  const broker = (await get(`/${name}/brokers`))[0].broker_id;
  const browser = await launch(sandbox);
  const lists = [
    "topics",
    "groups",
    "brokers",
    "partitions",
    "partitions?show=all",
    "reassignments",
    "transactions",
    "events",
  ];
  const items = [
    `topics/${topic}`,
    `topics/${topic}/records`,
    `groups/${encodeURIComponent(group)}`,
    `brokers/${broker}`,
    `brokers/${broker}/partitions`,
  ];
  for (const view of ["", ...lists, ...items]) {
    const page = await newPage(browser);
    await open(page, `${url}/#/c/${name}/${view}`);
    console.log(`${String(Math.round(await page.evaluate(() => performance.now()))).padStart(6)} ms  /${view}`);
    await page.close();
  }
} finally {
  await sandbox.close();
}
