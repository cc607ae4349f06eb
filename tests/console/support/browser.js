// Drives Chromium, and finds what is wrong with a page.

import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { ROOT, WAIT_MS } from "./processes.js";

const require = createRequire(join(ROOT, ".cache/console/"));
const { chromium } = require("playwright-core");
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");

/** Every view of the shop's production cluster, by name. */
export const VIEWS = {
  clusters: "#/",
  ...Object.fromEntries(
    Object.entries({
      overview: "",
      topics: "/topics",
      topic: "/topics/clicks",
      records: "/topics/orders/records",
      "topic-producers": "/topics/orders/producers",
      "topic-acls": "/topics/orders/acls",
      "topic-consumers": "/topics/orders/consumers",
      "topic-configs": "/topics/orders/configs",
      query: "/query?topic=orders&sql=SELECT+*+FROM+orders+LIMIT+20",
      groups: "/groups",
      group: "/groups/click-analytics",
      brokers: "/brokers",
      broker: "/brokers/3",
      "broker-partitions": "/brokers/3/partitions",
      "broker-configs": "/brokers/1/configs",
      partitions: "/partitions",
      reassignments: "/reassignments",
      transactions: "/transactions",
      schemas: "/schemas",
      subject: "/schemas/orders-value",
      "schema-editor": "/schemas/orders-value?edit",
      connectors: "/connectors",
      "connector-editor": "/connectors/orders-to-warehouse?edit",
      connector: "/connectors/orders-to-warehouse",
      acls: "/security/acls",
      users: "/security/users",
      quotas: "/security/quotas",
      alerts: "/alerts",
      events: "/events",
    }).map(([name, path]) => [name, `#/c/production${path}`]),
  ),
};

export async function launch(sandbox) {
  const onPath = process.env.PATH.split(delimiter).map((directory) => join(directory, "chromium"));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  if (!executablePath) throw new Error("no chromium on PATH: install it, or set CHROMIUM to a browser");
  const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
  sandbox.defer(() => browser.close());
  return browser;
}

/**
 * Opens a tab, whose `errors` collect exceptions and console errors. With LOGBUS_CONSOLE_SOURCES=1, the console's files
 * come from the source tree, so that a change needs no build.
 */
export async function newPage(browser, options = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, reducedMotion: "reduce", ...options });
  page.setDefaultTimeout(WAIT_MS);
  page.errors = [];
  page.on("pageerror", (error) => page.errors.push(error.stack));
  page.on(
    "console",
    (message) => message.type() === "error" && page.errors.push(`${message.text()} ${message.location().url}`),
  );
  if (process.env.LOGBUS_CONSOLE_SOURCES) {
    const source = (route) => join(ROOT, "src/admin/daemon/console/static", route.request().url().split("/web/")[1]);
    await page.route("**/web/**", (route) => route.fulfill({ path: source(route) }));
  }
  return page;
}

/** Goes to a URL, and waits until nothing is loading. */
export async function open(page, url) {
  await page.goto(url);
  await page.evaluate(() => new Promise((resolve) => setTimeout(resolve)));
  await page.waitForFunction(() => document.querySelector("main") && !document.querySelector(".skeleton"));
}

/** Runs in the page. Returns each place where content overflows or is squeezed. */
function findLayoutProblems() {
  const problems = [];
  const name = (element) =>
    `${element.tagName.toLowerCase()}.${element.classList} "${element.textContent.slice(0, 40)}"`;
  const root = document.documentElement;
  if (root.scrollWidth > root.clientWidth)
    problems.push(`the page is ${root.scrollWidth} px wide in a window of ${root.clientWidth}`);
  for (const box of document.querySelectorAll(".card, .stat, .verdict, .topbar, .dialog-body")) {
    if (box.scrollWidth > box.clientWidth + 1) problems.push(`${name(box)} overflows`);
  }
  // A word that spans two lines was broken by a narrow cell. Only words too long for a phone may break.
  const range = document.createRange();
  for (const cell of document.querySelectorAll("td, th, .record > span")) {
    const walker = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) {
      for (const word of walker.currentNode.data.matchAll(/(?<!\w)\w{2,16}(?!\w)/g)) {
        range.setStart(walker.currentNode, word.index);
        range.setEnd(walker.currentNode, word.index + word[0].length);
        const lines = new Set([...range.getClientRects()].filter((box) => box.width).map((box) => Math.round(box.top)));
        if (lines.size > 1 && cell.clientWidth < 150) problems.push(`${name(cell)} breaks "${word[0]}"`);
      }
    }
    if (cell.matches("td, th") && cell.scrollWidth > cell.clientWidth + 1)
      problems.push(`${name(cell)} is narrower than its content`);
  }
  return problems;
}

export function layoutProblems(page) {
  return page.evaluate(findLayoutProblems);
}

/** Returns the serious and critical findings of axe-core. */
export async function accessibilityProblems(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(AXE);
  // Rows repeat the same markup, so the first few are enough.
  const exclude = [["tbody tr:nth-child(n + 8)"], [".records li:nth-child(n + 5)"]];
  const { violations } = await page.evaluate((context) => window.axe.run(context, { resultTypes: ["violations"] }), {
    exclude,
  });
  const serious = violations.filter((violation) => ["serious", "critical"].includes(violation.impact));
  return serious.map(({ id, nodes: [first] }) => `${id}: ${first.html.slice(0, 160)} ${first.failureSummary}`);
}
