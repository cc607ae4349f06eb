// Reserves TCP ports across processes, by the rule that the Rust and Python tests also follow: a port belongs to the
// process that has bound the UDP port with the same number. The kernel releases it when that process ends.

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

/** The range is below the ports that the kernel assigns to outgoing connections. */
const FIRST_PORT = 20_000;
const LAST_PORT = 31_999;
const HOST = "127.0.0.1";

/** Resolves to whether a socket could be bound. */
const isBound = (socket) =>
  once(socket, "listening").then(
    () => true,
    (error) => (error.code === "EADDRINUSE" ? false : Promise.reject(error)),
  );

async function isTcpPortFree(port) {
  const server = createServer((connection) => connection.destroy()).listen(port, HOST);
  if (!(await isBound(server))) return false;
  await once(server.close(), "close");
  return true;
}

/** Reserves all of these ports, or none. */
async function tryReserve(ports) {
  const sockets = [];
  for (const port of ports) {
    const socket = createSocket({ type: "udp4", reuseAddr: false }).unref();
    sockets.push(socket);
    if (!(await isBound(socket.bind(port, HOST))) || !(await isTcpPortFree(port))) {
      for (const each of sockets) each.close();
      return false;
    }
  }
  return true;
}

/** Returns a port that is reserved until this process ends. With `offsets`, it reserves `port + offset` for each. */
export async function reservePort(offsets = [0]) {
  const count = LAST_PORT - FIRST_PORT + 1 - Math.max(...offsets);
  const start = randomInt(count);
  for (let step = 0; step < count; step++) {
    const port = FIRST_PORT + ((start + step) % count);
    if (await tryReserve(offsets.map((offset) => port + offset))) return port;
  }
  throw new Error(`no free port between ${FIRST_PORT} and ${LAST_PORT}`);
}

/** Returns a loopback address with a reserved port. */
export async function reserveAddress() {
  return `${HOST}:${await reservePort()}`;
}
