// @ts-check
// The confirmation dialog for a forced release.

import { post, Refusal } from './api.js';
import { byID, readable, setText } from './dom.js';

/** @import { Holder } from './api.js' */

const dialog = byID('release');
const confirm = byID('release-confirm');

/** @type {{name: string, token: string} | null} */
let asked = null;

/** @param {string} name @param {Holder} holder */
export function askToRelease(name, holder) {
  asked = { name, token: holder.holderToken };
  setText(byID('release-name'), readable(name));
  setText(byID('release-owner'), readable(holder.owner));
  setText(byID('release-also'), (holder.also ?? []).map((part) => readable(part.name)).join('\n'));
  byID('release-also').hidden = byID('release-also-title').hidden = !holder.also;
  byID('release-error').hidden = true;
  byID('release-warning').hidden = false;
  confirm.hidden = confirm.disabled = false;
  setText(byID('release-cancel'), 'Cancel');
  dialog.showModal();
}

confirm.addEventListener('click', async () => {
  confirm.disabled = true;
  try {
    await post('v1/force-release', asked ?? {});
    dialog.close();
  } catch (error) {
    setText(byID('release-error'), explain(error));
    byID('release-error').hidden = false;
    byID('release-warning').hidden = true;
    confirm.hidden = true;
    setText(byID('release-cancel'), 'Close');
    byID('release-cancel').focus();
  }
});

dialog.addEventListener('close', () => {
  if (document.activeElement === document.body) { // the focused button was removed with its lock
    byID('prefix').focus();
  }
});

/** @param {unknown} error */
function explain(error) {
  const { code, message } = error instanceof Refusal ? error : new Refusal('', String(error));
  switch (code) {
    case 'DENIED':
      return `You do not have permission to force-release this lock: ${message}`;
    case 'NOT_HELD':
    case 'NOT_FOUND':
      return 'This holder no longer holds the lock.';
    case 'UNREACHABLE':
      return 'The server did not respond. The lock may or may not have been released.';
    default:
      return message;
  }
}
