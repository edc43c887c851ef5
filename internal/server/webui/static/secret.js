// @ts-check
// The secret that "semanode ui" requires with each request.
//
// It first arrives in the URL fragment, which browsers never send. Open tabs then share it as the name of a Web Lock.
// Only pages with the same host and port can list such a lock, and it ends with the tab. A cookie would be sent to every
// port of this machine, and localStorage would pass the secret to the next program that listens on this port.

const storageKey = 'sema-secret';
const lockPrefix = 'secret ';

/** Removes the fragment from the URL, and returns it. */
function takeFragment() {
  const fragment = location.hash.slice(1);
  history.replaceState(null, '', location.pathname + location.search);
  return fragment;
}

/** Returns the secret that this tab had before a reload, or "". */
function storedSecret() {
  try {
    return sessionStorage.getItem(storageKey) ?? '';
  } catch {
    return ''; // the browser blocks storage
  }
}

async function secretsOfOtherTabs() {
  try {
    const { held = [] } = await navigator.locks.query();
    const names = held.map(({ name = '' }) => name);
    return names.filter((name) => name.startsWith(lockPrefix)).map((name) => name.slice(lockPrefix.length));
  } catch {
    return []; // Web Locks need storage, and either TLS or localhost
  }
}

/** Returns the secret if the server accepts a candidate, or "". @param {string} candidate a secret or a single-use code */
async function exchange(candidate) {
  try {
    const response = await fetch('secret', { method: 'POST', redirect: 'manual', headers: { 'Sema-Secret': candidate } });
    return response.ok ? String((await response.json()).secret ?? '') : '';
  } catch {
    return '';
  }
}

/** Keeps the secret for a reload and for new tabs. @param {string} secret */
async function keep(secret) {
  try {
    sessionStorage.setItem(storageKey, secret);
    await navigator.locks.request(lockPrefix + secret, { mode: 'shared' }, () => new Promise(() => {}));
  } catch {
    // The browser blocks storage, so a reload or a new tab requires the full URL.
  }
}

/** Tries each source, because a tab may have the secret of an earlier "semanode ui" on the same port. */
async function findSecret() {
  const candidates = [takeFragment(), storedSecret(), ...await secretsOfOtherTabs()];
  for (const candidate of new Set(candidates.filter(Boolean))) {
    const accepted = await exchange(candidate);
    if (accepted) {
      keep(accepted);
      return accepted;
    }
  }
  return '';
}

addEventListener('hashchange', () => location.reload()); // the user pasted the full URL into this tab

/** Resolves to "" if a node serves the page. */
export const secretFound = findSecret();
