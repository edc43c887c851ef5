// @ts-check
// The progress of the current query of the history or contention view.

import { Refusal } from './api.js';
import { byID, setText } from './dom.js';
import { explain, outageOf } from './notices.js';

/** @import { Nodes } from './nodes.js' */

/**
 * @typedef {object} Progress
 * @property {boolean} loading
 * @property {string} text describes the results
 * @property {Refusal} [refusal]
 * @property {boolean} [stale] whether the results come from a node without a leader
 * @property {boolean} [disrupted] whether the cluster was unavailable while the query was loading or had failed
 */

/** @type {Progress} */
let progress = { loading: false, text: '' };
let changed = () => {};

/** @param {() => void} listener is called when a query starts or ends */
export function onProgress(listener) {
  changed = listener;
}

/** Runs a query and records its progress. @param {AbortSignal} signal @param {() => Promise<string>} query returns the status */
export async function run(signal, query) {
  progress = { loading: true, text: '' };
  changed();
  /** @type {Partial<Progress>} */
  const result = await query().then((text) => ({ text }), (error) => ({ refusal: Refusal.from(error) }));
  if (!signal.aborted) {
    progress = { ...progress, ...result, loading: false };
    changed();
  }
}

/** Records that the results of the current query come from a node without a leader. */
export function markStale() {
  progress.stale = true;
}

/** Reports whether the query should run again, because the cluster has recovered. Call it after each status poll. @param {Nodes} nodes */
export function checkRecovery(nodes) {
  const { loading, refusal, stale, disrupted } = progress;
  const isRejected = nodes.refusal !== null && nodes.refusal.code !== 'DENIED'; // a user who may not see the nodes may see the history
  if (isRejected || outageOf(nodes) !== '') {
    progress.disrupted = loading || Boolean(refusal);
    return false;
  }
  return !loading && Boolean(refusal ? disrupted : stale);
}

/** @param {Nodes} nodes */
export function drawQueryStatus(nodes) {
  const [className, text] = statusOf(progress, nodes);
  byID('query-status').className = className;
  setText(byID('query-status'), text);
}

/** Returns the class and the text of the status. It does not repeat the notice of the cluster. @param {Progress} progress @param {Nodes} nodes */
function statusOf({ loading, text, refusal }, nodes) {
  const needsCluster = loading || refusal?.isOutage;
  if (needsCluster && outageOf(nodes) !== '') {
    return ['', 'The history is unknown during this outage. It loads when the cluster responds.'];
  }
  if (!refusal) {
    return ['', loading ? 'Loading…' : text];
  }
  if (nodes.refusal && explain(nodes.refusal) === explain(refusal)) {
    return ['', 'The history is unknown.'];
  }
  return ['notice', refusal.isOutage ? 'The cluster did not respond. Search again to retry.' : explain(refusal)];
}
