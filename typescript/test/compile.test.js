// Programs that must compile against the package's declarations.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));

function compile(program) {
  const flags = "--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --target es2025 --types node";
  const args = [path("../node_modules/typescript/lib/tsc.js"), ...flags.split(" "), path(`programs/${program}`)];
  const { status, stdout } = spawnSync(process.execPath, args, { cwd: path(".."), encoding: "utf8" });
  assert.equal(status, 0, stdout);
}

test("the types of fence.advance accept connections, and reject pools and tokens", () => compile("fence-types.ts"));

test("test doubles of a lock or a client need no detach", () => compile("double-types.ts"));
