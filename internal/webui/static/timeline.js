// @ts-check
// The timeline chart, with one lane per name. The table below it has the same information as text.

import { byID, element, isolated, plural, readable, setText } from './dom.js';
import { gapText } from './query.js';
import { now, timestamp } from './time.js';

/** @import { Gap } from './api.js' */

/**
 * A lock, a summary or a waiter. It waits from requested to granted, holds from granted to ended, and may
 * block others for longer.
 * @typedef {{lanes: string[], kind: string, label: string, title: string, requested: number, granted: number,
 *   ended: number, blocked?: number, row: HTMLElement}} Span
 * @typedef {{from: number, to: number}} Period
 * @typedef {{heldAt: boolean, since: number, until: number, more: boolean}} Scope the times are NaN if they are not set
 */

const maxLanes = 20;
const maxTracks = 8; // per lane; further concurrent spans overlap

/** @param {Span[]} spans @param {Gap[]} gaps @param {Scope} scope */
export function drawTimeline(spans, gaps, scope) {
  byID('timeline-figure').hidden = spans.length === 0;
  if (spans.length === 0) {
    return;
  }
  const ends = spans.filter(hasEnded).map(({ ended }) => ended);
  const loadedFrom = scope.more ? Math.min(...ends) : -Infinity; // locks are loaded in descending order of their end
  const marked = scope.heldAt && scope.until - scope.since < 60_000;
  const period = periodOf(spans, scope, loadedFrom, marked);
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
  if (marked && (scope.since > period.from || scope.until < period.to - 1000)) { // unless it would cover the whole chart
    bands.push({ kind: 'moment', title: timestamp(scope.since), from: scope.since, to: scope.until });
  }
  const visible = bands.filter(({ from, to }) => from <= period.to && to >= period.from);
  /** Ranks a name whose only lock is still held last. @param {Span[]} lane */
  const activity = (lane) => lane.length + lane.filter(({ kind }) => kind !== 'held').length;
  const names = [...lanes].sort(([, a], [, b]) => activity(b) - activity(a)).slice(0, maxLanes).map(([name]) => name).sort();
  const chart = byID('timeline');
  chart.replaceChildren(...names.map((name) => {
    const tracks = createTracks(lanes.get(name) ?? [], period);
    tracks.prepend(...visible.map(({ kind, title, from, to }) => place(element('div', `band ${kind}`), title, from, to, period)));
    const label = element('div', 'lane-name', isolated(name));
    label.title = readable(name);
    return element('div', 'lane', label, tracks);
  }), createAxis(period));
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
 * @param {boolean} marked whether the request is for a moment, whose locks are shown from start to end
 */
function periodOf(spans, { since, until }, loadedFrom, marked) {
  const last = Math.max(...spans.map(({ ended }) => ended));
  const end = Math.min(last, until || Infinity);
  if (loadedFrom <= end && loadedFrom > (since || -Infinity)) {
    const margin = Math.max((end - loadedFrom) / 25, 20);
    return { from: loadedFrom - margin, to: end + margin / 2 };
  }
  const first = Math.min(...(spans.some(hasEnded) && !marked ? spans.filter(hasEnded) : spans).map(({ requested }) => requested));
  const margin = Math.max((last - first) / 50, 500);
  if (marked) {
    return { from: Math.min(first, since) - margin, to: Math.max(last, until) + margin };
  }
  const from = since || first - margin;
  return { from, to: Math.max(since || until ? Math.min(until || Infinity, Math.max(now(), last)) : last + margin, from + 1000) };
}

/** Positions an element, cut to the period. @param {HTMLElement} made @param {string} title @param {number} from @param {number} to @param {Period} period */
function place(made, title, from, to, period) {
  /** @param {number} time */
  const percent = (time) => 100 * Math.min(Math.max((time - period.from) / (period.to - period.from), 0), 1);
  made.style.left = `${percent(from)}%`;
  made.style.width = `${percent(to) - percent(from)}%`;
  made.title = title;
  made.classList.toggle('earlier', from < period.from);
  return made;
}

/** Puts each span on the first track that is free. @param {Span[]} spans @param {Period} period */
function createTracks(spans, period) {
  /** @type {{track: HTMLElement, busyUntil: number}[]} */
  const tracks = [];
  for (const span of spans.toSorted((a, b) => a.requested - b.requested)) {
    let free = tracks.find(({ busyUntil }) => busyUntil <= span.requested + 1); // times are rounded to 1 ms
    if (!free && tracks.length < maxTracks) {
      free = { track: element('div', 'track'), busyUntil: 0 };
      tracks.push(free);
    }
    free ??= tracks.reduce((a, b) => (b.busyUntil < a.busyUntil ? b : a));
    free.busyUntil = Math.max(free.busyUntil, span.blocked || span.ended);
    const bars = [];
    if (span.kind === 'waiting' || span.granted > Math.max(span.requested, period.from)) {
      bars.push(place(element('div', 'wait', span.kind === 'waiting' ? isolated(span.label) : ''), span.title, span.requested, span.granted, period));
    }
    if (span.kind !== 'waiting') {
      bars.push(place(element('div', `span ${span.kind}`, isolated(span.label)), span.title, span.granted, span.ended, period));
    }
    if (span.blocked) {
      bars.push(place(element('div', 'wait blocked'), span.title, span.ended, span.blocked, period));
    }
    for (const bar of bars) {
      bar.addEventListener('click', () => span.row.focus());
    }
    free.track.append(...bars);
  }
  return element('div', 'tracks', ...tracks.map(({ track }) => track));
}

/** @param {Period} period */
function createAxis({ from, to }) {
  /** @param {number} time */
  const tenths = (time) => (to - from < 20_000 ? `.${Math.floor((time % 1000) / 100)}` : '');
  const ticks = [0, 1, 2, 3, 4].map((i) => from + (i * (to - from)) / 4).map((time) => (timestamp(time) + tenths(time)).split(' '));
  const oneDay = ticks[0][0] === ticks[4][0];
  return element('div', 'axis', ...ticks.map(([date, time], i) => element('span', '', time, element('small', '', oneDay && i > 0 ? '' : date))));
}
