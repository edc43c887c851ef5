// @ts-check
// The dialog that confirms a revocation or a forced release, and follows a revocation until the lock has ended.

import { get, post, Refusal } from './api.js';
import { byID, element, isolated, readable, setText, syncChildren } from './dom.js';
import { sinceRenewal, ttlOf } from './lease.js';
import { isPause, limitOf, limitText } from './limits.js';
import { explain as causeOf } from './notices.js';
import { createReport } from './outcomes.js';
import { between, duration, lastLeaseEnd, timestamp } from './time.js';

/** @import { Holder, Limit, Semaphore } from './api.js' */
/** @import { Report } from './outcomes.js' */

const dialog = byID('release');
const confirm = byID('release-confirm');
const progress = byID('release-progress');
const gone = 'This holder no longer holds the lock.';
const ignoreInputFor = 500; // in ms, so that a double tap cannot confirm a dialog that it has opened

let shown = new AbortController(); // keeps late responses out of the dialog for another lock

/** Acts only on this holder's token, even if the lock changes hands meanwhile. @param {Semaphore} lock @param {Holder} holder @param {boolean} force */
export function askToEnd(lock, holder, force) {
  const { name } = lock;
  shown.abort();
  shown = new AbortController();
  const { signal } = shown;
  setText(byID('release-title'), force ? 'Force-release this lock?' : 'Revoke this lock?');
  setText(byID('release-name'), readable(name));
  setText(byID('release-owner'), readable(holder.owner));
  setText(byID('release-token'), holder.holderToken);
  setText(byID('release-also-title'), force ? 'Also releases' : 'Also revokes');
  setText(byID('release-also'), (holder.also ?? []).map((part) => readable(part.name)).join('\n'));
  byID('release-also').hidden = byID('release-also-title').hidden = !holder.also;
  byID('release-error').hidden = true;
  byID('release-safe').hidden = force;
  byID('release-warning').hidden = !force;
  confirm.className = force ? 'danger' : 'primary';
  const report = createReport(force ? 'forced release' : 'revocation', name, holder.owner);
  ignoreInputBriefly(() => end(name, holder.holderToken, force, report, signal), signal);
  confirm.form.reset();
  setText(confirm, force ? 'Force release' : 'Revoke');
  setText(progress, '');
  showLease(holder);
  showLimits(lock, holder);
  offerAction(true);
  dialog.showModal();
  dialog.scrollTop = 0; // the focus on a button has scrolled past the facts
  followLease(name, holder.holderToken, signal);
}

/** Connects the button that ends the lock once the user can have seen the dialog. @param {() => void} action @param {AbortSignal} signal */
function ignoreInputBriefly(action, signal) {
  confirm.onclick = null;
  confirm.ariaDisabled = 'true'; // unlike a disabled button, it keeps its place in the tab order
  setTimeout(() => {
    if (!signal.aborted) {
      confirm.onclick = action;
      confirm.ariaDisabled = null;
    }
  }, ignoreInputFor);
}

/** Shows or hides the button that ends the lock, and the text that explains it. @param {boolean} offered */
function offerAction(offered) {
  if (document.activeElement === confirm || byID('release-offer').contains(document.activeElement)) {
    byID('release-cancel').focus();
  }
  confirm.hidden = byID('release-offer').hidden = !offered;
  setText(byID('release-cancel'), offered ? 'Cancel' : 'Close');
}

/** @param {Holder} holder */
function showLease(holder) {
  const age = sinceRenewal(holder);
  const state = holder.finished ? ' (released, kept for its minimum hold time)' : holder.expired ? ' (expired)' : '';
  setText(byID('release-ttl'), (ttlOf(holder) || 'none') + state);
  setText(byID('release-renewal'), age ? `${age} ago` : `never (acquired ${duration(between(holder.createdAt))} ago)`);
  const isRevoked = holder.cutoff?.reason === 'revoked' && !holder.finished;
  setText(byID('release-revoked'), isRevoked ? `This lock is already revoked, and ends by ${timestamp(lastLeaseEnd(holder, holder.expiresAt ?? ''))}. Another revocation can only shorten its grace period.` : '');
}

/** Displays the limits of all names of a holder, and what a forced release then allows. @param {Semaphore} lock @param {Holder} holder */
function showLimits(lock, { also = [] }) {
  const parts = [lock, ...also.map(({ name }) => ({ name, limit: limitOf(name) }))];
  const limits = parts.flatMap(({ name, limit }) => (limit ? [{ ...limit, name }] : []));
  /** @param {typeof limits[0]} limit */
  const create = (limit) => element('div', 'limit', isolated(limit.name), ` is ${limitText(limit)} by `, isolated(limit.owner));
  syncChildren(byID('release-limits'), limits, (limit) => JSON.stringify(limit), create, () => {});
  byID('release-limits').hidden = byID('release-limits-title').hidden = limits.length === 0;
  setText(byID('release-effect'), `${effectText(limits, parts.length)}, even if this holder is still working.`);
}

/** @param {Limit[]} limits @param {number} names how many the holder has */
function effectText(limits, names) {
  const paused = limits.filter(isPause).length;
  if (paused === names) {
    return 'Another client can acquire the lock as soon as the pause ends';
  }
  if (paused > 0) {
    return 'Another client can immediately acquire the names that are not paused';
  }
  return limits.length > 0 ? 'If the limit allows it, another client can acquire the lock immediately' : 'Another client can acquire the lock immediately';
}

/**
 * Updates the last renewal and the limits while the dialog is open. An outdated renewal would make a running holder look stopped.
 * @param {string} name @param {string} token @param {AbortSignal} signal
 */
