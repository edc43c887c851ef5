// Virtual time for the worker's modules, and fake nodes that they reach through Unix sockets. Import this module first.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import os from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { Message, Writer } from "../dist/esm/worker/protobuf.js";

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
os.uptime = process.uptime;
process.hrtime = Object.assign(() => [0, 0], process.hrtime); // in a container, the clock would read the real file
syncBuiltinESMExports();
globalThis.clearTimeout = (timer) => timers.delete(timer);
globalThis.setTimeout = (run, duration) => {
  const timer = { run, unref: () => timer, refresh: () => Object.assign(timer, { at: time + Math.max(0, duration) }) };
  timers.add(timer);
  return timer.refresh();
};
net.connect = ({ port }) => new net.Socket().connect(`${nodes[port - 1].path}2`);
http.Agent.prototype.createConnection = ({ port }) => {
  const { path, handshake } = nodes[port - 1];
  const socket = new net.Socket().on("close", () => events++);
  if (handshake === 0) return socket.connect(path);
  setTimeout(() => socket.destroyed || socket.connect(path), handshake);
  return socket;
};

export const now = () => time;
export const delay = (duration) => new Promise((resolve) => setTimeout(resolve, duration));

/** Returns a test that runs in virtual time, with seeded random numbers. */
export function inVirtualTime(body, firstSeed = 1) {
  return async (t) => {
    let seed = firstSeed;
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
  for (let quiet = 0; quiet < QUIET_TURNS;) {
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

/**
 * Starts a node. `reply` gets the operation, fields and connection of each request, and returns [delay, status, body].
 * Over HTTP/1.1, it also gets the response, which it may write itself if it returns [NEVER].
 * With `streams`, the node also serves acquires and renewals over HTTP/2.
 */
export async function fakeNode(reply, { streams = false } = {}) {
  const directory = mkdtempSync(join(os.tmpdir(), "sema-"));
  const requests = [];
  const node = {
    reply,
    requests,
    path: join(directory, "node"),
    /** The time that a new connection takes. */
    handshake: 0,
    /** The Sema-Leader header, which a proxy may remove. */
    leader: undefined,
    endpoint: { host: "127.0.0.1", port: nodes.length + 1, tls: false, path: "" },
    connections: 0,
    open: 0,
    times: (operation) => requests.filter(({ op }) => op === operation).map(({ at }) => at),
  };
  nodes.push(node);
  const receive = (op, fields, connection, response) => {
    requests.push({ op, fields, at: time, onStream: !(connection instanceof net.Socket) });
    events++;
    return node.reply(op, fields, connection, response);
  };
  const server = http.createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, async (request, response) => {
    const text = Buffer.concat(await request.toArray().catch(() => [])).toString();
    const [op, query] = request.url.slice("/v1/".length).split("?");
    const fields = text ? JSON.parse(text) : Object.fromEntries(new URLSearchParams(query));
    if (node.leader) response.setHeader("sema-leader", node.leader);
    if (streams) response.setHeader("sema-client-id", "0".repeat(32));
    const [after, status, body] = receive(op, fields, request.socket, response);
    setTimeout(() => response.writeHead(status).end(typeof body === "string" ? body : JSON.stringify(body)), after);
  });
  if (streams) await serveStreams(`${node.path}2`, receive);
  server.on("connection", (socket) => {
    events++;
    node.connections++;
    node.open++;
    socket.on("close", () => node.open--);
  });
  closers.push(() => {
    server.close();
    server.closeAllConnections();
    rmSync(directory, { recursive: true, force: true });
  });
  await once(server.listen({ path: node.path, backlog: 2048 }), "listening");
  return node;
}

/** The fields of a Call that a fake node serves. */
const OPERATIONS = { 3: "acquire", 5: "touch" };
const ERROR_CODES = { NOT_LEADER: 4, ATTEMPT_FINISHED: 7, UNAUTHENTICATED: 11 };

async function serveStreams(path, receive) {
  const server = http2.createServer().on("stream", (stream) => {
    closers.push(() => stream.session?.destroy());
    stream.on("error", () => {}).respond();
    let data = Buffer.alloc(0);
    stream.on("data", (chunk) => {
      data = Buffer.concat([data, chunk]);
      while (data.length >= 5 && data.length >= 5 + data.readUInt32BE(1)) {
        const end = 5 + data.readUInt32BE(1);
        for (const call of new Message(data, 5, end).messages(1)) {
          if (call.message(8)) continue; // a cancellation
          const kind = [3, 5].find((field) => call.message(field));
          const [after, status, body] = receive(
            OPERATIONS[kind] ?? "ping",
            { name: call.message(kind)?.text(1) },
            stream,
          );
          const answer = encodeAnswer(call.number(1), status === 200 && kind, body);
          setTimeout(() => stream.writable && stream.write(answer), after);
        }
        data = data.subarray(end);
      }
    });
  });
  closers.push(() => server.close());
  await once(server.listen(path), "listening");
}

/** Returns a gRPC message with a grant, or with an error if there is no `kind`. */
function encodeAnswer(id, kind, { name = "", owner = "", token = "1", createdAt, error } = {}) {
  const out = new Writer(512);
  const nest = (field, write) => {
    const start = out.begin(field);
    write();
    out.end(start);
  };
  const detail = () => {
    out.bytes(1, "/sema.v1.ErrorDetail");
    nest(2, () => out.uint(1, ERROR_CODES[error?.code] ?? ERROR_CODES.NOT_LEADER));
  };
  const grant = () => {
    out.uint(1, 1).bytes(2, name).bytes(3, owner).uint(5, BigInt(token));
    if (!createdAt) return;
    const [whole, fraction = ""] = createdAt.slice(0, -1).split(".");
    nest(7, () => out.uint(1, Date.parse(`${whole}Z`) / 1000).uint(2, Number(fraction.padEnd(9, "0"))));
  };
  out.length = 5;
  nest(1, () => {
    out.uint(1, id);
    if (kind) nest(kind, () => nest(1, grant));
    else nest(8, () => nest(3, detail));
  });
  out.buffer.writeUInt32BE(out.length - 5, 1);
  return out.buffer.subarray(0, out.length);
}
