// @ts-check
// DOM helpers. Data from the cluster is always inserted as text, never as HTML.

/** @param {string} id @returns {any} */
export const byID = (id) => document.getElementById(id);

/**
 * Creates an element. Put names and owners in a bdi element, which escapes their invisible characters and keeps their
 * text direction from affecting their surroundings.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {string} [className] @param {...(string | Node)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function element(tag, className = '', ...children) {
  const made = document.createElement(tag);
  if (className) {
    made.className = className;
  }
  made.append(...children);
  return made;
}

// Characters that are invisible or change how others are displayed. They could make one name look like another.
const invisible = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu;

/** Replaces the invisible characters in a name or an owner with escapes. @param {string} text */
export const readable = (text) => text.replace(invisible, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Sets text only if it changed, to preserve the selection. @param {Element} to @param {string} text */
export function setText(to, text) {
  if (to.textContent !== text) {
    to.textContent = text;
  }
}

/**
 * Updates an element's children to match items, whose relative order must not change. Existing children are not
 * moved, which preserves the focus.
 * @template Item
 * @param {Element} parent @param {Item[]} items
 * @param {(item: Item) => string} keyOf
 * @param {(item: Item) => HTMLElement} create
 * @param {(made: any, item: Item) => void} update
 */
export function syncChildren(parent, items, keyOf, create, update) {
  const wanted = new Set(items.map(keyOf));
  const there = new Map();
  for (const child of /** @type {HTMLElement[]} */ ([...parent.children])) {
    const key = child.dataset.key ?? '';
    if (wanted.has(key)) {
      there.set(key, child);
    } else {
      passFocus(child);
      child.remove();
    }
  }
  items.forEach((item, i) => {
    const key = keyOf(item);
    let child = there.get(key);
    if (!child) {
      child = create(item);
      child.dataset.key = key;
    }
    if (parent.children[i] !== child) {
      parent.insertBefore(child, parent.children[i] ?? null);
    }
    update(child, item);
  });
}

/** Moves the focus from an element being removed to the next one, or to the filter. @param {Element} from */
function passFocus(from) {
  if (from.contains(document.activeElement)) {
    const next = from.nextElementSibling ?? from.previousElementSibling;
    (next?.querySelector('button') ?? byID('prefix')).focus();
  }
}
