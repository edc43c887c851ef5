// Blocks the event loop for longer than the TTL, from the first statement of the work.
import assert from "node:assert/strict";
import { Client } from "semanode";
import { shortTTL } from "../fixtures.js";
import { assertRivalFails } from "./rival.js";

await new Client().withLock("blocked", { ttl: shortTTL }, ({ check, signal }) => {
  assertRivalFails("blocked", 1.5 * shortTTL);
  check();
  assert.equal(signal.aborted, false);
});
