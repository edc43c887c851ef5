// @ts-check
// The parts that the rows of locks and of groups share.

import { cell, element, isolated } from './dom.js';
import { toggleExpanded } from './expanded.js';
import { Count } from './tally.js';
import { duration, now } from './time.js';

/** @import { Mark } from './tally.js' */

/** Creates the button that shows or hides a row's details. @param {string} name @param {() => void} redraw */
export function createToggle(name, redraw) {
  const toggle = element('button', 'toggle', isolated(name));
  toggle.type = 'button';
  toggle.addEventListener('click', () => {
    toggleExpanded(name);
    redraw();
  });
  return toggle;
}

/** @param {...Node} children */
export function detailsRow(...children) {
  const inside = cell('', '', ...children);
  inside.colSpan = 5;
  const row = element('tr', 'details', inside);
  row.setAttribute('role', 'row');
  return row;
}

/** Returns the time since a moment, or "" if that is not a finite number. @param {number} time */
export const age = (time) => (Number.isFinite(time) ? duration(Math.max(0, now() - time)) : '');

/** @param {Count} waiting @param {number} since when the first waiter arrived */
export function waitingText(waiting, since) {
  if (waiting.value === 0) {
    return waiting.mark === '+' ? String(waiting) : '';
  }
  return Number.isFinite(since) ? `${waiting}, for ${age(since)}` : String(waiting);
}

/** Describes what the details leave out. @param {[number, string][]} counts @param {Mark} mark */
export function restText(counts, mark) {
  return counts.filter(([n]) => n > 0).map(([n, what]) => `${new Count(n, mark)} ${what}`).join(', ');
}

/** The key and the process that a client appends to the owner of a worker's membership in a spread. */
const memberSuffix = /#[0-9a-f]{16}(@[0-9a-f]{1,8}\.\d+\.[0-9a-f]{1,8})?$/;

/** Returns an owner as the program has set it. The details show all of it. @param {string} owner */
export const programOwner = (owner) => owner.replace(memberSuffix, '') || owner;
