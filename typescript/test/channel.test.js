import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Worker } from "node:worker_threads";
import { CommandReader, CommandWriter } from "../dist/esm/channel.js";

// A batch of commands wakes the worker thread only twice.
// Motivation: a message for each command is too slow for many tasks.
test("a batch of commands needs two wake-ups, and a single command needs one", async () => {
  const received = [];
  const reader = new CommandReader(({ id }) => received.push(id));
  const wakeups = [];
  const writer = new CommandWriter((message) => wakeups.push(message));
  for (const [count, expected] of [
    [64, 2],
    [1, 1],
  ]) {
    const ids = Array.from({ length: count }, (_, id) => id);
    for (const id of ids) writer.write({ id });
    await undefined;
    assert.equal(wakeups.length, expected);
    for (const message of wakeups.splice(0)) reader.wake(message);
    assert.deepEqual(received.splice(0), ids);
  }
});

test("commands of any size reach another thread once and in order", { timeout: 120_000 }, async (t) => {
  const count = 20_000;
  const settingsOf = (id) => "é€😀".repeat(id % 5000 === 0 ? 50_000 : id % 40);
  const program = `
    const assert = require("node:assert");
    const { parentPort, workerData } = require("node:worker_threads");
    import(workerData).then(({ CommandReader }) => {
      let next = 0;
      const reader = new CommandReader((command) => {
        assert.deepStrictEqual(command, { id: next, settings: (${settingsOf})(next) });
        if (++next % 100 === 0) parentPort.postMessage(next);
      });
      parentPort.on("message", (message) => reader.wake(message));
    });`;
  const workerData = String(new URL("../dist/esm/channel.js", import.meta.url));
  const worker = new Worker(program, { eval: true, workerData });
  t.after(() => worker.terminate());
  const writer = new CommandWriter((message) => worker.postMessage(message));
  for (let id = 0; id < count;) {
    writer.write({ id, settings: settingsOf(id) });
    if (++id % 100 === 0) assert.deepEqual(await once(worker, "message"), [id]);
    else if (id % 7 === 0) await undefined;
  }
});
