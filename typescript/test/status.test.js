// The client combines the status of all endpoints. The cases are shared with the other clients.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { disconnect, rejection, Scope, sessionOf, virtual } from "./scripted.js";
import { fakeNode, NEVER } from "./virtual.js";

// This module must load after the clock has been replaced.
const { queryStatus } = await import("../dist/esm/worker/survey.js");

const cases = JSON.parse(readFileSync(new URL("../../tests/conformance/status.json", import.meta.url), "utf8"));
const faults = { down: disconnect, hangs: () => [NEVER], denies: () => rejection(403, "DENIED") };

function parse(view) {
  const [clusterId, ...members] = view.split(" ");
  const warnings = [];
  const nodes = members.map((member) => {
    const [name, state, term, version = "", problem] = member.split(/[=/]/);
    const [id, disk] = name.split("@");
    const error = state === "unreachable" ? (problem ?? "gone").replaceAll("_", " ") : "";
    if (problem && !error) warnings.push(`${id}: ${problem}`);
    return { id, state, term: Number(term), version, leader: state === "leader", error, ...(disk && { member: name }) };
  });
  const term = nodes.find((node) => node.leader)?.term ?? 0;
  return { clusterId, term, nodes, ...(warnings.length > 0 && { warnings }) };
}

for (const { name, views, want, warnings } of cases) {
  virtual(`status: ${name}`, async () => {
    const nodes = await Promise.all(views.map((view) => fakeNode(faults[view] ?? (() => [0, 200, parse(view)]))));
    const { warnings: got = [], ...status } = await queryStatus(sessionOf(...nodes), new Scope());
    const { warnings: _, ...wanted } = parse(want);
    assert.deepEqual(status, wanted);
    assert.equal(got.length, warnings.length, got.join("\n"));
    for (const [i, text] of warnings.entries()) {
      assert.ok(got[i].startsWith(text.replace(/\$(\d)/, (_, n) => `127.0.0.1:${nodes[n].endpoint.port}`)), got[i]);
    }
  });
}

virtual("status throws the rejection if no node reports", async () => {
  await assert.rejects(queryStatus(sessionOf(await fakeNode(faults.denies)), new Scope()), { name: "DeniedError" });
});

// A status request or a watch that has timed out gets 8 s for its next try.
// Motivation: these tries do not stay open, so a busy node would never complete one.
virtual("status waits for a busy node", async () => {
  const view = parse("c n1=leader/1");
  assert.deepEqual(await queryStatus(sessionOf(await fakeNode(() => [7000, 200, view])), new Scope()), view);
});
