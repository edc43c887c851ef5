// @ts-check
// The connection indicator, and the notices that give the cause and the remedy of each problem once.

import { throughCommand } from './api.js';
import { isCutOff } from './deadlocks.js';
import { byID, element, setText, syncChildren } from './dom.js';
import { limits } from './limits.js';
import { hasInvalidEscape } from './route.js';

/** @import { Refusal } from './api.js' */
/** @import { Nodes } from './nodes.js' */
/** @import { Semaphores } from './semaphores.js' */

/** Replaces the messages of some errors if a node serves the UI. */
const nodeCauses = new Map([
  ['UNAUTHENTICATED', 'This cluster requires authentication. Run “semanode ui” to open the web UI with your certificate or access token.'],
  ['UNREACHABLE', 'The node that serves the web UI is not responding. Check that it is running, or use another node.'],
  ['LATE', 'The node that serves the web UI has not responded for several seconds. If this lasts, use another node.'],
]);

/** Replaces the messages of some errors if "semanode ui" serves the UI. */
const commandCauses = new Map([
  ['UNAUTHENTICATED', 'The cluster rejects the credentials of “semanode ui”. Restart it with a valid certificate or access token.'],
  ['UNREACHABLE', '“semanode ui” is not responding. Check that it is still running.'],
  ['LATE', 'The cluster has not responded for several seconds. If this lasts, check that the nodes and “semanode ui” are running.'],
  ['NOT_LEADER', '“semanode ui” cannot reach any node. Check that the nodes are running, and that its --endpoints are correct.'],
]);

/** @param {Refusal} refusal */
export const explain = ({ code, message }) => (throughCommand ? commandCauses : nodeCauses).get(code) ?? message;

/** Returns why the locks may be out of date, or "" if there is no outage. @param {Nodes} nodes */
export const outageOf = (nodes) => nodes.outage || (isCutOff() ? 'Leader unreachable' : '');

/** Returns the class and the text of the connection indicator. @param {Nodes} nodes @param {Semaphores} semaphores */
function connectionState(nodes, semaphores) {
  if (nodes.refusal?.code === 'UNREACHABLE') {
    return ['lost', 'Disconnected, retrying'];
  }
  if (outageOf(nodes)) {
    return ['lost', outageOf(nodes)];
  }
  if (!semaphores.visible && nodes.known) { // the other views have no live updates
    return ['live', 'Connected'];
  }
  if (semaphores.followed) {
    return ['live', 'Live'];
  }
  if (semaphores.known) {
    return ['', 'Polling'];
  }
  return ['', semaphores.refusal ? 'Request rejected' : 'Connecting…'];
}

/** @param {Nodes} nodes @param {Semaphores} semaphores */
export function drawNotices(nodes, semaphores) {
  const [className, text] = connectionState(nodes, semaphores);
  byID('connection').className = className;
  setText(byID('connection'), text);
  const escapes = hasInvalidEscape() ? 'A percent-escape in the URL is not valid UTF-8, and was replaced with “\ufffd”. Correct the filter.' : '';
  const locksProblem = semaphores.visible ? listProblem(semaphores) : '';
  const notices = new Set([statusProblem(nodes), locksProblem, listProblem(limits), ...nodes.warnings, escapes].filter(Boolean));
  syncChildren(byID('notices'), [...notices], (notice) => notice, (notice) => element('p', 'notice', notice), () => {});
}

/** @param {Nodes} nodes */
function statusProblem(nodes) {
  if (nodes.refusal) {
    return explain(nodes.refusal);
  }
  if (nodes.outage === 'No leader') {
    return 'The cluster has no leader. Clients cannot acquire or release locks until one is elected.';
  }
  const hasOwnWarning = nodes.outage !== '' && nodes.warnings.length > 0;
  if (outageOf(nodes) === '' || hasOwnWarning) {
    return '';
  }
  if (throughCommand) {
    return '“semanode ui” cannot reach the leader, so the locks shown may be out of date. If this lasts, check that its --endpoints list all nodes.';
  }
  return 'This node cannot reach the leader, so the locks shown may be out of date. If this lasts, use another node.';
}

/** Omits the errors that only repeat an outage. @param {{refusal: Refusal | null}} list */
const listProblem = ({ refusal }) => (refusal && !refusal.isOutage ? explain(refusal) : '');
