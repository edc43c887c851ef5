// Fails in ways that the program does not observe at once, or at all. None may cause an unhandled rejection.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, ClientClosedError, LockLostError } from "semanode";
import { longTTL, shortTTL } from "../fixtures.js";

const client = new Client();

// A lost lock that is never released.
const ignored = await client.lock("rejections/ignored", { ttl: shortTTL, atMost: shortTTL / 2 });
if (!ignored.signal.aborted) await once(ignored.signal, "abort");

// The work and the release both fail.
const failure = new Error("the work failed");
async function work({ name, token, signal }) {
  const aborted = once(signal, "abort");
  await client.revoke(name, token);
  await aborted;
  throw failure;
}
await assert.rejects(client.withLock("rejections/both", { ttl: shortTTL }, work), failure);

// The client closes with a holder, a waiter, a watch that is being read and one that is not.
const held = await client.lock("rejections/closed", { ttl: longTTL });
const [reading, suspended] = [client.watch("rejections/none"), client.watch("rejections/")];
await Promise.all([reading.next(), suspended.next()]);
const pending = [client.lock(held.name), reading.next()].map((call) => assert.rejects(call, ClientClosedError));
await client.close();
await Promise.all(pending);
assert.ok(held.signal.reason instanceof LockLostError);
