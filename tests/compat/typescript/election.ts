// Usage: election.js ENDPOINT
//
// A program that campaigns in a leader election. Change it only for an intended break in tests/compat/breaks.txt.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { type CampaignOptions, Client, type Election, type Work } from "semanode";

const terms = new EventEmitter();

const lead: Work<void> = async ({ token, signal }) => {
  terms.emit("elected", token);
  await once(signal, "abort");
};

async function nextToken(): Promise<bigint> {
  const [token] = await once(terms, "elected", { signal: AbortSignal.timeout(60_000) });
  return token;
}

const client = new Client({ endpoints: process.argv[2] });
const other = new Client({ endpoints: process.argv[2] });

const options: CampaignOptions = { owner: "alice", ttl: 60_000, windDown: 2000 };
const first: Election = client.campaign("leader", options, lead);
const firstToken = await nextToken();
const second = other.campaign("leader", lead);
assert.equal((await other.get("leader")).holders[0].owner, "alice");
assert.ok(first.isLeader());
assert.ok(!second.isLeader());

const [secondToken] = await Promise.all([nextToken(), first.close(), first.done]);
assert.ok(secondToken > firstToken);
assert.ok(second.isLeader());
assert.ok(!first.isLeader());

await other.close(); // also leaves the election
await second.done;
assert.deepEqual((await client.get("leader")).holders, []);

await client.close();
