// Combines the status that each node reports. conformance/status.json has the cases that all clients share.

import type { ClusterStatus, NodeStatus } from "../types.js";

const reached = (view: ClusterStatus) => view.nodes.filter((node) => !node.error);
const ids = (nodes: ClusterStatus["nodes"]) => nodes.map((node) => node.id).join(", ");

/** The Raft term in which a cluster is bootstrapped. Every leader has a later one. */
const INITIAL_TERM = 1;

/** Reports whether a view is from an older node with an empty disk, which reports only itself, as healthy. */
function hasNotJoined({ nodes }: ClusterStatus): boolean {
  return nodes.length === 1 && nodes.every((node) => !node.leader && node.term <= INITIAL_TERM);
}

/** Reports whether two statuses describe the same member. Older nodes report only its ID. */
function sameMember(a: NodeStatus, b: NodeStatus): boolean {
  if (a.member && b.member) return a.member === b.member;
  return a.id === b.id;
}

function hasMember(view: ClusterStatus, node: NodeStatus): boolean {
  return view.nodes.some((member) => sameMember(member, node));
}

function isRunning(view: ClusterStatus, id: string | undefined): boolean {
  return reached(view).some((node) => node.id === id);
}

function sameMembers(a: ClusterStatus, b: ClusterStatus): boolean {
  return ids(a.nodes) === ids(b.nodes) && a.nodes.every((node) => hasMember(b, node));
}

/** Corrects the view of an older node, which reports any process with a member's ID as that member. */
function markEmptyDisks(view: ClusterStatus): ClusterStatus {
  const hadElection = view.nodes.some((node) => node.term > INITIAL_TERM);
  if (!hadElection || !view.clusterId) return view;
  const error = "no leader has reached the node, which may have an empty disk";
  const nodes = view.nodes.map((node) => {
    const unverified = !node.member && !node.error;
    return unverified && node.term <= INITIAL_TERM ? { ...node, state: "unreachable", error } : node;
  });
  return { ...view, nodes };
}

function sameCluster(views: ClusterStatus[], { clusterId }: ClusterStatus): ClusterStatus[] {
  return views.filter((view) => view.clusterId === clusterId);
}

/** Returns the first of the views that rank highest. */
function bestOf(views: ClusterStatus[]): ClusterStatus {
  const endpoints = (view: ClusterStatus) => (view.clusterId ? sameCluster(views, view).length : 0);
  const term = (view: ClusterStatus) => view.term;
  const reachedNodes = (view: ClusterStatus) => reached(view).length;
  const versions = (view: ClusterStatus) => view.nodes.filter((node) => node.version).length;
  return views.reduce((best, view) => {
    for (const measure of [endpoints, term, reachedNodes, versions]) {
      const lead = measure(view) - measure(best);
      if (lead > 0) return view;
      if (lead < 0) return best;
    }
    return best;
  });
}

/** Adds the members that only other views of the same cluster have reached. */
function complete(best: ClusterStatus, related: ClusterStatus[]): ClusterStatus {
  const joined = related.filter((view) => !hasNotJoined(view));
  const running = new Map<string, NodeStatus>();
  for (const node of [...joined, best].flatMap(reached)) {
    if (hasMember(best, node)) running.set(node.id, node);
  }
  return { ...best, nodes: best.nodes.map((node) => running.get(node.id) ?? node) };
}

/** Returns why a view differs from the best one, as the rest of a sentence about its node. */
function disagreement(view: ClusterStatus, best: ClusterStatus): string | undefined {
  if (!view.clusterId) return "belongs to no cluster: it has lost its disk, or waits for a new cluster to form";
  if (view.clusterId !== best.clusterId) {
    const risk = "two clients could hold the same lock, so correct the endpoints";
    return `belongs to another cluster, ${view.clusterId}: ${risk}`;
  }
  if (view !== best && hasNotJoined(view)) return "is not a member: it has lost its disk, or waits to be added";
  if (!sameMembers(view, best)) return "has a different list of members: it is behind, or was removed";
  return undefined;
}

/** Returns which running members a view has not reached, as the rest of a sentence about its node. */
function missedMembers(view: ClusterStatus, best: ClusterStatus, completed: ClusterStatus): string | undefined {
  if (view.clusterId !== best.clusterId) return undefined;
  const missed = view.nodes.filter((node) => node.error && hasMember(best, node) && isRunning(completed, node.id));
  if (missed.length === 0) return undefined;
  const causes = missed.map((node) => `${node.id} (${node.error})`);
  return `cannot reach running nodes on their Raft ports: ${causes.join(", ")}`;
}

/** Returns the warnings of the running nodes. The best view lacks those of the nodes that it cannot reach. */
function nodeWarnings(completed: ClusterStatus, related: ClusterStatus[]): Set<string> {
  const warnings = new Set(completed.warnings);
  for (const warning of related.flatMap((view) => view.warnings ?? [])) {
    const [id] = warning.split(": "); // a node's own warnings start with its ID
    if (isRunning(completed, id)) warnings.add(warning);
  }
  return warnings;
}

/** Returns the best view, completed from other views of the same cluster. Both maps are by endpoint. */
export function combine(reported: Map<string, ClusterStatus>, failures: Map<string, string>): ClusterStatus {
  const views = new Map([...reported].map(([endpoint, view]) => [endpoint, markEmptyDisks(view)]));
  const all = [...views.values()];
  const best = bestOf(all);
  const related = sameCluster(all, best);
  const completed = complete(best, related);

  const warnings = [...failures].map(([endpoint, why]) => `cannot query ${endpoint} (${why})`);
  for (const [endpoint, view] of views) {
    const subject = reached(view).length === 1 ? ids(reached(view)) : "the node"; // every node reaches itself
    for (const problem of [disagreement(view, best), missedMembers(view, best, completed)]) {
      if (problem) warnings.push(`${subject} at ${endpoint} ${problem}`);
    }
  }
  warnings.push(...nodeWarnings(completed, related));
  return warnings.length > 0 ? { ...completed, warnings } : completed;
}
