// Combines the status that each node reports. tests/conformance/status.json has the cases that all clients share.

import type { ClusterStatus, NodeStatus } from "../types.js";

const reached = (view: ClusterStatus) => view.nodes.filter((node) => !node.error);
const ids = (nodes: ClusterStatus["nodes"]) => nodes.map((node) => node.id).join(", ");

/** Reports whether a view is from a node that is not a member yet, which reports only itself, with an error. */
function isJoining(view: ClusterStatus): boolean {
  return view.nodes.length === 1 && reached(view).length === 0;
}

/** Reports whether two statuses describe the same member. A joining node has only an ID. */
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

function sameCluster(views: ClusterStatus[], { clusterId }: ClusterStatus): ClusterStatus[] {
  return views.filter((view) => view.clusterId === clusterId);
}

/** Returns the first of the views that rank highest. */
function bestOf(views: ClusterStatus[]): ClusterStatus {
  const endpoints = (view: ClusterStatus) => (view.clusterId ? sameCluster(views, view).length : 0);
  const term = (view: ClusterStatus) => view.term;
  const reachedNodes = (view: ClusterStatus) => reached(view).length;
  return views.reduce((best, view) => {
    for (const measure of [endpoints, term, reachedNodes]) {
      const lead = measure(view) - measure(best);
      if (lead > 0) return view;
      if (lead < 0) return best;
    }
    return best;
  });
}

/** Adds the members that only other views of the same cluster have reached. */
function complete(best: ClusterStatus, related: ClusterStatus[]): ClusterStatus {
  const running = new Map<string, NodeStatus>();
  for (const node of [...related, best].flatMap(reached)) {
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
  if (view !== best && isJoining(view)) return "is not a member: it has lost its disk, or waits to be added";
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
export function combine(views: Map<string, ClusterStatus>, failures: Map<string, string>): ClusterStatus {
  const all = [...views.values()];
  const best = bestOf(all);
  const related = sameCluster(all, best);
  const completed = complete(best, related);

  const warnings = [...failures].map(([endpoint, why]) => `cannot query ${endpoint} (${why})`);
  for (const [endpoint, view] of views) {
    const source = isJoining(view) ? view.nodes : reached(view); // every member reaches itself
    const subject = source.length === 1 ? ids(source) : "the node";
    for (const problem of [disagreement(view, best), missedMembers(view, best, completed)]) {
      if (problem) warnings.push(`${subject} at ${endpoint} ${problem}`);
    }
  }
  warnings.push(...nodeWarnings(completed, related));
  return warnings.length > 0 ? { ...completed, warnings } : completed;
}
