// @ts-check
import { showContention } from './contention.js';
import { followDeadlocks } from './deadlocks.js';
import { byID, setText } from './dom.js';
import { drawEnded } from './ended.js';
import { openParameter, readExpanded } from './expanded.js';
import { showHistory } from './history.js';
import { drawLimits } from './limit-table.js';
import { followLimits, stopFollowingLimits } from './limits.js';
import { drawNodes, Nodes } from './nodes.js';
import { drawNotices, outageOf } from './notices.js';
import { sortKeys } from './order.js';
import { fillForm, resolveTimes } from './query.js';
import { checkRecovery, drawQueryStatus, onProgress } from './query-status.js';
import { amend, route, urlOf } from './route.js';
import { Semaphores } from './semaphores.js';
import { drawSemaphores } from './table.js';

/** @import { Route } from './route.js' */

const titles = new Map([['locks', 'Locks'], ['limits', 'Limits'], ['history', 'History'], ['contention', 'Contention']]);

let view = 'locks'; // a key of titles
let drawing = false;
let pause = 50; // delay before the next redraw, in ms

/** Whether the view searches the history, rather than shows the current state. */
const isQueryView = () => view === 'history' || view === 'contention';

/** Schedules a redraw. Changes are batched, so that the page stays responsive. */
function draw() {
  if (!drawing) {
    drawing = true;
    setTimeout(() => requestAnimationFrame(drawNow), pause);
  }
}

function drawNow() {
  const began = performance.now();
  drawing = false;
  const outage = outageOf(nodes) !== '';
  updateTabs();
  drawNodes(nodes, outageOf(nodes));
  if (isQueryView()) {
    drawQueryStatus(nodes);
  } else {
    drawLimits(semaphores, view === 'limits', outage);
  }
  if (semaphores.visible) {
    const isRejected = !semaphores.known && semaphores.refusal !== null && !outage;
    byID('locks-table').hidden = byID('ended-section').hidden = isRejected;
    byID('deadlocks-state').hidden = outage || isRejected; // a notice has the cause
    semaphores.trimIfEmpty();
    drawSemaphores(semaphores, outage, drawNow);
    drawEnded(semaphores, outage);
  }
  drawNotices(nodes, semaphores);
  pause = Math.min(Math.max(50, 10 * (performance.now() - began)), 1000);
}

const nodes = new Nodes(() => {
  if (nodes.refusal?.code === 'UNREACHABLE' && semaphores.followed) {
    semaphores.reconnect(); // a stream from a dead machine stalls without an error
  }
  if (isQueryView() && checkRecovery(nodes)) {
    runQuery();
  }
  draw();
});
const semaphores = new Semaphores(draw);
setInterval(draw, 1000); // updates the displayed durations

let query = new AbortController();

/** Displays the view that the URL selects. */
function showView() {
  const at = route();
  view = titles.has(at.view) ? at.view : 'locks';
  document.title = `${titles.get(view)} · Sema`;
  for (const name of titles.keys()) {
    byID(`to-${name}`).ariaCurrent = name === view ? 'page' : null;
  }
  byID('locks-view').hidden = isQueryView();
  byID('query-view').hidden = !isQueryView();
  semaphores.visible = view === 'locks';
  query.abort();
  for (const input of document.querySelectorAll('input')) {
    input.setCustomValidity(''); // the route replaces what was typed
  }
  if (isQueryView()) {
    stopFollowingLimits();
    setText(byID('query-title'), view === 'history' ? 'History' : 'Most contended locks');
    fillForm(at);
    runQuery();
    return;
  }
  followLimits(draw);
  setText(byID('semaphores-title'), view === 'locks' ? 'Locks' : 'Limits');
  for (const id of ['totals', 'locks-list', 'deadlocks-state', 'ended-section']) {
    byID(id).hidden = view !== 'locks';
  }
  byID('prefix').value = at.prefix ?? '';
  byID('search').value = at.search ?? '';
  if (view === 'locks') {
    readExpanded();
  }
  applyFilters();
}

/** Runs the query of the history or contention view. */
async function runQuery() {
  const at = route();
  query.abort();
  query = new AbortController();
  const { signal } = query;
  byID('ranking-table').hidden = byID('history').hidden = byID('coverage').hidden = true;
  updateTabs();
  const resolved = await resolveTimes(at, signal);
  if (!resolved) {
    return;
  }
  updateTabs();
  byID('ranking-table').hidden = view !== 'contention';
  const isEmpty = await (view === 'history' ? showHistory : showContention)(resolved, signal);
  if (isEmpty) {
    searchWithoutSpaces(at);
  }
}

/** Repeats a query without the spaces around its name and owner, if they have any. @param {Route} at */
function searchWithoutSpaces({ prefix = '', owner = '' }) {
  if (prefix !== prefix.trim() || owner !== owner.trim()) {
    amend({ prefix: prefix.trim(), owner: owner.trim() });
    showView();
  }
}

/** Applies the filters and the order of the URL to the locks or the limits. */
function applyFilters() {
  const { prefix = '', search = '', sort, order } = route();
  semaphores.filter(prefix, search);
  if (view === 'locks') {
    semaphores.sort(Object.hasOwn(sortKeys, sort) ? sort : 'name', order === 'desc');
  }
  updateTabs();
  draw();
}

/** Makes the links to the views keep the filters that apply there, and the order and expanded rows of the locks. */
function updateTabs() {
  const { prefix, search, exact, owner, token, at, since, until } = route();
  const filters = { prefix, exact, owner, token, at, since, until };
  const sort = semaphores.sortKey === 'name' ? '' : semaphores.sortKey;
  byID('to-locks').href = urlOf({ prefix, search, sort, order: semaphores.descending ? 'desc' : '', open: openParameter() });
  byID('to-limits').href = urlOf({ view: 'limits', prefix, search });
  byID('to-history').href = urlOf({ view: 'history', ...filters });
  byID('to-contention').href = urlOf({ view: 'contention', ...filters });
}

onProgress(() => drawQueryStatus(nodes));
addEventListener('popstate', showView);
showView();
followDeadlocks();

// A URL has U+FFFD in place of an unpaired surrogate, so the filter would select other names.
document.addEventListener('input', ({ target }) => {
  if (target instanceof HTMLInputElement) {
    target.setCustomValidity(/\p{Surrogate}/u.test(target.value) ? 'This text is not valid Unicode.' : '');
  }
}, { capture: true });
byID('filter').addEventListener('input', () => {
  if (!byID('filter').reportValidity()) {
    return;
  }
  amend({ prefix: byID('prefix').value, search: byID('search').value });
  applyFilters();
});
byID('filter').addEventListener('submit', (/** @type {Event} */ event) => event.preventDefault());
for (const button of byID('locks-table').querySelectorAll('thead button')) {
  button.addEventListener('click', () => {
    const descending = button.value === semaphores.sortKey ? !semaphores.descending : button.value === 'held' || button.value === 'waiting';
    amend({ sort: button.value, order: descending ? 'desc' : '' });
    applyFilters();
  });
}
byID('more').addEventListener('click', () => semaphores.showMore());
document.addEventListener('keydown', (event) => {
  const typing = event.target instanceof HTMLInputElement || byID('release').open;
  if (event.key === '/' && !typing && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    byID(isQueryView() ? 'query-prefix' : 'prefix').focus();
  }
});
document.addEventListener('visibilitychange', () => {
  if (!document.hidden && semaphores.visible) {
    semaphores.refresh();
  }
});
