// An editor shows only a member's own comment, so each duration must state its unit there. Every number in the built
// declarations counts as a duration unless this file lists it.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

/** The numeric members that are not durations, by type. */
const UNITLESS = {
  ClusterStatus: ["term", "commitIndex", "featureLevel"],
  HeldPart: ["slots"],
  HistoryQuery: ["pageSize"],
  HistorySummary: ["locks", "expired"],
  Holder: ["slots"],
  LockHeldError: ["waiting"],
  LockState: ["holding", "waiting", "reserved", "permitsInUse", "permitLimit"],
  Mode: ["permits", "weight"],
  NodeStatus: ["term", "commitIndex", "appliedIndex", "maxFeatureLevel"],
  ReadOptions: ["line"],
  Waiter: ["position", "names"],
};
/** Types that share a file with public ones, but that the package does not export. */
const INTERNAL = ["HeldLock", "Locks", "PgDriver"];

const REEXPORT = /^export .* from "(\..*)\.js";$/gm;
const COMMENT_AND_LINE = /^ *(\/\*\*[\s\S]*?\*\/\n)?(.+)$/gm;
const DECLARATION = /^(?:\w+ )*?(?:interface|class|type|function|const) (\w+)/;
const MEMBER = /(\w+)\??[:(<]/;

/** Returns the declaration files that an `exports` field names under any subpath or condition. */
function entryPoints(exports) {
  if (typeof exports !== "string") return Object.values(exports).flatMap(entryPoints);
  return exports.endsWith(".d.ts") ? [exports] : [];
}

/** Yields the text of each entry point's declarations, and of all files that they export from. */
function* publicDeclarations() {
  const manifest = new URL("../package.json", import.meta.url);
  const { exports } = JSON.parse(readFileSync(manifest, "utf8"));
  const files = new Set(entryPoints(exports).map((path) => new URL(path, manifest).href));
  for (const file of files) {
    const text = readFileSync(new URL(file), "utf8");
    for (const [, path] of text.matchAll(REEXPORT)) files.add(new URL(`${path}.d.ts`, file).href);
    yield text;
  }
}

/** Returns the durations in a declaration file. The compiler writes each member on its own line. */
function durationsIn(text) {
  const durations = [];
  let type;
  for (const [, comment = "", line] of text.matchAll(COMMENT_AND_LINE)) {
    type = DECLARATION.exec(line)?.[1] ?? type;
    const member = MEMBER.exec(line)?.[1] ?? "";
    const isNumeric = /\bnumber\b/.test(line);
    const isExempt = INTERNAL.includes(type) || UNITLESS[type]?.includes(member);
    if (isNumeric && !isExempt) durations.push({ name: `${type}.${member}`, comment });
  }
  return durations;
}

const durations = [...publicDeclarations()].flatMap(durationsIn);

test("every public duration states its unit", () => {
  const missing = durations.filter(({ comment }) => !comment.includes("milliseconds")).map(({ name }) => name);
  assert.deepEqual(missing, [], `write "milliseconds" in the comment, or add to UNITLESS: ${missing.join(", ")}`);
});

test("the search for durations covers options, results, parameters and subpaths", () => {
  const names = durations.map(({ name }) => name);
  const samples = ["LockOptions.ttl", "Holder.ttl", "Client.grace", "RunCoordinator.shouldRun", "NodeOptions.timeout"];
  for (const name of samples) assert.ok(names.includes(name), `${name} was not found`);
});
