// Fakes the timers and clocks, "before" or "after" the package loads.
import assert from "node:assert/strict";
import { mock } from "node:test";
import { shortTTL, withGrowingWait } from "../fixtures.js";
import { assertRivalFails } from "./rival.js";

const when = process.argv[2];
const name = `fake-timers/${when}`;

if (when === "after") await import("semanode");
mock.timers.enable();
// Jest and Sinon also replace these.
performance.now = () => Date.now();
process.hrtime = Object.assign(() => [Date.now() / 1000, 0], { bigint: () => BigInt(Date.now()) * 1_000_000n });
const { Client } = await import("semanode");

const client = new Client();
await client.withLock(name, { ttl: shortTTL }, async ({ check }) => {
  mock.timers.tick(100 * shortTTL); // fake time does not end a lease
  check();
  // A wait ends while fake time stands still,
  assert.equal(await withGrowingWait((wait) => client.tryLock(name, { wait })), null);
  assertRivalFails(name, shortTTL); // and renewal continues
  check();
});
