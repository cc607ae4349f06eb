// Starts logbus processes, and stops them all at the end.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const BINARY = process.env.LOGBUS_BIN ?? join(ROOT, "target/quick/logbus");
export const WAIT_MS = Number(process.env.LOGBUS_CONSOLE_TIMEOUT_MS ?? 180_000);

/** Waits until `check` returns a true value, and returns that. An error counts as false. */
export async function until(what, check) {
  let cause;
  for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await sleep(200)) {
    const result = await check().catch((error) => {
      cause = error;
    });
    if (result) return result;
  }
  throw new Error(`timed out waiting until ${what}`, { cause });
}

/** A temporary home directory, and the processes that run in it. */
export class Sandbox {
  directory = mkdtempSync(join(tmpdir(), "logbus-console-"));
  #cleanups = [];
  #options = {
    cwd: this.directory,
    env: { PATH: process.env.PATH, HOME: this.directory, AWS_EC2_METADATA_DISABLED: "true" },
  };

  constructor() {
    // The nodes of a local cluster would outlive an interrupted run.
    for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => this.close().finally(() => process.exit(1)));
  }

  /** Registers work for `close`, which does the latest first. */
  defer(cleanup) {
    this.#cleanups.unshift(cleanup);
  }

  async close() {
    for (const cleanup of this.#cleanups.splice(0)) await cleanup();
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** Runs a command to its end and returns its output. A string is split at spaces. */
  run(args, input = "") {
    return new Promise((resolve, reject) => {
      const words = typeof args === "string" ? args.split(" ") : args;
      const child = execFile(BINARY, words, this.#options, (error, out) =>
        error ? reject(Object.assign(error, { out })) : resolve(out),
      );
      child.stdin.on("error", () => {}).end(input);
    });
  }

  /** Starts a process that runs until `close`. */
  start(args, { program = BINARY, stdout = "ignore" } = {}) {
    const child = spawn(program, typeof args === "string" ? args.split(" ") : args, {
      ...this.#options,
      stdio: ["pipe", stdout, "pipe"],
    });
    child.log = "";
    child.stderr.on("data", (chunk) => {
      child.log = (child.log + chunk).slice(-20_000);
    });
    child.stdin.on("error", () => {});
    const exited = once(child, "exit");
    child.stop = () => child.kill("SIGKILL") && exited;
    this.defer(child.stop);
    return child;
  }

  /** Starts a local cluster, saves a profile of the same name, and returns its nodes. */
  async cluster(name, nodes, { overrides = [], profile = [] } = {}) {
    const settings = [
      "offsets.topic.num.partitions=3",
      "transaction.state.log.num.partitions=3",
      "group.initial.rebalance.delay.ms=0",
      ...overrides,
    ];
    this.defer(() =>
      this.run(`cluster kill -d ${name} ${Array.from({ length: nodes }, (_, n) => n + 1).join(" ")}`).catch(() => {}),
    );
    const args = [
      "cluster",
      "start",
      "-d",
      name,
      "-n",
      String(nodes),
      "-o",
      "json",
      ...settings.flatMap((each) => ["--override", each]),
    ];
    const started = JSON.parse(await this.run(args)).data;
    const registry = ["--schema-registry", started.map((node) => `http://${node.admin}`).join(",")];
    await this.run([
      "profiles",
      "create",
      name,
      "-b",
      started.map((node) => node.kafka).join(","),
      ...registry,
      ...profile,
    ]);
    return started;
  }

  /** Starts `logbus admin` on a free port, and returns its process, which has a `url`. */
  async admin(args) {
    const child = this.start(["admin", "--listen", "127.0.0.1:0", ...args], { stdout: "pipe" });
    const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
    if (!line?.startsWith("logbus admin ready: ")) throw new Error(`logbus admin did not start: ${line} ${child.log}`);
    return Object.assign(child, { url: line.replace("logbus admin ready: ", "").replace(/\/$/, "") });
  }
}
