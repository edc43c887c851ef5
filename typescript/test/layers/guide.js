// Loads the code blocks of docs/guides/fencing-typescript.md.
import { createRequire } from "node:module";
import { transformSync } from "esbuild";
import pg from "pg";
import * as semanode from "../../dist/index.js";
import { evaluate, guide } from "../layer-cases.js";

const requireLayer = createRequire(import.meta.url);

/** Returns the code block that contains `text`. */
export function block(text) {
  const blocks = [...guide.matchAll(/^```\w+\n(.*?)^```/gms)].map((match) => match[1]);
  return blocks.find((code) => code.includes(text));
}

/** Runs the block that declares `name`, and returns that value. */
export function load(name, variables = {}) {
  const { code } = transformSync(block(name), { loader: "ts", format: "cjs" });
  const require = (path) => (path === "semanode" ? semanode : requireLayer(path));
  return evaluate(`${code}\nreturn ${name};`, { require, module: {}, ...variables });
}

export function poolWithListeners(connectionString) {
  return load("pool", { pg, connectionString, console: { warn() {} } });
}
