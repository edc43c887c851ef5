// @ts-check
// The timeline chart, with one lane per name. The table below it has the same information as text.

import { byID, element, isolated, plural, readable, setText } from './dom.js';
import { fractionOf, layOutLane } from './lane.js';
import { gapText } from './query.js';
import { now, timestamp } from './time.js';

/** @import { Gap } from './api.js' */
/** @import { Bar } from './lane.js' */

/**
 * A lock, a summary or a waiter. It waits from requested to granted, holds from granted to ended, and may
 * block others for longer. A summary stands for count locks.
 * @typedef {{lanes: string[], kind: string, label: string, title: string, requested: number, granted: number,
 *   ended: number, blocked?: number, count?: number, row: HTMLElement}} Span
 * @typedef {{from: number, to: number}} Period
 * @typedef {{since: number, until: number, more: boolean, unloadedWaiters: Map<string, number>}} Scope
 *   the times are NaN if they are not set
 */

const maxLanes = 20;

/** @param {Span[]} spans @param {Gap[]} gaps @param {Scope} scope */
export function drawTimeline(spans, gaps, scope) {
  window.onresize = () => drawTimeline(spans, gaps, scope); // the width determines which bars fit
  byID('timeline-figure').hidden = spans.length === 0;
  if (spans.length === 0) {
    return;
  }
  const ends = spans.filter(hasEnded).map(({ ended }) => ended);
  const loadedFrom = scope.more ? Math.min(...ends) : -Infinity; // locks are loaded in descending order of their end
  const period = periodOf(spans, scope, loadedFrom);
  /** @type {Map<string, Span[]>} */
  const lanes = new Map();
  for (const span of spans) {
    for (const name of span.lanes) {
      lanes.set(name, lanes.get(name) ?? []).get(name)?.push(span);
    }
  }
  const bands = gaps.map((gap) => ({ kind: 'gap', title: gapText(gap), from: gap.from ? Date.parse(gap.from) : -Infinity, to: Date.parse(gap.to) }));
  if (ends.length > 0) {
    bands.push({ kind: 'unloaded', title: 'Not loaded yet', from: -Infinity, to: loadedFrom });
  }
  const visible = bands.filter(({ from, to }) => from <= period.to && to >= period.from);
  /** Ranks a name whose only lock is still held last. @param {Span[]} lane */
  const activity = (lane) => lane.length + lane.filter(({ kind }) => kind !== 'held').length;
  const names = [...lanes].sort(([, a], [, b]) => activity(b) - activity(a)).slice(0, maxLanes).map(([name]) => name).sort();
  const chart = byID('timeline');
  const axis = chart.appendChild(createAxis(period));
  const width = Math.max(axis.clientWidth, 1); // it is 0 while another view is displayed
  chart.replaceChildren(...names.map((name) => {
    const { tracks, omitted, detached } = layOutLane(lanes.get(name) ?? [], period, width);
    const drawn = element('div', 'tracks',
      ...visible.map((band) => createBand(band, period)),
      ...tracks.map((bars) => element('div', 'track', ...bars.map((bar) => createBar(bar, detached, period, width)))));
    const label = element('div', 'lane-name', isolated(name));
    label.title = readable(name);
    return element('div', 'lane', label, drawn, element('p', 'omitted', omittedText(omitted, scope.unloadedWaiters.get(name) ?? 0)));
  }), axis);
  chart.ariaLabel = `Timeline of ${plural(names.length, 'name')} from ${timestamp(period.from)} to ${timestamp(period.to)}. The table below has the same locks.`;
  setText(byID('timeline-note'), [
    lanes.size > maxLanes ? `The timeline shows the busiest ${maxLanes} of ${plural(lanes.size, 'name')}. The table has all of them.` : '',
    !scope.more ? '' : ends.length > 0 ? 'Older locks are not loaded yet, and neither are summaries that began earlier.' : 'Locks that have ended are not loaded yet.',
  ].join(' ').trim());
  for (const item of byID('legend').children) {
    item.hidden = !chart.querySelector(item.dataset.for);
  }
}

