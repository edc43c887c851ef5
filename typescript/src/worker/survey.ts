// Requests the status from all nodes. status.ts combines their views.

import { monotonic } from "../clock.js";
import type { ClusterStatus } from "../types.js";
import type { Cluster } from "./cluster.js";
import { Failure, NO_ADDRESS, UNRESOLVED } from "./failure.js";
import type { Node } from "./nodes.js";
import { Tries } from "./retry.js";
import { combine } from "./status.js";
import { Scope, sleep } from "./sync.js";
import { CALL_TIME } from "./timeouts.js";

type Results = Map<Node, ClusterStatus | Error>;

/** Requests the status from all nodes at once until one responds, and combines their views. */
export async function queryStatus(cluster: Cluster, scope: Scope): Promise<ClusterStatus> {
  const deadline = monotonic() + CALL_TIME;
  const tries = new Tries(cluster.nodes);
  while (monotonic() < deadline) {
    await cluster.transport.credentials.refresh(deadline);
    const anyNode = await cluster.nodes.pick(tries.failed);
    if (!anyNode) tries.note(undefined, new Failure(NO_ADDRESS), 0);
    scope.check();

    const results = await queryAll(cluster, tries, deadline, scope);
    scope.check();
    const status = combineResults(results, cluster.nodes.unresolved());
    if (status) return status;

    for (const [node, error] of results) {
      if (!(error instanceof Failure)) throw error;
      tries.note(node, error, 0);
    }
    await sleep(Math.min(tries.backoff.next(), deadline - monotonic()), scope);
  }
  throw tries.error({});
}

async function queryAll(cluster: Cluster, tries: Tries, deadline: number, scope: Scope): Promise<Results> {
  // A scope interrupts only one thing at a time, so each query has its own.
  const queries = cluster.nodes.all().map((node) => ({ node, own: new Scope() }));
  scope.interrupt = () => {
    for (const { own } of queries) own.cancel();
  };
  const results = queries.map(async ({ node, own }) => {
    const result = await queryOne(cluster, node, tries, deadline, own);
    return [node, result] as const;
  });
  return new Map(await Promise.all(results));
}

async function queryOne(
  cluster: Cluster,
  node: Node,
  tries: Tries,
  deadline: number,
  scope: Scope,
): Promise<ClusterStatus | Error> {
  const lane = cluster.lanes.calls;
  if (!(await lane.enter(deadline, scope))) return new Failure("too many requests");
  try {
    const body = await cluster.query(node, {
      kind: "other",
      lane: "reserved",
      method: "GET",
      path: "/v1/status",
      fields: {},
      scope,
      deadline: Math.min(monotonic() + tries.limit(node), deadline),
      accept: (body, status) => status === 200 && Array.isArray(body.nodes),
    });
    return body as unknown as ClusterStatus;
  } catch (error) {
    return error as Error;
  } finally {
    lane.leave();
  }
}

/** Returns undefined if no node has reported a view. */
function combineResults(results: Results, unresolvedHosts: string[]): ClusterStatus | undefined {
  const views = new Map<string, ClusterStatus>();
  const failures = new Map(unresolvedHosts.map((host) => [host, UNRESOLVED]));
  for (const [node, result] of results) {
    if (result instanceof Error) failures.set(node.name, result.message);
    else views.set(node.name, result);
  }
  return views.size > 0 ? combine(views, failures) : undefined;
}
