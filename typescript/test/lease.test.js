// These tests also run in Bun and Deno: see runtimes.test.js.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { suspend } from "./suspend.js";

const require = createRequire(import.meta.url);
const { COARSE_RESOLUTION, leaseTime } = require("../dist/cjs/clock.js");
const { Lease, leaseDuration } = require("../dist/cjs/lease.js");

const HOUR = 3_600_000;

test("a lease ends before its TTL on a clock that is slewed by a tenth", () => {
  for (const ttl of [100, 4000, 30_000, 168 * HOUR]) {
    const longest = leaseDuration(ttl) + COARSE_RESOLUTION;
    assert.ok(longest / 0.9 < ttl * 0.99 - 10, `TTL ${ttl}`);
    assert.ok(longest > (ttl * 2) / 3, `TTL ${ttl}`);
  }
});

test("a suspension ends a lease", { skip: process.platform !== "linux" }, () => {
  const lease = Lease.until(leaseTime() + HOUR);
  assert.equal(lease.loss(), undefined);
  suspend(HOUR + 2000);
  assert.equal(lease.loss(), "lapsed");
});

test("a renewal does not revive a lease", () => {
  const late = Lease.until(leaseTime() - 1);
  late.extend(leaseTime() + HOUR);
  assert.equal(late.loss(), "lapsed");

  const worker = Lease.until(leaseTime() + HOUR);
  assert.equal(new Lease(worker.cells).loss(worker.deadline), "lapsed");
  worker.extend(leaseTime() + 2 * HOUR);
  assert.equal(worker.loss(), "lapsed");
});

test("a response that arrives out of order does not shorten a lease", () => {
  const lease = Lease.until(leaseTime() + 2 * HOUR);
  const { deadline } = lease;
  lease.extend(leaseTime() + HOUR);
  assert.equal(lease.deadline, deadline);
});

test("later leases do not affect an earlier one", () => {
  const [ended, valid] = [Lease.until(leaseTime() - 1), Lease.until(leaseTime() + HOUR)];
  for (let i = 0; i < 1000; i++) {
    const lease = Lease.until(leaseTime() + HOUR);
    assert.deepEqual([ended.loss(), valid.loss(), lease.loss()], ["lapsed", undefined, undefined]);
    lease.end();
  }
});

test("a maximum that one thread has seen pass has passed for the other", () => {
  const worker = Lease.until(leaseTime() + 2 * HOUR);
  worker.cutOff("maximum", HOUR);
  assert.equal(worker.loss(), undefined);
  assert.equal(worker.loss(worker.maximum), "maximum");
  assert.equal(new Lease(worker.cells).loss(), "maximum");
  assert.equal(worker.ended(leaseTime()), false);
});

test("a lease that lapses before its maximum reports the lapse", () => {
  const lease = Lease.until(leaseTime() + HOUR);
  lease.cutOff("maximum", 2 * HOUR);
  assert.equal(lease.loss(leaseTime() + 3 * HOUR), "lapsed");
});

test("fake timers do not move the lease clock", (t) => {
  const lease = Lease.until(leaseTime() + HOUR);
  t.mock.method(Date, "now", () => 1e15);
  t.mock.method(performance, "now", () => 1e15);
  t.mock.method(process.hrtime, "bigint", () => 10n ** 21n);
  assert.equal(lease.loss(), undefined);
});
