// Loads the code blocks of docs/guides/fencing-drivers.md, and the models that it links to.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { transformSync } from "esbuild";
import pg from "pg";
import * as semanode from "../../dist/index.js";
import { evaluate } from "../layer-cases.js";
import { blocksOf } from "../manual-types.js";

const requireLayer = createRequire(import.meta.url);

/** Returns the text of a file in examples/fencing. */
export function example(file) {
  return readFileSync(new URL(`../../../examples/fencing/${file}`, import.meta.url), "utf8");
}

/** The guide's TypeScript blocks, and the model for Drizzle. */
export const blocks = [...blocksOf("docs/guides/fencing-drivers.md"), example("schema.ts")];

/** Runs the block that declares `name`, and returns that value. */
export function load(name, variables = {}) {
  const block = blocks.find((text) => text.includes(name));
  const { code } = transformSync(block, { loader: "ts", format: "cjs" });
  const require = (path) => (path === "semanode" ? semanode : requireLayer(path));
  return evaluate(`${code}\nreturn ${name};`, { require, module: {}, ...variables });
}

export function poolWithListeners(connectionString) {
  return load("pool", { pg, connectionString, console: { warn() {} } });
}
