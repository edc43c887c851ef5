// @ts-check
// Elements. Whatever comes from the cluster is set as text, and never as HTML.

/** @param {string} id @returns {any} */
export const byID = (id) => document.getElementById(id);

/**
 * A new element. Names and owners belong into a bdi, so that their writing direction changes nothing around them, and
 * are made readable.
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

// Characters that nobody sees, or that change what is seen of others: a name must not look like another one.
const invisible = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu;

/** A name or an owner as people can read it: what would be invisible is written as its code. @param {string} text */
export const readable = (text) => text.replace(invisible, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Sets text where it has changed, so that a selection stays. @param {Element} to @param {string} text */
export function setText(to, text) {
  if (to.textContent !== text) {
    to.textContent = text;
  }
}

/**
 * Makes the children of an element those for items, which must stay in the same order among themselves. Elements stay
 * where they are, and so does the focus.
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

/** Moves the focus out of an element that goes away to the next one, or to the search. @param {Element} from */
function passFocus(from) {
  if (from.contains(document.activeElement)) {
    const next = from.nextElementSibling ?? from.previousElementSibling;
    (next?.querySelector('button') ?? byID('prefix')).focus();
  }
}
