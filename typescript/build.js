// Compiles src into dist.
//
// Node.js loads dist/cjs for both `require` and `import`, so that a program that mixes them has one copy of each
// class and `instanceof` works. Bundlers select dist/esm through the "module" condition, because an ES module bundle
// cannot `require` the built-in modules.
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { buildSync } from "esbuild";

process.chdir(import.meta.dirname);
const manifest = createRequire(import.meta.url).resolve("typescript/package.json");
const tsc = join(dirname(manifest), "bin/tsc");

function compile(...flags) {
  const { status } = spawnSync(process.execPath, [tsc, ...flags], { stdio: "inherit" });
  if (status !== 0) process.exit(1);
}

rmSync("dist", { recursive: true, force: true });
compile();
compile("--module", "commonjs", "--moduleResolution", "bundler", "--declaration", "--outDir", "dist/cjs");
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
for (const entry of ["index", "testing"]) {
  for (const extension of ["js", "d.ts"]) {
    writeFileSync(`dist/${entry}.${extension}`, `export * from "./cjs/${entry}.js";\n`);
  }
}

// The worker thread runs from a string: see src/embedded.ts.
const worker = buildSync({ entryPoints: ["src/worker/main.ts"], bundle: true, platform: "node", write: false });
for (const format of ["esm", "cjs"]) {
  const path = `dist/${format}/embedded.js`;
  const source = JSON.stringify(worker.outputFiles[0].text);
  writeFileSync(path, readFileSync(path, "utf8").split('"WORKER_SOURCE"').join(source));
}
