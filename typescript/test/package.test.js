// Installs the package as docs/clients/typescript.md describes, and runs the manual's examples in the resulting project.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { build, transform } from "esbuild";
import { startNode } from "semanode/testing";

const source = fileURLToPath(new URL("..", import.meta.url));
const pages = ["../docs/clients/typescript.md", "../docs/guides/scheduled-jobs.md"];
const manual = pages.map((path) => readFileSync(join(source, path), "utf8")).join("\n");
const blocks = (language) =>
  [...manual.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"))].map((m) => m[1]);
const jestMock = blocks("ts").find((text) => text.includes("jest.spyOn"));
const [quickStart, ...laterExamples] = blocks("ts").filter((text) => text !== jestMock);
const clientSetup = /^.*?new Client\(\);\n/s.exec(quickStart)[0];
const examples = [quickStart, ...laterExamples.map((text) => clientSetup + text)];
const quickStartOutput = /^writing under token \d+$/m;

const root = mkdtempSync(join(tmpdir(), "semanode-package-"));
const project = join(root, "project");
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(SEMANODE_|GIT_|NODE_TEST_)/.test(name))),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
  npm_config_update_notifier: "false",
};

/** Runs a command, and returns its output. It sends `signal`, if given, once the command has written something. */
async function run(cwd, [command, ...args], variables, signal) {
  const result = promisify(execFile)(command, args, { cwd, env: { ...env, ...variables }, timeout: 900_000 });
  if (signal) result.child.stdout.once("data", () => result.child.kill(signal));
  try {
    return (await result).stdout;
  } catch (error) {
    throw new Error(`${error.message}\n${error.stdout}`);
  }
}

/** Runs a program against a node of its own, and returns its output. A program must shut down cleanly on `signal`. */
async function runProgram(file, cwd = project, signal = undefined) {
  const node = await startNode();
  try {
    const output = await run(cwd, [process.execPath, file], { SEMANODE_ENDPOINTS: node.endpoints.join() }, signal);
    if (signal) assert.deepEqual(await Array.fromAsync(node.client().list()), []);
    return output;
  } finally {
    await node.stop();
  }
}

/** Writes files to the project, and compiles them with strict checks that include the package's declarations. */
async function compile(name, files, options) {
  for (const [file, text] of Object.entries(files)) writeFileSync(join(project, file), text);
  const compilerOptions = {
    target: "es2025",
    module: "node16", // unlike nodenext, it rejects ES module declarations for a `require`
    strict: true,
    types: ["node"],
    typeRoots: [join(source, "node_modules/@types")],
    ...options,
  };
  writeFileSync(join(project, `${name}.json`), JSON.stringify({ compilerOptions, files: Object.keys(files) }));
  await run(project, [process.execPath, join(source, "node_modules/typescript/lib/tsc.js"), "-p", `${name}.json`]);
}

/** Moves the statements after the imports into a function, because CommonJS has no top-level await. */
function withoutTopLevelAwait(program) {
  const [, imports, statements] = /^((?:import .*\n)+)([\s\S]*)$/.exec(program);
  return `${imports}async function main() {${statements}}\nmain();\n`;
}

