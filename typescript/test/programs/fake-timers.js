// Fakes the timers and clocks, "before" or "after" the package loads.
import assert from "node:assert/strict";
import { mock } from "node:test";
import { shortTTL } from "../fixtures.js";
import { assertRivalFails } from "./rival.js";

const when = process.argv[2];
const name = `fake-timers/${when}`;

if (when === "after") await import("semanode");
mock.timers.enable();
// Jest and Sinon also replace these.
performance.now = () => Date.now();
process.hrtime = Object.assign(() => [Date.now() / 1000, 0], { bigint: () => BigInt(Date.now()) * 1_000_000n });
globalThis.queueMicrotask = () => {};
const { Client } = await import("semanode");

const client = new Client();
await client.withLock(name, { ttl: shortTTL }, async ({ check }) => {
  mock.timers.tick(100 * shortTTL); // fake time does not end a lease
  check();
  // A wait ends while fake time stands still, with or without a response from the node,
  await assert.rejects(client.lock(name, { wait: 1000 }), { name: /^(LockHeld|Unavailable|OutcomeUnknown)Error$/ });
  assertRivalFails(name, shortTTL); // and renewal continues
  check();
});

// The wait of close also ends while fake time stands still.
await new Promise((started) => client.withLock(name, () => new Promise(started)));
await client.close({ wait: 100 });
