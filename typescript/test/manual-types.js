// Compiles the TypeScript blocks of a page with "tsc --strict".
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("../..", import.meta.url));
export const CLIENT = 'declare const client: import("semanode").Client;';

export function blocksOf(page) {
  const text = readFileSync(join(root, page), "utf8");
  return [...text.matchAll(/^```(?:ts|typescript)\n(.*?)^```/gms)].map((match) => match[1]);
}

/** `contexts` declares, for each block, what the page's text defines. The blocks import libraries from `modules`. */
export function assertCompiles(blocks, contexts, modules) {
  assert.equal(blocks.length, contexts.length, "the number of blocks");
  const dir = mkdtempSync(join(modules, "manual-"));
  try {
    const files = blocks.map((_, i) => `block${i}.mts`);
    for (const [i, file] of files.entries()) writeFileSync(join(dir, file), `${blocks[i]}${contexts[i]}\n`);
    const compilerOptions = {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      module: "nodenext",
      types: ["node"],
      paths: { semanode: [join(root, "typescript/dist/index.d.ts")] },
    };
    writeFileSync(join(dir, "tsconfig.json"), JSON.stringify({ compilerOptions, files }));
    const tsc = join(root, "typescript/node_modules/typescript/lib/tsc.js");
    const { status, stdout } = spawnSync(process.execPath, [tsc, "-p", dir], { encoding: "utf8" });
    assert.equal(status, 0, stdout);
  } finally {
    rmSync(dir, { recursive: true });
  }
}
