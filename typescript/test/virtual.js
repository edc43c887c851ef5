// Virtual time for the worker's modules, and fake nodes that they reach through Unix sockets. Import this module first.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";

const MAX_TIME = 3_600_000;
export const NEVER = 2 * MAX_TIME;
/** A Unix socket delivers data at once, so nothing is in transit after this many quiet turns of the event loop. */
const QUIET_TURNS = 10;

let time = 0;
let events = 0;
const timers = new Set();
const nodes = [];
const closers = [];

process.uptime = () => time / 1000;
globalThis.clearTimeout = (timer) => timers.delete(timer);
globalThis.setTimeout = (run, duration) => {
  const timer = { run, at: time + Math.max(0, duration) };
  timers.add(timer);
  return timer;
};
http.Agent.prototype.createConnection = ({ port }) => {
  const { path, handshake } = nodes[port - 1];
  const socket = new Socket().on("close", () => events++);
  if (handshake === 0) return socket.connect(path);
  setTimeout(() => socket.destroyed || socket.connect(path), handshake);
  return socket;
};

export const now = () => time;
export const delay = (duration) => new Promise((resolve) => setTimeout(resolve, duration));

/** Returns a test that runs in virtual time, with seeded random numbers. */
export function inVirtualTime(body) {
  return async (t) => {
    let seed = 1;
    t.mock.method(Math, "random", () => {
      seed = (seed * 48_271) % (2 ** 31 - 1);
      return seed / 2 ** 31;
    });
    time = 0;
    let done = false;
    const result = body().finally(() => {
      done = true;
    });
    try {
      await Promise.all([result, advanceUntil(() => done)]);
    } finally {
      // Calls that are still running fail, and then sleep forever.
      for (const close of closers.splice(0)) close();
      await settle();
      timers.clear();
    }
  };
}

async function settle() {
  for (let quiet = 0; quiet < QUIET_TURNS; ) {
    const before = events;
    await setImmediate();
    quiet = events === before ? quiet + 1 : 0;
  }
}

async function advanceUntil(done) {
  for (;;) {
    await settle();
    if (done()) return;
    time = Math.min(...[...timers].map(({ at }) => at));
    if (time > MAX_TIME) throw new Error("the test is stuck");
    for (const timer of [...timers]) if (timer.at <= time && timers.delete(timer)) timer.run();
  }
}

/** Starts a node. `reply` gets the operation, fields and socket of each request, and returns [delay, status, body]. */
export async function fakeNode(reply) {
  const directory = mkdtempSync(join(tmpdir(), "sema-"));
  const requests = [];
  const node = {
    reply,
    requests,
    path: join(directory, "node"),
    /** The time that a new connection takes. */
    handshake: 0,
    endpoint: { host: "127.0.0.1", port: nodes.length + 1, tls: false, path: "" },
    connections: 0,
    open: 0,
    times: (operation) => requests.filter(({ op }) => op === operation).map(({ at }) => at),
  };
  nodes.push(node);
  const server = http.createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, async (request, response) => {
    const text = Buffer.concat(await request.toArray().catch(() => [])).toString();
    const op = request.url.split("?")[0].slice("/v1/".length);
    requests.push({ op, at: time });
    events++;
    const [after, status, body] = node.reply(op, JSON.parse(text || "{}"), request.socket);
    setTimeout(() => response.writeHead(status).end(typeof body === "string" ? body : JSON.stringify(body)), after);
  });
  server.on("connection", (socket) => {
    events++;
    node.connections++;
    node.open++;
    socket.on("close", () => node.open--);
  });
  closers.push(() => {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true, force: true });
  });
  await once(server.listen({ path: node.path, backlog: 2048 }), "listening");
  return node;
}
