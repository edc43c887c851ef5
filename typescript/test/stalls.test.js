import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutStall } from "./stalls.js";

/** Replaces the clock, and returns a function that simulates a stall. */
function fakeStalls(t) {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  return () => {
    now += 60_000;
  };
}

test("withoutStall repeats an action only after a stall", async (t) => {
  const stall = fakeStalls(t);
  let runs = 0;
  const result = await withoutStall(t, async () => {
    if (++runs === 1) stall();
    return runs;
  });
  assert.equal(result, 2);
});

test("withoutStall reports a failure during a stall", async (t) => {
  const stall = fakeStalls(t);
  let runs = 0;
  const action = async () => {
    stall();
    assert.ok(++runs > 1);
  };
  await assert.rejects(withoutStall(t, action), assert.AssertionError);
});
