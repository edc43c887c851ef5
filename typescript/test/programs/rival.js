// Tries to take a lock from another process, with the semanode command.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { binary } from "../fixtures.js";

/** Blocks this thread while another process waits for a lock, and asserts that its wait fails. */
export function assertRivalFails(name, wait) {
  const { status, stderr } = spawnSync(binary, ["acquire", name, "--wait", `${wait}ms`], { encoding: "utf8" });
  assert.equal(status, 3, `the rival was not refused: ${stderr}`);
}
