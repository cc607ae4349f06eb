// Drives the console as a user whose grants name resources. With SCREENSHOTS=DIRECTORY, it also saves pictures.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { launch, layoutProblems, newPage, open } from "./support/browser.js";
import { Sandbox } from "./support/processes.js";

const sandbox = new Sandbox();
let [daemon, page] = [];

const visit = (path) => open(page, `${daemon.url}/#/c/production/${path}`);
const buttons = () => page.locator("main .page-header").getByRole("button").allInnerTexts();

before(async () => {
  const [, browser] = await Promise.all([sandbox.cluster("production", 1), launch(sandbox)]);
  for (const topic of ["payments", "salaries"]) {
    await sandbox.run(`topics create ${topic} -C production`);
    await sandbox.run(`produce ${topic} -C production`, "one\n");
    await sandbox.run(`groups reset-offsets ${topic}-app --topic ${topic} --to-earliest --execute -C production`);
  }
  const anonymous = { role: "operator", read_records: true, topics: "pay*", groups: "pay*" };
  writeFileSync(join(sandbox.directory, "admin.yaml"), JSON.stringify({ access: { anonymous } }));
  daemon = await sandbox.admin(["-C", "production", "--config", "admin.yaml"]);
  page = await newPage(browser);
});
after(() => sandbox.close());

test("no view asks for what the grants hide, or shows it", async () => {
  const details = ["topics/payments", "topics/payments/configs", "groups/payments-app", "brokers/1"];
  await visit("");
  const sections = await page
    .locator("nav.sidebar a")
    .evaluateAll((links) => links.map((a) => a.hash.split("/")[3] ?? ""));
  assert.ok(sections.includes("groups") && !sections.includes("security"), sections.join());
  for (const path of [...sections, ...details]) {
    await visit(path);
    assert.doesNotMatch(await page.locator("body").innerText(), /salaries|do not cover/, path);
    for (const width of [390, 1280]) {
      await page.setViewportSize({ width, height: 800 });
      const [directory, name] = [process.env.SCREENSHOTS, `grants-${path.replaceAll("/", "-")}-${width}.png`];
      if (directory) await page.screenshot({ path: join(directory, name), fullPage: true });
      assert.deepEqual(await layoutProblems(page), [], `${path} at ${width} px`);
    }
  }
  assert.deepEqual(page.errors, []);
});

test("actions on the whole cluster are not offered", async () => {
  await visit("brokers/1");
  assert.deepEqual(await buttons(), []);
  await visit("topics/payments");
  assert.ok((await buttons()).includes("Produce…"));
  assert.deepEqual(await page.locator(".action-menu .menu-item").allTextContents(), [
    "Add partitions…",
    "Elect leaders…",
    "Delete records…",
  ]);
});