/** @param {Span} span */
const hasEnded = ({ kind }) => kind !== 'held' && kind !== 'waiting';

/**
 * Returns the requested period, or the part of it that is loaded. Where the request is open, the locks that have ended
 * set the period, so that a lock that has been held for days does not squeeze them into the right edge.
 * @param {Span[]} spans @param {Scope} scope @param {number} loadedFrom
 */
function periodOf(spans, { since, until }, loadedFrom) {
  const last = Math.max(...spans.map(({ ended }) => ended));
  const end = Math.min(last, until || Infinity);
  if (loadedFrom <= end && loadedFrom > (since || -Infinity)) {
    const margin = Math.max((end - loadedFrom) / 25, 20);
    return { from: loadedFrom - margin, to: end + margin / 2 };
  }
  const first = Math.min(...(spans.some(hasEnded) ? spans.filter(hasEnded) : spans).map(({ requested }) => requested));
  const margin = Math.max((end - first) / 50, 500);
  const from = since || first - margin;
  return { from, to: Math.max(since || until ? Math.min(until || Infinity, Math.max(now(), last)) : last + margin, from + 1000) };
}

/** @param {HTMLElement} made @param {number} left @param {number} right as fractions of the lane's width */
function place(made, left, right) {
  made.style.left = `${100 * left}%`;
  made.style.width = `${100 * (right - left)}%`;
}

/** @param {{kind: string, title: string, from: number, to: number}} band @param {Period} period */
function createBand({ kind, title, from, to }, period) {
  const made = element('div', `band ${kind}`);
  made.title = title;
  place(made, fractionOf(from, period), fractionOf(to, period));
  return made;
}

/** @param {Bar} bar @param {boolean} detached whether waits are apart from their locks @param {Period} period @param {number} width */
function createBar({ part, span, left, right }, detached, period, width) {
  const classes = { waiter: 'wait', wait: 'wait', lock: `span ${span.kind}`, blocked: 'wait blocked' };
  const labeled = part === 'wait' ? detached : part !== 'blocked';
  const made = element('div', classes[part], labeled ? isolated(span.label) : '');
  made.title = span.title;
  made.classList.toggle('earlier', part === 'lock' && span.granted < period.from);
  made.classList.toggle('later', part === 'lock' && hasEnded(span) && span.ended > period.to);
  made.addEventListener('click', () => span.row.focus());
  place(made, left / width, right / width);
  return made;
}

/** Counts what a lane does not show. @param {Pick<Bar, 'part' | 'span'>[]} omitted @param {number} unloadedWaiters */
function omittedText(omitted, unloadedWaiters) {
  const counts = { lock: 0, waiter: unloadedWaiters, wait: 0, blocked: 0 };
  for (const { part, span } of omitted) {
    counts[part] += span.count ?? 1;
  }
  const texts = [
    counts.lock > 0 ? plural(counts.lock, 'more lock') : '',
    counts.waiter > 0 ? plural(counts.waiter, 'more waiter') : '',
    counts.wait > 0 ? plural(counts.wait, 'earlier wait') : '',
  ].filter(Boolean);
  return texts.length > 0 ? `Not drawn: ${texts.join(', ')}` : '';
}

/** @param {Period} period */
function createAxis({ from, to }) {
  /** @param {number} time */
  const tenths = (time) => (to - from < 20_000 ? `.${Math.floor((time % 1000) / 100)}` : '');
  const ticks = [0, 1, 2, 3, 4].map((i) => from + (i * (to - from)) / 4).map((time) => (timestamp(time) + tenths(time)).split(' '));
  const oneDay = ticks[0][0] === ticks[4][0];
  return element('div', 'axis', ...ticks.map(([date, time], i) => element('span', '', time, element('small', '', oneDay && i > 0 ? '' : date))));
}
