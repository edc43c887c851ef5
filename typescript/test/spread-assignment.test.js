// The assignment of shards to workers. The cases are shared with the other clients.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { assign, memberOwner } from "../dist/esm/spread/assignment.js";
import { newPlan } from "../dist/esm/spread/plan.js";

const cases = JSON.parse(readFileSync(new URL("../../tests/conformance/spread.json", import.meta.url), "utf8"));
const numbers = (length) => Array.from({ length }, (_, i) => String(i));
const noPause = async () => {};

for (const { name, shards, group, shares } of cases.assignments) {
  test(`the shared assignment: ${name}`, async () => {
    const plan = newPlan("feeds", shards, {}, "owner");
    assert.equal(plan.group, `feeds/groups/${group}`);
    const expected = Object.entries(shares).flatMap(([worker, share]) => share.map((shard) => [shard, worker]));
    assert.deepEqual(await assign(plan.shards, Object.keys(shares), noPause), new Map(expected));
  });
}

test("a member's owner is shortened as in the shared cases", () => {
  for (const { owner, key, member } of cases.members) assert.equal(memberOwner(owner, key), member);
});

test("a join to 256 shards and 20 workers typically moves fewer than 30", async () => {
  const moves = [];
  for (const round of numbers(9)) {
    const workers = numbers(21).map((i) => `${round}#${i}`);
    const before = await assign(numbers(256), workers.slice(1), noPause);
    const after = await assign(numbers(256), workers, noPause);
    moves.push([...before].filter(([shard, worker]) => after.get(shard) !== worker).length);
  }
  assert.ok(moves.sort((a, b) => a - b)[4] < 30, `moves: ${moves}`);
});
