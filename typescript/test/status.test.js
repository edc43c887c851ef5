// The client combines the status of all endpoints. The cases are shared with the other clients.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { DeniedError } from "../dist/esm/index.js";
import { disconnect, failure, hang, mockNode } from "./mock.js";
import { withoutStall } from "./stalls.js";

const cases = JSON.parse(readFileSync(new URL("../../conformance/status.json", import.meta.url), "utf8"));
const faults = { down: disconnect, hangs: hang, denies: () => failure(403, "DENIED") };

function parse(view) {
  const [clusterId, ...members] = view.split(" ");
  const nodes = members.map((member) => {
    const [id, state, term, version = ""] = member.split(/[=/]/);
    const error = state === "unreachable" ? "gone" : "";
    return { id, state, term: Number(term), version, leader: state === "leader", error };
  });
  return { clusterId, term: nodes.find((node) => node.leader)?.term ?? 0, nodes };
}

describe("status", { concurrency: true, timeout: 120_000 }, () => {
  for (const { name, views, want, warnings } of cases) {
    test(name, async (t) => {
      const start = (view) => mockNode(t, { status: faults[view] ?? (() => [200, parse(view)]) });
      const nodes = await Promise.all(views.map(start));
      const endpoints = nodes.map((node) => node.endpoint);
      const { warnings: got = [], ...status } = await withoutStall(t, () => nodes[0].client({ endpoints }).status());
      assert.deepEqual(status, parse(want));
      assert.equal(got.length, warnings.length, got.join("\n"));
      for (const [i, text] of warnings.entries()) {
        assert.ok(got[i].startsWith(text.replace(/\$(\d)/, (_, n) => endpoints[n])), got[i]);
      }
    });
  }

  test("throws the rejection if no node reports", async (t) => {
    const node = await mockNode(t, { status: faults.denies });
    await assert.rejects(node.client().status(), DeniedError);
  });

  test("can be aborted", async (t) => {
    const node = await mockNode(t, { status: hang });
    const controller = new AbortController();
    const result = node.client().status({ signal: controller.signal });
    await node.received("status");
    controller.abort(new Error("stop"));
    await assert.rejects(result, /stop/);
  });
});
