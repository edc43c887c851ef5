// @ts-check
// The nodes of the cluster.

import { get, Refusal, untilVisible } from './api.js';
import { byID, element, plural, setText, syncChildren } from './dom.js';
import { limitCounts } from './limits.js';
import { setClock } from './time.js';

/** @import * as api from './api.js' */
/** @typedef {api.Node & {version?: string, maxFeatureLevel?: number}} Node */
/** @typedef {{clusterId?: string, featureLevel?: number, nodes: Node[], warnings?: string[], limitedNames?: number, pausedNames?: number}} Status */

const askEvery = 2000;
const lateAfter = 2500; // a response can take 2 s if another node hangs
const upToDate = 'up to date';

export class Nodes {
  /** @type {Status} the latest status, which is empty after a failed poll */
  status = { nodes: [] };
  known = false;
  /** @type {Refusal | null} the error of the last poll */
  refusal = null;
  committed = 0; // commit index at the previous poll
  #committedNow = 0;
  #changed;

  /** @param {() => void} changed is called after each poll, even a failed one */
  constructor(changed) {
    this.#changed = changed;
    this.#keepAsking();
  }

  async #keepAsking() {
    for (;;) {
      await untilVisible();
      const late = setTimeout(() => this.#fail(this.refusal ?? new Refusal('LATE', 'No response yet.')), lateAfter);
      await this.#ask();
      clearTimeout(late);
      await new Promise((resolve) => setTimeout(resolve, askEvery));
    }
  }

  async #ask() {
    try {
      const { body, date } = await get('v1/status');
      setClock(date);
      this.status = body;
      this.known = true;
      this.refusal = null;
      this.committed = this.#committedNow;
      this.#committedNow = Math.max(...this.status.nodes.map((n) => n.commitIndex));
      this.#changed();
    } catch (error) {
      this.#fail(Refusal.from(error));
    }
  }

  /** @param {Refusal} refusal */
  #fail(refusal) {
    this.refusal = refusal;
    this.status = { nodes: [] };
    this.#changed();
  }

  /** The raw errors of an outage or an endpoint. They are long, so they open from the health line. */
  get errors() {
    if (this.refusal) {
      return [this.refusal.message];
    }
    return (this.status.warnings ?? []).filter((warning) => this.outage || endpointFailure.test(warning));
  }

  /** The warnings that are always visible. */
  get warnings() {
    if (!this.known || this.refusal) {
      return [];
    }
    const own = this.outage ? [] : (this.status.warnings ?? []).map(explainWarning);
    return [...limitsOfView(this.status), ...own];
  }

  /** Why the displayed locks may be out of date, or "" if the cluster has a leader. */
  get outage() {
    if (!this.known) { // an identity that may not see the nodes may still see locks
      return this.refusal?.isOutage ? 'Status unknown' : '';
    }
    if (this.refusal) {
      return 'Status unknown';
    }
    if (leaderOf(this.status)) { // a leader without a majority steps down
      return '';
    }
    if (!reachesMajority(this.status)) {
      return 'No majority';
    }
    const seesAllNodes = this.status.clusterId !== '' && this.status.nodes.every((n) => !n.error);
    return seesAllNodes ? 'No leader' : 'Leader unreachable';
  }
}

/** @param {Status} status */
const reachesMajority = ({ nodes }) => 2 * nodes.filter((n) => !n.error).length > nodes.length;

/** @param {Status} status */
const leaderOf = (status) => status.nodes.filter((n) => n.leader).sort((a, b) => b.term - a.term)[0];

/** Explains why a status without a leader may not describe the whole cluster. @param {Status} status */
function limitsOfView(status) {
  const reached = status.nodes.filter((n) => !n.error).map((n) => n.id);
  const advice = 'Run “semanode status” with the addresses of all nodes.';
  if (status.clusterId === '') {
    return [`This node (${reached.join(', ')}) belongs to no cluster: it has lost its disk, or waits for a new cluster to form. Other nodes may have a leader. ${advice}`];
  }
  if (status.nodes.length === 1 && reached.length === 0) {
    return [`This node (${status.nodes[0].id}) is not a member: it has lost its disk, or waits to be added. Other nodes may have a leader. ${advice}`];
  }
  if (!leaderOf(status) && !reachesMajority(status)) {
    return [`There is no leader and no majority among the reachable nodes (${reached.join(', ')}). The others are down, are cut off or have lost their disks. ${advice}`];
  }
  return [];
}

/** @param {Nodes} nodes @param {string} outage why the displayed locks may be out of date, or "" */
export function drawNodes(nodes, outage) {
  const { className, summary, facts } = health(nodes, outage);
  byID('cluster').hidden = !nodes.known && nodes.outage === '';
  byID('cluster').className = className;
  setText(byID('health'), summary);
  setText(byID('health-facts'), facts.join(' · '));
  const limits = limitCounts(nodes.status.limitedNames ?? 0, nodes.status.pausedNames ?? 0);
  byID('health-limits').hidden = limits === '' || nodes.outage !== '';
  setText(byID('health-limits').firstElementChild, `names: ${limits}`);
  byID('node-errors').hidden = nodes.errors.length === 0;
  syncChildren(byID('node-errors'), [...new Set(nodes.errors)], (text) => text, (text) => element('li', '', text), () => {});
  byID('nodes-title').hidden = byID('nodes').hidden = nodes.refusal !== null;
  setText(byID('nodes-title'), `Nodes · feature level ${nodes.status.featureLevel ?? 'unknown'}`);
  syncChildren(byID('nodes'), nodes.status.nodes, (n) => n.id, createNode, (made, node) => updateNode(made, node, nodes));
}

