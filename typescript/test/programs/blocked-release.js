// Releases two locks and blocks the event loop at once, until another process has acquired each.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { Client } from "semanode";
import { binary, longTTL } from "../fixtures.js";

const client = new Client();
const locks = await Promise.all(["a", "b"].map((name) => client.lock(`blocked-release/${name}`, { ttl: longTTL })));
for (const { name, release } of locks) {
  void release();
  assert.equal(spawnSync(binary, ["acquire", name, "--wait", "60s"]).status, 0);
}
