// The tag that identifies the process of a worker. The cases are shared with the other clients.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire, syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";
import { Worker } from "node:worker_threads";
import { newPlan } from "../dist/esm/spread/plan.js";
import { formatTag, hasEnded, hostChecksum, parseTag, thisProcess } from "../dist/esm/spread/process.js";
import { startProgram } from "./fixtures.js";

const require = createRequire(import.meta.url);
const cases = JSON.parse(readFileSync(new URL("../../tests/conformance/spread.json", import.meta.url), "utf8"));
const self = thisProcess();
const NO_PID = 999_999_999;
const missing = { ...self, pid: NO_PID };

/** Replaces a property until the end of a test. */
function replace(t, object, key, value) {
  const original = Object.getOwnPropertyDescriptor(object, key);
  Object.defineProperty(object, key, { value, configurable: true, enumerable: true });
  syncBuiltinESMExports();
  t.after(() => {
    if (original) Object.defineProperty(object, key, original);
    else delete object[key];
    syncBuiltinESMExports();
  });
}

test("a host's checksum is that of the shared cases", () => {
  for (const { name, checksum } of cases.hosts) assert.equal(hostChecksum(name), checksum);
});

test("a tag is parsed and formatted as in the shared cases", () => {
  for (const { owner, ...expected } of cases.processes) {
    assert.deepEqual(parseTag(owner), expected.host === null ? undefined : expected, owner);
    if (expected.host !== null) assert.ok(owner.endsWith(formatTag(expected)), owner);
  }
});

test("the longest owner leaves room for the tag", () => {
  const { member } = newPlan("feeds", ["a"], {}, "o".repeat(256));
  assert.equal(member.length, 256);
  assert.deepEqual(parseTag(member), { host: hostChecksum(os.hostname()), pid: process.pid, nonce: self.nonce });
});

test("a worker has no tag if the host name is unavailable", (t) => {
  replace(t, os, "hostname", () => assert.fail("unavailable"));
  assert.match(newPlan("feeds", ["a"], {}, "me").member, /^me#[0-9a-f]{16}$/);
});

test("the check sends only signal 0, and any error but ESRCH means that the process exists", (t) => {
  const kill = t.mock.method(process, "kill");
  assert.equal(hasEnded(missing, self), true);
  for (const code of ["EPERM", "ERR_ACCESS_DENIED", undefined]) {
    kill.mock.mockImplementation(() => {
      throw Object.assign(new Error("failed"), { code });
    });
    assert.equal(hasEnded(missing, self), false);
  }
  for (const call of kill.mock.calls) assert.deepEqual(call.arguments, [NO_PID, 0]);
});

for (const runtime of ["bun", "deno"]) {
  test(`${runtime} on Windows detects only a repeated PID`, (t) => {
    const kill = t.mock.method(process, "kill", () => {});
    replace(t, process, "platform", "win32");
    replace(t, process, "versions", { [runtime]: "1" });
    assert.equal(hasEnded(missing, self), false);
    assert.equal(hasEnded({ ...self, nonce: "1" }, { ...self, nonce: "2" }), true);
    assert.equal(kill.mock.callCount(), 0);
  });
}

for (const state of ["granted", "prompt", "denied"]) {
  test(`Deno's permissions are used only if they are granted: ${state}`, (t) => {
    replace(t, globalThis, "Deno", { permissions: { querySync: () => ({ state }) } });
    const isGranted = state === "granted";
    assert.deepEqual(thisProcess(), isGranted ? self : undefined);
    assert.equal(hasEnded(missing, self), isGranted);
  });
}

test("another copy of the package and a later thread have the same tag", async () => {
  const path = require.resolve("../dist/cjs/spread/process.js");
  assert.deepEqual(require(path).thisProcess(), self);
  const source = `const { parentPort, workerData } = require("node:worker_threads");
    parentPort.postMessage(require(workerData).thisProcess());`;
  assert.deepEqual(await once(new Worker(source, { eval: true, workerData: path }), "message"), [self]);
});

test("threads that import the package before the main thread do not seem to have ended", async (t) => {
  const processes = JSON.parse(await startProgram(t, "process-tags.js", [], {}).exited);
  assert.equal(processes.length, 3);
  for (const a of processes) {
    for (const b of processes) assert.equal(hasEnded(a, b), false);
  }
});
