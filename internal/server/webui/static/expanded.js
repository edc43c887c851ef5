// @ts-check
// The rows whose details are shown. The URL has a parameter "open" for each, so that a reload or a link shows them too.

import { amend } from './route.js';

const maxLengthInURL = 4000; // nodes and proxies reject long URLs

/** @type {Set<string>} names and prefixes, in the order in which they were expanded */
let expanded = new Set();

/** @param {string} name */
export const isExpanded = (name) => expanded.has(name);

export const expandedNames = () => [...expanded];

/** Expands the rows that the URL lists, and no others. */
export function readExpanded() {
  expanded = new Set(new URLSearchParams(location.search).getAll('open'));
}

/** @param {string} name */
export function toggleExpanded(name) {
  if (!expanded.delete(name)) {
    expanded.add(name);
  }
  amend({ open: openParameter() });
}

/** Returns the most recently expanded names that fit in a URL. */
export function openParameter() {
  const open = expandedNames();
  while (encodedLength(open) > maxLengthInURL) {
    open.shift();
  }
  return open;
}

/** @param {string[]} names */
const encodedLength = (names) => String(new URLSearchParams(names.map((name) => ['open', name]))).length;
