// @ts-check
// The timeline chart, with one lane per name. The table below it has the same information as text.

import { byID, element, isolated, plural, readable, setText } from './dom.js';
import { gapText } from './query.js';
import { now, timestamp } from './time.js';

/** @import { Gap } from './api.js' */

/**
 * A lock, a summary or a waiter. It waits from requested to granted, and holds from granted to ended.
 * @typedef {{lanes: string[], kind: string, label: string, title: string, requested: number, granted: number,
 *   ended: number, row: HTMLElement}} Span
 * @typedef {{from: number, to: number}} Period
 * @typedef {{at: number, since: number, until: number, more: boolean}} Scope the times are NaN if they are not set
 */

const maxLanes = 20;
const maxTracks = 8; // per lane; further concurrent spans overlap

/** @param {Span[]} spans @param {Gap[]} gaps @param {Scope} scope */
export function drawTimeline(spans, gaps, scope) {
  byID('timeline-figure').hidden = spans.length === 0;
  if (spans.length === 0) {
    return;
  }
  const period = periodOf(spans, scope);
  /** @type {Map<string, Span[]>} */
  const lanes = new Map();
  for (const span of spans) {
    for (const name of span.lanes) {
      lanes.set(name, lanes.get(name) ?? []).get(name)?.push(span);
    }
  }
  const bands = gaps.map((gap) => ({ kind: 'gap', title: gapText(gap), from: gap.from ? Date.parse(gap.from) : -Infinity, to: Date.parse(gap.to) }));
  if (scope.more) {
    const ends = spans.filter(({ kind }) => kind !== 'held' && kind !== 'waiting').map(({ ended }) => ended);
    bands.push({ kind: 'unloaded', title: 'Not loaded yet', from: -Infinity, to: Math.min(...ends) });
  }
  if (scope.at) {
    bands.push({ kind: 'moment', title: timestamp(scope.at), from: scope.at, to: scope.at });
  }
  const visible = bands.filter(({ from, to }) => from <= period.to && to >= period.from);
  const names = [...lanes.keys()].slice(0, maxLanes).sort();
  const chart = byID('timeline');
  chart.replaceChildren(...names.map((name) => {
    const tracks = createTracks(lanes.get(name) ?? [], period);
    tracks.prepend(...visible.map(({ kind, title, from, to }) => place(element('div', `band ${kind}`), title, from, to, period)));
    const label = element('div', 'lane-name', isolated(name));
    label.title = readable(name);
    return element('div', 'lane', label, tracks);
  }), createAxis(period));
  chart.ariaLabel = `Timeline of ${plural(names.length, 'name')} from ${timestamp(period.from)} to ${timestamp(period.to)}. The table below has the same locks.`;
  setText(byID('timeline-note'), lanes.size > maxLanes ? `The timeline shows ${maxLanes} of ${plural(lanes.size, 'name')}. The table has all of them.` : '');
  for (const item of byID('legend').children) {
    item.hidden = !chart.querySelector(item.dataset.for);
  }
}

/** Returns the requested period, or that of the spans where it is open or only partly loaded. @param {Span[]} spans @param {Scope} scope */
function periodOf(spans, { since, until, more }) {
  const first = Math.min(...spans.map(({ requested }) => requested));
  const last = Math.max(...spans.map(({ ended }) => ended));
  const margin = Math.max((last - first) / 50, 500);
  const from = more ? Math.max(since || 0, first - margin) : since || first - margin;
  return { from, to: Math.max(until || (since ? Math.max(now(), last) : last + margin), from + 1000) };
}

/** Positions an element, cut to the period. @param {HTMLElement} made @param {string} title @param {number} from @param {number} to @param {Period} period */
function place(made, title, from, to, period) {
  /** @param {number} time */
  const percent = (time) => 100 * Math.min(Math.max((time - period.from) / (period.to - period.from), 0), 1);
  made.style.left = `${percent(from)}%`;
  made.style.width = `${percent(to) - percent(from)}%`;
  made.title = title;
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
    free.busyUntil = Math.max(free.busyUntil, span.ended);
    const bars = [];
    if (span.kind === 'waiting' || span.granted > span.requested) {
      bars.push(place(element('div', 'wait', span.kind === 'waiting' ? isolated(span.label) : ''), span.title, span.requested, span.granted, period));
    }
    if (span.kind !== 'waiting') {
      bars.push(place(element('div', `span ${span.kind}`, isolated(span.label)), span.title, span.granted, span.ended, period));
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
  const ticks = [0, 1, 2, 3, 4].map((i) => timestamp(from + (i * (to - from)) / 4).split(' '));
  const oneDay = ticks[0][0] === ticks[4][0];
  return element('div', 'axis', ...ticks.map(([date, time], i) => element('span', '', time, element('small', '', oneDay && i > 0 ? '' : date))));
}
