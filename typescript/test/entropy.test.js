import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { drawEntropy } from "../dist/esm/worker/entropy.js";
import { withBuiltin, withConstantKernel, withConstantProcess } from "./entropy.js";

const needsDevice = { skip: process.platform === "win32" };
const DRAWS = 1000;

function countDistinctDraws() {
  return new Set(Array.from({ length: DRAWS }, () => drawEntropy().toString("hex"))).size;
}

function deny() {
  throw new Error("permission denied");
}

test("the kernel separates copies whose clocks are equal", needsDevice, () => {
  assert.equal(withConstantProcess(countDistinctDraws), DRAWS);
});

test("the clock separates copies whose kernels are equal", () => {
  assert.ok(withConstantKernel(countDistinctDraws) > 1);
});

test("a draw works without the device", () => {
  assert.equal(withBuiltin(fs, "openSync", deny, countDistinctDraws), DRAWS);
});

test("a draw leaves no descriptor open, even if its read fails", needsDevice, () => {
  const before = fs.readdirSync("/dev/fd");
  drawEntropy();
  withBuiltin(fs, "readSync", deny, drawEntropy);
  assert.deepEqual(fs.readdirSync("/dev/fd"), before);
});

test("in Deno, a draw opens the device only if that needs no prompt", needsDevice, (t) => {
  t.after(() => delete globalThis.Deno);
  for (const [state, expected] of Object.entries({ prompt: 0, denied: 0, granted: 1 })) {
    globalThis.Deno = { permissions: { querySync: () => ({ state }) } };
    const open = t.mock.fn(fs.openSync);
    withBuiltin(fs, "openSync", open, drawEntropy);
    assert.equal(open.mock.callCount(), expected, state);
  }
});
