// An election counts a replica as the leader until its lock's signal aborts. These tests check that this ends
// before another replica can win, even if nothing notifies the program's thread.
import assert from "node:assert/strict";
import { virtual } from "./scripted.js";
import { delay } from "./virtual.js";

const { leaseTime } = await import("../dist/esm/clock.js");
const { Lease } = await import("../dist/esm/lease.js");
const { HeldLock } = await import("../dist/esm/lock.js");

const LEASE = 9000;

/** Returns a lock that is never renewed, and that calls `sendRelease` to release itself. */
function winElection(sendRelease) {
  const { buffer: slab, byteOffset: offset } = Lease.until(leaseTime() + LEASE).cells;
  const part = { name: "leader", slots: [0], fence: "1" };
  return new HeldLock({ token: 1n, parts: [part], slab, offset }, part, { release: sendRelease });
}

virtual("a leader's signal is aborted once its lease has ended, without a notification", async () => {
  const { signal } = winElection(assert.fail);
  await delay(LEASE - 1);
  assert.equal(signal.aborted, false);
  await delay(1);
  assert.equal(signal.aborted, true);
});

virtual("a leader's signal is aborted before its release is sent", async () => {
  let abortedAtRelease;
  const { signal, release } = winElection((done) => {
    abortedAtRelease = signal.aborted;
    done(true);
  });
  await release();
  assert.equal(abortedAtRelease, true);
});
