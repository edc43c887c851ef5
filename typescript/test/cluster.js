// A cluster of three real processes, for tests that kill a node.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { binary } from "./fixtures.js";

const ids = ["n1", "n2", "n3"];

async function freeAddress() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return `127.0.0.1:${port}`;
}

function startMember(t, id, raftAddress, peers) {
  const dir = mkdtempSync(join(tmpdir(), "semanode-cluster-"));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("SEMANODE_")));
  const addresses = ["--grpc-addr", "127.0.0.1:0", "--raft-addr", raftAddress, "--peers", peers];
  const child = spawn(binary, ["serve", "--id", id, "--data-dir", dir, ...addresses], { env });
  let log = "";
  child.stderr.on("data", (text) => {
    log += text;
  });
  const closed = once(child, "close");
  const kill = async () => {
    child.kill("SIGKILL");
    await closed;
    rmSync(dir, { recursive: true, force: true });
  };
  t.after(kill);
  const ready = new Promise((resolve, reject) => {
    createInterface(child.stdout).once("line", (line) => resolve(/clients at (\S+),/.exec(line)?.[1]));
    closed.then(() => reject(new Error(`${id} exited:\n${log}`)), reject);
  });
  return { ready, kill };
}

/** Starts three nodes, and removes them after the test. */
export async function startCluster(t) {
  for (;;) {
    const addresses = await Promise.all(ids.map(freeAddress));
    const peers = ids.map((id, i) => `${id}=${addresses[i]}`).join();
    const members = ids.map((id, i) => startMember(t, id, addresses[i], peers));
    try {
      const endpoints = await Promise.all(members.map(({ ready }) => ready));
      return { endpoints, kill: (id) => members[ids.indexOf(id)].kill() };
    } catch (error) {
      await Promise.all(members.map(({ kill }) => kill()));
      // Another process can take a Raft port before its node listens on it.
      if (t.signal.aborted || !/address already in use/.test(error.message)) throw error;
    }
  }
}