/** Returns the line that summarizes the cluster. @param {Nodes} nodes @param {string} outage */
function health({ known, status, refusal, committed, errors, warnings }, outage) {
  if (!known || refusal) {
    return { className: 'bad', summary: outage, facts: [] };
  }
  const problems = status.nodes.flatMap((node) => problemsOf(node, committed).map((text) => `${node.id}: ${text}`));
  const up = `${status.nodes.filter((n) => !n.error).length} of ${plural(status.nodes.length, 'node')} up`;
  if (outage) {
    const hint = errors.length > 0 ? [plural(errors.length, 'warning')] : [];
    return { className: 'bad', summary: outage, facts: [...problems, up, ...hint] };
  }
  if (warnings.length > 0) {
    problems.push(`${plural(warnings.length, 'warning')} below`);
  }
  const facts = [...problems, up, `leader ${leaderOf(status).id}`];
  if (problems.length > 0) {
    return { className: 'warn', summary: 'Cluster needs attention', facts };
  }
  return { className: '', summary: 'Cluster healthy', facts };
}

/** @param {Node} node @param {number} committed */
function problemsOf(node, committed) {
  if (node.error) {
    return ['unreachable'];
  }
  return [lagText(node, committed), ...roomTexts(node)].filter((text) => text !== '' && text !== upToDate);
}

/** @param {Node} node */
const createNode = (node) => element('li', '', element('h3', '', node.id), element('p', 'state'), element('p', 'lag'), element('p', 'address'),
  element('p', 'lag version'),
  element('details', '', element('summary', '', 'Technical details'), element('p')));

/** @param {HTMLLIElement} item @param {Node} node @param {Nodes} nodes */
function updateNode(item, node, nodes) {
  const [, state, lag, address, version, details] = item.children;
  const gone = Boolean(node.error);
  const leads = node === leaderOf(nodes.status);
  item.className = gone ? 'gone' : leads ? 'leader' : '';
  setText(state, gone ? 'unreachable' : leads ? 'leader' : node.state);
  setText(lag, node.error ? explainOutage(node.error) : [lagText(node, nodes.committed), ...roomTexts(node)].filter(Boolean).join(' · '));
  setText(address, node.grpcAddr);
  setText(version, gone ? '' : `version ${node.version ?? 'unknown'}${node.maxFeatureLevel ? ` · supports level ${node.maxFeatureLevel}` : ''}`);
  details.toggleAttribute('hidden', !gone);
  setText(details.children[1], node.error ?? '');
}

/** @type {[RegExp, string][]} */
const outages = [
  [/now belongs to/, 'Another node now uses its address.'],
  [/another disk|empty disk/, 'A node with its ID is running, but not with its disk.'],
  [/the node is starting/, 'The node is starting.'],
  [/not a member of the cluster/, 'The node is running, but is not a member. It may have lost its disk.'],
  [/no cluster ID yet/, 'The node that serves this page cannot contact it without belonging to a cluster.'],
  [/refused/, 'The node is not running: its machine refuses connections.'],
  [/no such host|lookup /, 'Its host name cannot be resolved.'],
  [/no route to host|is unreachable|host is down/, 'There is no network route to its machine.'],
  [/deadline|timeout|timed out|not respond|no response/i, 'The node does not respond. Its machine may be down, overloaded or cut off.'],
  [/x509|certificate|tls:/, 'The TLS handshake failed. Check the certificates of both nodes.'],
  [/reset|EOF|closed|closing|broken pipe/, 'The connection was lost. The node may have stopped or be restarting.'],
];

/** Describes in plain words why a node is unreachable. @param {string} error */
const explainOutage = (error) => outages.find(([pattern]) => pattern.test(error))?.[1] ?? 'The node cannot be reached.';

const endpointFailure = /^cannot query (\S+) \((.*)\)$/s; // a warning of "semanode ui"

/** @param {string} warning */
const explainWarning = (warning) => warning.replace(endpointFailure, (_, address, error) => `“semanode ui” cannot query ${address}. ${explainOutage(error)}`);

/**
 * A node lags if it has not applied what was committed at the previous poll. Later entries may be in flight.
 * @param {Node} node @param {number} committed
 */
function lagText(node, committed) {
  if (node.state === 'joining') {
    return 'not a member';
  }
  const behind = committed - node.appliedIndex;
  const noun = behind === 1 ? 'entry' : 'entries';
  return behind > 0 ? `${behind.toLocaleString()} ${noun} behind` : upToDate;
}

/** Describes the resources that are running low. @param {Node} node */
function roomTexts({ room }) {
  if (!room) {
    return [];
  }
  return [
    room.stateLimitBytes > 0 && room.stateBytes > 0.8 * room.stateLimitBytes ? `memory ${Math.round((100 * room.stateBytes) / room.stateLimitBytes)}% full` : '',
    room.diskNeededBytes > 0 && room.diskFreeBytes < room.diskNeededBytes ? 'disk full' : '',
  ];
}
