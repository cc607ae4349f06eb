// A reporter for `node --test` that passes skipped and to-do tests to scripts/skip, and fails the run if that fails.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../../scripts/skip", import.meta.url));

export default async function* reportSkips(events) {
  for await (const { type, data } of events) {
    const reason = (type === "test:pass" || type === "test:fail") && (data.skip || data.todo);
    if (!reason) continue;
    const ran = spawnSync(SCRIPT, [data.name, reason === true ? "no reason given" : reason], { encoding: "utf8" });
    if (ran.status !== 0) process.exitCode = 1;
    yield ran.stderr ?? `${ran.error}\n`;
  }
}