describe("the installed package", { concurrency: 4 }, () => {
  before(async () => {
    // Commit the working tree to a new repository, so that the clone has uncommitted changes but no ignored files.
    const origin = join(root, "origin");
    const files = await run(source, ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    for (const file of files.split("\0").filter((file) => file && existsSync(join(source, file)))) {
      cpSync(join(source, file), join(origin, "typescript", file));
    }
    cpSync(join(source, "../package.json"), join(origin, "package.json"));
    const commit = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test";
    await run(origin, ["sh", "-ec", `git init -q; git add .; ${commit}`]);

    mkdirSync(project);
    writeFileSync(join(project, "package.json"), "{}");
    await run(project, ["sh", "-ec", blocks("sh")[0]], { URL: String(pathToFileURL(origin)) });
    rmSync(origin, { recursive: true });
    // The examples find node-cron above the project, whose own modules show what the package installs.
    cpSync(join(source, "node_modules/node-cron"), join(root, "node_modules/node-cron"), { recursive: true });
  });
  after(() => rmSync(root, { recursive: true }));

  test("is private and has only the build, with no dependencies", () => {
    const modules = join(project, "node_modules");
    assert.deepEqual(readdirSync(modules).sort(), [".package-lock.json", "semanode"]);
    assert.deepEqual(readdirSync(join(modules, "semanode")).sort(), ["package.json", "typescript"]);
    assert.deepEqual(readdirSync(join(modules, "semanode/typescript")), ["dist"]);
    assert.equal(JSON.parse(readFileSync(join(modules, "semanode/package.json"), "utf8")).private, true);
  });

  test("runs the quick start as an ES module", async () => {
    writeFileSync(join(project, "plain.mjs"), quickStart);
    assert.match(await runProgram("plain.mjs"), quickStartOutput);
  });

  test("runs the quick start as CommonJS", async () => {
    const { code } = await transform(withoutTopLevelAwait(quickStart), { format: "cjs" });
    assert.match(code, /require\("semanode"\)/);
    writeFileSync(join(project, "plain.cjs"), code);
    assert.match(await runProgram("plain.cjs"), quickStartOutput);
  });

  test("runs in Deno with the permissions of the manual", { skip: !process.env.SEMA_DENO }, async () => {
    const page = readFileSync(join(source, "../docs/clients/typescript.md"), "utf8");
    const [, command] = /`deno (run [^`]*)`/.exec(page);
    cpSync(join(source, "test/programs/lock-and-spread.js"), join(project, "deno.mjs"));
    const node = await startNode();
    try {
      const variables = { SEMANODE_ENDPOINTS: node.endpoints.join(), DENO_NO_UPDATE_CHECK: "1" };
      await run(project, [process.env.SEMA_DENO, ...command.split(" "), "deno.mjs"], variables);
    } finally {
      await node.stop();
    }
  });

  test("exports the same objects to import and require", async () => {
    const program = `const assert = require("node:assert");
      for (const entry of ["semanode", "semanode/testing"]) import(entry).then((imported) => {
        for (const [name, value] of Object.entries(require(entry))) assert.strictEqual(imported[name], value, name);
      });`;
    await run(project, [process.execPath, "-e", program]);
  });

  test("type-checks and runs every example of the manual", async () => {
    assert.ok(examples.length >= 5, `found only ${examples.length} examples`);
    await compile("examples", Object.fromEntries(examples.map((text, i) => [`example${i}.mts`, text])));
    for (const [i, text] of examples.entries()) {
      const output = await runProgram(`example${i}.mjs`, project, /SIGTERM/.exec(text)?.[0]);
      for (const [, line] of text.matchAll(/\/\/ prints: (.*)/g))
        assert.ok(output.includes(line), `${text}\n${output}`);
    }
  });

  test("type-checks the manual's mock and test node, and runs them in Jest", async () => {
    // Jest has its own manifest, because an install from Git downloads the package's development tools.
    const dir = join(project, "jest");
    cpSync(join(source, "test/jest"), dir, { recursive: true });
    await run(dir, ["npm", "ci", "--include=dev", "--ignore-scripts"]);

    const [, deposit] = /^```ts\n(.*?)^```/ms.exec(readFileSync(join(source, "../docs/guides/fencing.md"), "utf8"));
    const program = `${clientSetup}${deposit}export { client, deposit };`;
    const application = await transform(program, { loader: "ts", format: "cjs" });
    writeFileSync(join(dir, "application.js"), application.code);
    const nodeExample = laterExamples.find((text) => text.includes("startNode"));
    const files = {
      "jest/mock.ts": jestMock,
      "jest/node.spec.ts": nodeExample.replace("node:test", "@jest/globals"),
    };
    await compile("jest", files, { skipLibCheck: true });

    const report = await run(dir, [process.execPath, "node_modules/jest/bin/jest.js", "--runInBand", "--json"]);
    assert.equal(JSON.parse(report).numPassedTestSuites, 2);
  });

  test("runs the election example, which leads again after a failure of its work and after a loss", async () => {
    const example = examples.find((text) => text.includes("client.campaign"));
    // The example's work is its call of console.log.
    const program = `import assert from "node:assert/strict";
      const warnings = [];
      process.on("warning", ({ name, message }) => warnings.push(name + ": " + message));
      const terms = [
        () => { throw new Error("database down"); },
        (token) => client.revoke("billing/leader", token),
        () => process.kill(process.pid, "SIGTERM"),
      ];
      let lastToken = 0n;
      console.log = (line) => {
        const token = BigInt(line.split(" ").at(-1));
        if (token === lastToken) return;
        lastToken = token;
        terms.shift()(token);
      };
      ${example}
      assert.equal(terms.length, 0);
      assert.match(warnings.join(), /SemaWarning: .*database down.*SemaWarning: .*was revoked/);
      assert.equal((await client.get("billing/leader")).holding, 0);`;
    writeFileSync(join(project, "election.mjs"), program);
    await runProgram("election.mjs");
  });

  test("survives the failure of a campaign that the program does not observe", async () => {
    const program = `${clientSetup}
      process.on("warning", ({ message }) => console.log(message));
      client.campaign("", () => {});`;
    writeFileSync(join(project, "unobserved.mjs"), program);
    assert.match(await runProgram("unobserved.mjs"), /the campaign has ended/);
  });

  test("supports await using and strict types in both module systems", async () => {
    const program = withoutTopLevelAwait(`import assert from "node:assert/strict";
import { Client } from "semanode";
import { startNode } from "semanode/testing";
      await using node = await startNode();
      const client: Client = node.client();
      {
        await using lock = await client.lock("job");
        // @ts-expect-error: a token is a bigint
        lock.token satisfies number;
        assert.equal(await node.client().tryLock("job"), null);
      }
      {
        await using election = client.campaign("job", ({ token }) => token satisfies bigint);
        election.isLeader() satisfies boolean;
      }
      await using again = await node.client().tryLock("job");
      console.log(typeof again?.token);`);
    await compile("using", { "using.mts": program, "using.cts": program });
    await compile("bundler", { "using-bundler.ts": program }, { module: "preserve", noEmit: true });
    for (const file of ["using.mjs", "using.cjs"]) {
      assert.equal(await run(project, [process.execPath, file]), "bigint\n");
    }
  });

  test("has a run coordinator that node-cron's types accept in both module systems", async () => {
    const program = `import { type RunCoordinator, setRunCoordinator } from "node-cron";
      import { Client } from "semanode";
      const coordinator = new Client().runCoordinator({ prefix: "app/" });
      setRunCoordinator(coordinator satisfies RunCoordinator);
      // @ts-expect-error: a client is not a coordinator
      setRunCoordinator(new Client());`;
    await compile("cron", { "cron.mts": program, "cron.cts": program }, { noEmit: true });
  });

  for (const [format, file, keepNames] of [
    ["esm", "bundle.mjs", false],
    ["cjs", "bundle.cjs", true],
  ]) {
    test(`renews a lock in a minified ${format} bundle while the event loop is blocked`, async () => {
      const contents = withoutTopLevelAwait(`${quickStart}
        await client.withLock("renewed", { ttl: 9000 }, async (lock) => {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10_000);
          lock.check();
          console.log("rival:", await new Client().tryLock("renewed"));
        });`);
      const dir = join(root, format); // has no node_modules
      const options = { bundle: true, minify: true, platform: "node", target: "node26", format, keepNames };
      const { warnings } = await build({
        ...options,
        stdin: { contents, resolveDir: project },
        outfile: join(dir, file),
      });
      assert.deepEqual(warnings, []);
      const output = await runProgram(file, dir);
      assert.match(output, quickStartOutput);
      assert.match(output, /^rival: null$/m);
    });
  }
});

test("the manifest for Git URLs describes the same package", () => {
  const read = (path) => JSON.parse(readFileSync(join(source, path), "utf8").replaceAll("typescript/dist", "dist"));
  const withoutTools = ({ "//": _, scripts, devDependencies, ...manifest }) => manifest;
  assert.deepEqual(withoutTools(read("../package.json")), withoutTools(read("package.json")));
});

test("the tarball has a project URL and a README, and runs the quick start", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "semanode-tarball-"));
  t.after(() => rmSync(dir, { recursive: true }));
  await run(source, ["npm", "pack", "--ignore-scripts", "--pack-destination", dir]);
  const [tarball] = readdirSync(dir);
  writeFileSync(join(dir, "package.json"), "{}");
  writeFileSync(join(dir, "main.mjs"), quickStart);
  await run(dir, ["npm", "install", "--offline", `./${tarball}`]);
  assert.match(await runProgram("main.mjs", dir), quickStartOutput);
  assert.ok(readFileSync(join(dir, "node_modules/semanode/README.md"), "utf8").includes(quickStart));
  assert.match(JSON.parse(readFileSync(join(source, "package.json"), "utf8")).homepage, /^https:/);
});

test("the lockfiles name no registry", () => {
  for (const dir of [".", "test/jest", "test/layers"]) {
    assert.doesNotMatch(readFileSync(join(source, dir, "package-lock.json"), "utf8"), /"resolved"/, dir);
  }
});
