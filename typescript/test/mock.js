// A scripted node for the unit tests. It has no lock rules: each test decides the responses.
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { Client } from "../dist/esm/index.js";

/** A token that a double cannot represent. */
export const TOKEN = 2n ** 53n + 1n;

let serial = 0;

export function grant({ name }, fields = {}) {
  const expiresAt = new Date(++serial).toISOString();
  return [200, { status: "ACQUIRED", name, token: String(TOKEN), expiresAt, slots: [0], fence: "f", ...fields }];
}

export function busy({ name }) {
  return [409, { status: "OWNED_BY_SOMEONE_ELSE", name, holder: "rival", holderToken: "7", waiting: 1 }];
}

export function failure(status, code, fields = {}) {
  return [status, { error: { code, message: `mock ${code}`, ...fields } }];
}

export const hang = () => new Promise(() => {});

export function disconnect(_, { request }) {
  request.socket.destroy();
  return hang();
}

/** Returns a handler that uses each of the given handlers once, and the last one from then on. */
export function inTurn(...handlers) {
  return (...args) => (handlers.length > 1 ? handlers.shift() : handlers[0])(...args);
}

const defaults = {
  acquire: (body) => grant(body),
  touch: (body) => grant(body),
  release: ({ name }) => [200, { name, released: true }],
  get: ({ name }) => [200, { name, holders: [], holding: 0, waiting: 0 }],
};

/** Starts a node whose handlers return [status, body, headers], and stops it after the test. */
export async function mockNode(t, handlers = {}) {
  const log = [];
  const events = new EventEmitter().setMaxListeners(0);
  const server = createServer(async (request, response) => {
    const url = new URL(request.url, "http://mock");
    const text = Buffer.concat(await request.toArray().catch(() => [])).toString();
    if (request.method === "POST" && !text) return;
    const body = text ? JSON.parse(text) : Object.fromEntries(url.searchParams);
    const op = url.pathname.split("/").at(-1);
    log.push({ op, body, headers: request.headers, path: url.pathname });
    events.emit("request");
    const [status, result, headers] = await (handlers[op] ?? defaults[op])(body, { request, response });
    response.writeHead(status, headers).end(typeof result === "string" ? result : JSON.stringify(result));
  });
  await once(server.listen(0, "127.0.0.1", 2048), "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  const node = {
    server,
    log,
    endpoint: `127.0.0.1:${server.address().port}`,
    bodies: (op) => log.filter((entry) => entry.op === op).map((entry) => entry.body),
    /** Waits until the requests that have arrived meet a condition. */
    async until(condition) {
      while (!condition()) await once(events, "request");
    },
    received: (op, count = 1) => node.until(() => node.bodies(op).length >= count),
    client(options) {
      const client = new Client({ endpoints: node.endpoint, ...options });
      t.after(() => client.close());
      return client;
    },
  };
  return node;
}
