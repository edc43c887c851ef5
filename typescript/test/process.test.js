// The client in the conditions of a Node.js process. Each test runs a program in test/programs.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startNode } from "semanode/testing";
import { awaitState, startProgram, timeout } from "./fixtures.js";

describe("a process", { concurrency: true, timeout }, () => {
  let node;
  before(async () => {
    node = await startNode();
  });
  after(() => node?.stop());
  const start = (t, file, ...args) => startProgram(t, file, args, { SEMANODE_ENDPOINTS: node.endpoints.join() });

  it("keeps its lock while the event loop is blocked", (t) => start(t, "blocked.js").exited);

  it("releases its locks while the event loop is blocked", (t) => start(t, "blocked-release.js").exited);

  it("ends the worker thread after its last client", (t) => start(t, "threads.js").exited);

  it("reports its locks as lost if the worker thread fails", (t) => start(t, "failed-thread.js").exited);

  it("fails its first check after a stop that outlasts the TTL", { skip: process.platform === "win32" }, async (t) => {
    const { child, exited, firstOutput } = start(t, "stopped.js");
    await firstOutput;
    await node.client().withLock("stopped", { also: ["stopped/1", "stopped/2", "stopped/3"] }, async () => {
      child.kill("SIGCONT");
      await exited;
    });
  });

  it("detects a suspension around a grant or a release", { skip: process.platform !== "linux" }, (t) =>
    Promise.all(["grant", "release", "signal"].map((when) => start(t, "suspended.js", when).exited)),
  );

  it(
    "shortens its leases without the uptime file",
    { skip: process.platform !== "linux" },
    (t) => start(t, "hidden-uptime.js").exited,
  );

  for (const kind of ["cluster", "worker_threads"]) {
    it(`has separate identities under ${kind}`, (t) => start(t, "copies.js", kind).exited);
  }

  for (const when of ["before", "after"]) {
    it(`ignores fake timers installed ${when} the import`, (t) => start(t, "fake-timers.js", when).exited);
  }

  it("exits while its client is idle, and leaves nothing behind", async (t) => {
    const output = await start(t, "idle.js").exited;
    // On a stalled machine, the first response can be late enough for a warning.
    assert.equal(output.replace(/^.*no response from any node: .*no response yet.*\n.*--trace-warnings.*\n/m, ""), "");
    await awaitState(t, node.client(), "idle", 0, 0);
  });

  it("frees the locks of a job that schedules itself inside withLock", (t) => start(t, "rescheduled.js").exited);

  it("has no unhandled rejections", (t) => start(t, "rejections.js").exited);
});
