// @ts-check
// The outcomes of revocations and forced releases. They stay in sight in every view, because the user may close the
// dialog before the response arrives.

import { byID, element, isolated } from './dom.js';

/** @typedef {'Requested' | 'Done' | 'Failed' | 'Unknown'} Outcome */
/** @typedef {(outcome: Outcome, text: string) => void} Report replaces the previous outcome of its request */

const list = byID('outcomes');

/** @param {string} action @param {string} name @param {string} owner @returns {Report} */
export function createReport(action, name, owner) {
  const item = element('p');
  const dismiss = element('button', '', 'Dismiss');
  dismiss.addEventListener('click', () => {
    item.remove();
    byID('main').focus({ preventScroll: true });
  });
  let mayHaveSucceeded = false;
  return (outcome, text) => {
    mayHaveSucceeded ||= outcome === 'Unknown';
    if (outcome === 'Failed' && mayHaveSucceeded) {
      outcome = 'Unknown';
      text = `An earlier try may have taken effect. ${text}`;
    }
    if (outcome === 'Requested') { // only the user dismisses a failure or an unknown outcome
      for (const done of list.querySelectorAll('.done')) {
        done.remove();
      }
    }
    item.className = `notice ${outcome.toLowerCase()}`;
    item.replaceChildren(dismiss, element('strong', '', `${outcome}: `), `${action} of `, isolated(name), ', held by ', isolated(owner), `. ${text}`);
    list.prepend(item);
  };
}
