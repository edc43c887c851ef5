// @ts-check
// The query string selects the view and its filters, so that every view has a URL that can be shared.

import { hiddenName } from './api.js';
import { element, isolated } from './dom.js';

/** @import { Usage } from './api.js' */

/** @typedef {Record<string, string>} Route */

/** @returns {Route} */
export const route = () => Object.fromEntries(new URLSearchParams(location.search));

/** Reports whether a parameter has an escape that is not valid UTF-8. The route has U+FFFD in its place. */
export function hasInvalidEscape() {
  const withoutValidReplacements = location.search.replace(/%EF%BF%BD/gi, '-');
  return [...new URLSearchParams(withoutValidReplacements).values()].some((value) => value.includes('\ufffd'));
}

/**
 * Returns the URL of a route, without its empty parameters.
 * @param {Record<string, string | string[]>} to a list repeats its parameter
 * @param {string} [base] a query string whose other parameters are kept
 */
export function urlOf(to, base = '') {
  const query = new URLSearchParams(base);
  for (const [name, value] of Object.entries(to)) {
    query.delete(name);
    for (const one of [value].flat().filter(Boolean)) {
      query.append(name, one);
    }
  }
  return String(query) ? `?${query}` : location.pathname;
}

/** Changes parameters of the current view without adding a browser history entry. @param {Record<string, string | string[]>} changes */
export const amend = (changes) => history.replaceState(null, '', urlOf(changes, location.search));

/** @param {string} url */
export function navigate(url) {
  if (new URL(url, location.href).href !== location.href) {
    history.pushState(null, '', url);
  }
  dispatchEvent(new PopStateEvent('popstate'));
}

/** @param {Route} to @param {...(string | Node)} children */
export function link(to, ...children) {
  const made = element('a', '', ...children);
  made.href = urlOf(to);
  return made;
}

/** Returns the route to the history of a name, or of all names with a prefix. @param {string} name */
export const historyOf = (name, isPrefix = false) => ({ view: 'history', prefix: name, exact: isPrefix ? '' : 'true' });

/**
 * Makes an element a link to the locks with the expired ones first, or plain text if there are none.
 * @param {Element} anchor @param {number} expired @param {Route} filters
 */
export function linkToExpired(anchor, expired, { prefix = '', search = '' }) {
  if (expired > 0) {
    anchor.setAttribute('href', urlOf({ prefix, search, sort: 'left' }));
  } else {
    anchor.removeAttribute('href');
  }
}

/** Returns a link to the history of a name, unless the user may not read the name. @param {string} name */
export const nameLink = (name) => (name === hiddenName ? isolated(name) : link(historyOf(name), isolated(name)));

/** Returns a link to the holders of a name, unless the user may not read the name. @param {string} name */
export const lockLink = (name) => (name === hiddenName ? isolated(name) : link({ prefix: name, open: name }, isolated(name)));

/** Returns a link to the history of the name or prefix of a total. @param {Usage} usage @param {Route} [filters] */
export function usageLink({ name, prefix }, filters = {}) {
  const label = !prefix ? [isolated(name)] : name ? [isolated(name), element('small', '', '… (several names)')] : ['Various names'];
  return link({ ...filters, ...historyOf(name, prefix) }, ...label);
}

// All links lead to views of this page. Following them without a reload keeps the watch open.
document.addEventListener('click', (event) => {
  const target = event.target instanceof Element ? event.target.closest('a[href]') : null;
  if (target && !event.ctrlKey && !event.metaKey && !event.shiftKey && !event.altKey) {
    event.preventDefault();
    navigate(target.getAttribute('href') ?? '');
    scrollTo(0, 0);
    if (!target.closest('nav')) {
      document.querySelector('main')?.focus({ preventScroll: true });
    }
  }
});
