// Replies for the fake nodes of virtual.js, and calls of the worker's modules in virtual time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { inVirtualTime, NEVER } from "./virtual.js";

// These modules must load after the clock has been replaced.
const { acquireRequest } = await import("../dist/esm/arguments.js");
const { Acquire } = await import("../dist/esm/worker/acquire.js");
const { Session } = await import("../dist/esm/worker/session.js");
export const { Scope } = await import("../dist/esm/worker/sync.js");

let serial = 0;

export function success(after, { name = "a", also } = {}) {
  return [after, 200, { status: "ACQUIRED", name, also, token: "1", released: true, serial: ++serial }];
}
export const rejection = (status, code, after = 0) => [after, status, { error: { code, message: code } }];
export const noLeader = (after = 0) => rejection(503, "NOT_LEADER", after);
export const busy = (after) => [after, 409, { status: "OWNED_BY_SOMEONE_ELSE", holder: "rival", holderToken: "7" }];
export function disconnect(_op, _fields, connection) {
  connection.destroy();
  return [NEVER];
}

export const waitOf = ({ wait = "0" }) => Number.parseInt(wait, 10);
export const isLong = (fields) => waitOf(fields) > 500;
export const times = (count, make) => Array.from({ length: count }, make);
export const sessionOf = (...nodes) => new Session({ endpoints: nodes.map(({ endpoint }) => endpoint) });

/** Acquires a name, by default a new one, with the options of `tryLock`. */
export function startAcquire(session, options = {}, scope = new Scope(), name = `lock ${++serial}`) {
  return new Acquire(session, acquireRequest(name, options, "owner", 0), scope).run();
}

export function assertBetween(value, min, max) {
  assert.ok(min <= value && value <= max, `${value} is not between ${min} and ${max}`);
}

export function virtual(name, body) {
  test(name, inVirtualTime(body));
}

/** Runs `body` once for each of `count` seeds of Math.random. $SEMA_SEED selects other seeds. */
export function generated(name, count, body) {
  test(name, async (t) => {
    const first = Number(process.env.SEMA_SEED ?? 1);
    for (let seed = first; seed < first + count; seed++) {
      await inVirtualTime(
        body,
        ((seed % 1e6) * 1_327_217_885 + 1) % (2 ** 31 - 1),
      )(t).catch((cause) => {
        throw new Error(`SEMA_SEED=${seed}: ${cause.message}`, { cause });
      });
      t.mock.reset();
    }
  });
}