async function followLease(name, token, signal) {
  for (; dialog.open && !signal.aborted; await pause()) {
    try {
      const { lock, holder } = await findHolder(name, token, signal);
      if (holder) {
        showLease(holder);
        showLimits(lock, holder);
      } else {
        showGone();
      }
    } catch {
      if (!signal.aborted) {
        setText(byID('release-renewal'), 'unknown (the last check failed)');
      }
    }
  }
}

function showGone() {
  setText(byID('release-renewal'), 'no longer held');
  if (!confirm.hidden) {
    offerAction(false);
    byID('release-error').hidden = true; // it may advise a retry
    setText(progress, gone);
  }
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 1000));

/** Returns the current state of a name and, unless its lock has ended, of a holder. @param {string} name @param {string} token @param {AbortSignal} signal */
async function findHolder(name, token, signal) {
  const lock = /** @type {Semaphore} */ ((await get('v1/get', { name }, signal)).body);
  signal.throwIfAborted();
  return { lock, holder: lock.holders.find((h) => h.holderToken === token) }; // the oldest are listed, so a holder cannot drop out
}

/** Names the newest holder, which is the successor of one that has just ended. @param {Semaphore} lock */
function successorText({ holders, holding }) {
  const newest = holders.at(-1);
  const others = holding > 1 ? ` and ${(holding - 1).toLocaleString()} more` : '';
  return newest ? `It is now held by “${readable(newest.owner)}”${others}.` : 'It now has no holder.';
}

/** @param {string} name @param {string} token @param {boolean} force @param {Report} report @param {AbortSignal} signal */
async function end(name, token, force, report, signal) {
  offerAction(false);
  byID('release-error').hidden = true;
  setText(byID('release-title'), force ? 'Forced release' : 'Revocation');
  setText(progress, 'Requested. Waiting for the cluster…');
  report('Requested', 'Waiting for the cluster…');
  try {
    await (force ? post('v1/force-release', { name, token }) : post('v1/revoke', { name, token, grace: confirm.form.grace.value }));
  } catch (error) {
    const refusal = Refusal.from(error);
    report(uncertain.includes(refusal.code) ? 'Unknown' : 'Failed', explain(refusal, force));
    if (!signal.aborted) {
      showFailure(refusal, force);
    }
    return;
  }
  if (!force) {
    report('Done', 'The lock ends when the holder releases it or its TTL expires.');
    await follow(name, token, report, signal);
    return;
  }
  if (!signal.aborted) {
    dialog.close();
  }
  report('Done', '');
  report('Done', await get('v1/get', { name }).then(({ body }) => successorText(body), () => 'Its next holder is unknown.'));
}

/** The errors after which the request may have taken effect. The code is empty if the response was cut off. */
const uncertain = ['UNREACHABLE', 'PROXY_ERROR', 'OUTCOME_UNKNOWN', 'INTERNAL', ''];

/** The errors after which the same request may succeed. */
const temporary = [...uncertain, 'NOT_LEADER', 'CLOSED', 'OVERLOADED', 'LIMIT'];

/** @param {Refusal} refusal @param {boolean} force */
function showFailure(refusal, force) {
  setText(progress, '');
  setText(byID('release-error'), explain(refusal, force));
  byID('release-error').hidden = false;
  if (temporary.includes(refusal.code)) {
    offerAction(true);
    setText(confirm, 'Try again');
    setText(byID('release-cancel'), 'Close'); // the request may have taken effect
  }
}

/**
 * Displays the state of a revoked lock until it has ended or the dialog is closed.
 * @param {string} name @param {string} token @param {Report} report @param {AbortSignal} signal
 */
async function follow(name, token, report, signal) {
  for (let done = false; !done && dialog.open && !signal.aborted; await pause()) {
    let text = '';
    try {
      const { lock, holder } = await findHolder(name, token, signal);
      if (!holder) {
        [done, text] = [true, `Done. ${gone} ${successorText(lock)}`];
        report('Done', successorText(lock));
      } else if (holder.finished) {
        text = `The holder has released the lock. Its minimum hold time lasts until ${timestamp(holder.expiresAt ?? 0)}.`;
      } else {
        text = `Revoked. Waiting for the holder to release the lock, or for its TTL to expire by ${timestamp(lastLeaseEnd(holder, holder.expiresAt ?? ''))}. It stays revoked if you close this dialog.`;
      }
    } catch (error) {
      text = `Revoked, but the lock may still be held. Retrying the check, which failed: ${causeOf(Refusal.from(error))}`;
    }
    if (!signal.aborted) {
      setText(progress, text);
    }
  }
}

addEventListener('popstate', () => dialog.close());
dialog.addEventListener('close', () => {
  // The button that opened the dialog was removed with its lock. The focus then stays in the dialog until the next frame.
  if (!dialog.open && (document.activeElement === document.body || dialog.contains(document.activeElement))) {
    byID('prefix').focus();
  }
});

/** @param {Refusal} refusal @param {boolean} force */
function explain(refusal, force) {
  const { code, message } = refusal;
  const outcomeUnknown = `The lock may or may not have been ${force ? 'released' : 'revoked'}. It is safe to try again.`;
  switch (code) {
    case 'DENIED':
      return `You do not have permission to ${force ? 'force-release' : 'revoke'} this lock: ${message}`;
    case 'NOT_HELD':
    case 'NOT_FOUND':
      return gone;
    case 'UNREACHABLE':
      return `The server did not respond. ${outcomeUnknown}`;
    case 'PROXY_ERROR':
      return `${message} ${outcomeUnknown}`;
    default:
      return uncertain.includes(code) ? `The cluster did not confirm the request. ${outcomeUnknown}` : causeOf(refusal);
  }
}
