// @ts-check
// Lays out one lane of the timeline so that no bar covers another, and counts what does not fit.

/** @import { Period, Span } from './timeline.js' */

/**
 * A part of a span: the wait of a waiter, the wait that preceded a grant, the lock itself, or the time for which it
 * blocked others after its end.
 * @typedef {{part: 'waiter' | 'wait' | 'lock' | 'blocked', span: Span, from: number, to: number}} Segment
 * @typedef {{part: Segment['part'], span: Span, left: number, right: number}} Bar its edges are in pixels
 */

const maxTracks = 8;
const minWaitTracks = 2; // in addition to maxTracks, if the holders take all of those
const minBarWidth = 4; // in pixels

/**
 * Returns the bars of each track, and the segments that have no bar. If detached is true, the waits are below the
 * locks instead of in front of them.
 * @param {Span[]} spans @param {Period} period @param {number} width of the lane, in pixels
 */
export function layOutLane(spans, period, width) {
  const { tracks, omitted, detached } = assignTracks(spans.map((span) => segmentsOf(span, period)));
  const fitted = tracks.map((segments) => fitBars(segments, period, width));
  return {
    tracks: fitted.map(({ bars }) => bars),
    omitted: [...omitted, ...fitted.flatMap(({ crowdedOut }) => crowdedOut)],
    detached,
  };
}

/** Returns the position of a time in a period, from 0 to 1. @param {number} time @param {Period} period */
export const fractionOf = (time, { from, to }) => Math.min(Math.max((time - from) / (to - from), 0), 1);

/** @param {Span} span @param {Period} period @returns {Segment[]} in the order of time */
function segmentsOf(span, period) {
  if (span.kind === 'waiting') {
    return [{ part: 'waiter', span, from: span.requested, to: span.ended }];
  }
  /** @type {Segment[]} */
  const segments = [];
  if (span.granted > Math.max(span.requested, period.from)) {
    segments.push({ part: 'wait', span, from: span.requested, to: span.granted });
  }
  segments.push({ part: 'lock', span, from: span.granted, to: span.ended });
  if (span.blocked) {
    segments.push({ part: 'blocked', span, from: span.ended, to: span.blocked });
  }
  return segments;
}

/**
 * Keeps each wait in front of its lock if all spans fit that way. Otherwise, the locks take the first tracks, the
 * current waiters the next, and the waits that have ended the rest.
 * @param {Segment[][]} groups the segments of each span
 */
function assignTracks(groups) {
  const together = pack(groups, maxTracks);
  if (together.omitted.length === 0) {
    return { ...together, detached: false };
  }
  /** @param {...Segment['part']} parts */
  const only = (...parts) => groups.map((group) => group.filter(({ part }) => parts.includes(part))).filter((group) => group.length > 0);
  const locks = pack(only('lock', 'blocked'), maxTracks);
  const waitTracks = Math.max(maxTracks - locks.tracks.length, minWaitTracks);
  const waiters = pack(only('waiter'), waitTracks);
  const waits = pack(only('wait'), waitTracks - waiters.tracks.length);
  const all = [locks, waiters, waits];
  return { tracks: all.flatMap(({ tracks }) => tracks), omitted: all.flatMap(({ omitted }) => omitted), detached: true };
}

/** @param {Segment} first @param {Segment} next */
function endsBefore(first, next) {
  const continues = first.part === 'waiter' || (first.part === 'lock' && first.span.kind === 'held');
  return !continues && first.to <= next.from + 1; // times are rounded to 1 ms
}

/** Puts each group on the first track that is free at its start. @param {Segment[][]} groups @param {number} limit of tracks */
function pack(groups, limit) {
  /** @type {Segment[][]} */
  const tracks = [];
  /** @type {Segment[]} */
  const omitted = [];
  for (const group of groups.toSorted((a, b) => a[0].from - b[0].from || a[0].to - b[0].to)) {
    const free = tracks.find((track) => endsBefore(track[track.length - 1], group[0]));
    if (free) {
      free.push(...group);
    } else if (tracks.length < limit) {
      tracks.push([...group]);
    } else {
      omitted.push(...group);
    }
  }
  return { tracks, omitted };
}

/**
 * Converts the segments of a track to bars. A short lock is widened, which can push the next bar to the right. A bar
 * that would move too far is omitted: on another track, it would look like a concurrent holder.
 * @param {Segment[]} segments @param {Period} period @param {number} width
 */
function fitBars(segments, period, width) {
  /** @type {Bar[]} */
  const bars = [];
  /** @type {Pick<Segment, 'part' | 'span'>[]} */
  const crowdedOut = [];
  for (const { part, span, from, to } of segments) {
    const previous = bars.at(-1);
    const left = Math.max(width * fractionOf(from, period), previous?.right ?? 0);
    const right = width * fractionOf(to, period);
    if (part === 'wait' || part === 'blocked') {
      if (right > left) {
        bars.push({ part, span, left, right });
      }
    } else if (left <= right + minBarWidth) {
      bars.push({ part, span, left, right: Math.max(right, left + minBarWidth) });
    } else if (previous?.span.kind === 'released' && span.kind !== 'released') { // any other outcome matters more
      crowdedOut.push(previous);
      bars[bars.length - 1] = { ...previous, part, span };
    } else {
      crowdedOut.push({ part, span });
    }
  }
  return { bars, crowdedOut };
}
