// Starts logbus processes, collects their logs, and stops them all at the end.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { reserveAddress, reservePort } from "./ports.js";

export const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const BINARY = process.env.LOGBUS_BIN ?? join(ROOT, "target/quick/logbus");
/** The timeout of a single wait. A test as a whole has none, because its duration depends on the machine. */
export const WAIT_MS = Number(process.env.LOGBUS_CONSOLE_TIMEOUT_MS ?? 55_000);
const LOG_LINES = 40;

export const AUTHORIZER = [
  "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users=User:ANONYMOUS",
];
const BROKER_CONFIG = [
  "offsets.topic.num.partitions=3",
  "transaction.state.log.num.partitions=3",
  "group.initial.rebalance.delay.ms=0",
  // The controller's own elections of preferred leaders would change a cluster in the middle of a test.
  "leader.imbalance.check.interval.seconds=86400",
];
/** Keeps a broker that gets little CPU time from being fenced or removed from an ISR. */
const NO_FAILOVER = ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];

/** Returns the result of a promise, or fails if it takes too long. */
export function withTimeout(what, promise, timeoutMs = WAIT_MS) {
  let timer;
  const timeout = new Promise((_, reject) => {
    const error = new Error(`timed out waiting until ${what}`);
    timer = setTimeout(() => reject(error), timeoutMs);
  });
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer));
}

/** Waits until `check` returns a true value, and returns that. An error counts as false. */
export async function until(what, check, timeoutMs = WAIT_MS) {
  let cause;
  let isOver = false;
  const poll = async () => {
    for (let pause = 50; !isOver; pause = Math.min(2 * pause, 500)) {
      const result = await check().catch((error) => {
        cause = error;
      });
      if (result) return result;
      await sleep(pause);
    }
  };
  try {
    return await withTimeout(what, poll(), timeoutMs);
  } catch (error) {
    throw Object.assign(error, { cause });
  } finally {
    isOver = true;
  }
}

/** The sandboxes that are not closed yet. */
const sandboxes = new Set();

// The nodes of a local cluster would outlive an interrupted run. The test runner repeats the signal.
for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => Promise.allSettled([...sandboxes].map((each) => each.close())).then(() => process.exit(1)));

/** Returns the end of the log of every process in an open sandbox. */
export function serverLogs() {
  const tail = (log) => log.trimEnd().split("\n").slice(-LOG_LINES).join("\n");
  const logs = [...sandboxes].flatMap((sandbox) => sandbox.logs);
  return logs.map(({ name, read }) => `--- log of ${name}\n${tail(read())}\n`).join("");
}

const words = (args) => (typeof args === "string" ? args.split(" ") : args);

/** A temporary home directory, and the processes that run in it. */
export class Sandbox {
  directory = mkdtempSync(join(tmpdir(), "logbus-console-"));
  logs = [];
  #cleanups = [];
  #closed;
  #options = {
    cwd: this.directory,
    env: { PATH: process.env.PATH, HOME: this.directory, AWS_EC2_METADATA_DISABLED: "true" },
  };

  constructor() {
    sandboxes.add(this);
  }

  /** Registers work for `close`, which does the latest first. */
  defer(cleanup) {
    this.#cleanups.unshift(cleanup);
  }

  close() {
    this.#closed ??= this.#cleanUp();
    return this.#closed;
  }

  async #cleanUp() {
    while (this.#cleanups.length) await this.#cleanups.shift()();
    rmSync(this.directory, { recursive: true, force: true });
    sandboxes.delete(this);
  }

  /** Writes a file, and returns its path. */
  write(name, text) {
    const path = join(this.directory, name);
    writeFileSync(path, text);
    return path;
  }

  /** Runs a command to its end and returns its output. A string is split at spaces. */
  run(args, input = "") {
    return new Promise((resolve, reject) => {
      const options = { ...this.#options, timeout: WAIT_MS, killSignal: "SIGKILL" };
      const child = execFile(BINARY, words(args), options, (error, out) =>
        error ? reject(Object.assign(error, { out })) : resolve(out),
      );
      child.stdin.on("error", () => {}).end(input);
    });
  }

  /** Starts a process that runs until `close`. Its `log` has the end of its stderr. */
  start(args, { program = BINARY, stdout = "ignore" } = {}) {
    const child = spawn(program, words(args), { ...this.#options, stdio: ["pipe", stdout, "pipe"] });
    child.log = "";
    child.stderr.on("data", (chunk) => {
      child.log = (child.log + chunk).slice(-20_000);
    });
    this.logs.push({ name: `${basename(program)} ${words(args).join(" ")}`, read: () => child.log });
    child.stdin.on("error", () => {});
    const exited = once(child, "exit");
    child.stop = () => child.kill("SIGKILL") && exited;
    this.defer(child.stop);
    return child;
  }

  /**
   * Starts a local cluster, saves a profile of the same name, and returns its nodes. Only a cluster with `failover`
   * has several controllers, and fences a broker that stops responding.
   */
  async cluster(name, count, { overrides = [], profile = [], failover = false } = {}) {
    const ids = Array.from({ length: count }, (_, index) => index + 1);
    // A node's controller port is 100 above its client port, and its admin port is 200 above.
    const port = await reservePort(ids.flatMap((id) => [id - 1, id + 99, id + 199]));
    for (const id of ids) {
      const path = join(this.directory, name, `node-${id}`, "broker.log");
      this.logs.push({ name: `${name} node ${id}`, read: () => (existsSync(path) ? readFileSync(path, "utf8") : "") });
    }
    this.defer(() => this.run(`cluster kill -d ${name} ${ids.join(" ")}`).catch(() => {}));
    const config = [...BROKER_CONFIG, ...(failover ? [] : NO_FAILOVER), ...overrides];
    const args = [
      ...words(`cluster start -d ${name} -n ${count} --base-port ${port} -o json`),
      ...(failover ? [] : ["--controllers", "1"]),
      ...config.flatMap((each) => ["--override", each]),
    ];
    const nodes = JSON.parse(await this.run(args)).data;
    await this.profile(name, nodes, profile);
    return nodes;
  }

  /** Saves a profile for a cluster, which may belong to another sandbox. */
  profile(name, nodes, options = []) {
    const brokers = nodes.map((node) => node.kafka).join(",");
    const registry = nodes.map((node) => `http://${node.admin}`).join(",");
    return this.run(["profiles", "create", name, "-b", brokers, "--schema-registry", registry, ...options]);
  }

  /** Starts `logbus admin` with an empty data directory, and returns its process, which has a `url`. */
  async admin(args) {
    const own = ["--listen", await reserveAddress(), "--data-dir", mkdtempSync(join(this.directory, "admin-"))];
    const child = this.start(["admin", ...own, ...words(args)], { stdout: "pipe" });
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    const { value: line } = await withTimeout("logbus admin is ready", lines.next());
    if (!line?.startsWith("logbus admin ready: ")) throw new Error(`logbus admin did not start: ${line} ${child.log}`);
    return Object.assign(child, { url: line.replace("logbus admin ready: ", "").replace(/\/$/, "") });
  }
}
