// The warning that the worker thread writes while the program's event loop is blocked, in virtual time.
import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import { delay, inVirtualTime, now } from "./virtual.js";

const { alarm } = await import("../dist/esm/worker/alarm.js");
const { Scope } = await import("../dist/esm/worker/sync.js");

for (const [name, finish, expected] of [
  ["an alarm warns once per interval after the second, until it is canceled", (done) => done(), [2000, 3000, 4000]],
  ["an alarm continues after a failed write", (done) => done(new Error("EAGAIN")), [2000, 3000, 4000]],
  ["an alarm has at most one pending write", (done) => setTimeout(done, 5000), [2000]],
]) {
  test(name, async (t) => {
    const times = [];
    const write = t.mock.method(fs, "write", (_descriptor, _text, done) => {
      times.push(now());
      finish(done);
    });
    syncBuiltinESMExports();
    await inVirtualTime(async () => {
      const scope = new Scope();
      const ended = assert.rejects(alarm("blocked", 1000, scope));
      await delay(4500);
      scope.cancel();
      await ended;
    })(t);
    assert.deepEqual(times, expected);
    assert.deepEqual(write.mock.calls[0].arguments.slice(0, 2), [2, `(node:${process.pid}) SemaWarning: blocked\n`]);
  });
}
