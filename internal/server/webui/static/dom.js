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

/** Returns an element that safely displays a name or an owner. @param {string} text */
export const isolated = (text) => element('bdi', '', readable(text));

/** Separates elements with commas. @param {Node[]} items */
export const commas = (items) => items.flatMap((item, i) => (i > 0 ? [', ', item] : [item]));

/** @param {number} n @param {string} noun in the singular */
export const plural = (n, noun) => `${n.toLocaleString()} ${noun}${n === 1 ? '' : 's'}`;

/** Returns a text such as " with prefix “a/” matching “b”". @param {string} prefix @param {string} search */
export function filtersText(prefix, search) {
  return (prefix ? ` with prefix “${readable(prefix)}”` : '') + (search ? ` matching “${readable(search)}”` : '');
}

/**
 * Creates a table cell. Explicit roles keep the table semantics on narrow screens, where cells are blocks.
 * @param {string} className
 * @param {string} label for narrow screens, where the table has no header row
 * @param {...(string | Node)} children
 */
export function cell(className, label, ...children) {
  const made = element('td', className, ...children);
  made.setAttribute('role', 'cell');
  made.dataset.label = label;
  return made;
}

/** Creates a table row. @param {(string | Node)[]} header the content of its header cell @param {...Node} cells */
export function tableRow(header, ...cells) {
  const head = element('th', 'name', ...header);
  head.scope = 'row';
  head.setAttribute('role', 'rowheader');
  const row = element('tr', '', head, ...cells);
  row.setAttribute('role', 'row');
  return row;
}

/** Marks the column by which a table is sorted. @param {Element} table @param {string} key @param {boolean} descending */
export function markSorted(table, key, descending) {
  for (const button of table.querySelectorAll('thead button')) {
    const sorted = button.getAttribute('value') === key;
    /** @type {Element} */ (button.parentElement).ariaSort = sorted ? (descending ? 'descending' : 'ascending') : null;
  }
}

/** Sets text only if it changed, to preserve the selection. @param {Element} to @param {string} text */
export function setText(to, text) {
  if (to.textContent !== text) {
    to.textContent = text;
  }
}

/**
 * Updates an element's children to match items. It reuses existing children and preserves the focus. Items with the
 * same key each get a child.
 * @template Item
 * @param {Element} parent @param {Item[]} items
 * @param {(item: Item) => string} keyOf
 * @param {(item: Item) => HTMLElement} create
 * @param {(made: any, item: Item) => void} update
 */
export function syncChildren(parent, items, keyOf, create, update) {
  /** @type {Map<string, HTMLElement[]>} */
  const unused = new Map();
  for (const child of /** @type {HTMLElement[]} */ ([...parent.children])) {
    const key = child.dataset.key ?? '';
    unused.set(key, [...(unused.get(key) ?? []), child]);
  }
  const reused = items.map((item) => unused.get(keyOf(item))?.shift());
  for (const child of [...unused.values()].flat()) {
    passFocus(child);
    child.remove();
  }
  const focused = document.activeElement;
  items.forEach((item, i) => {
    let child = reused[i];
    if (!child) {
      child = create(item);
      child.dataset.key = keyOf(item);
    }
    if (parent.children[i] !== child) {
      parent.insertBefore(child, parent.children[i] ?? null);
    }
    update(child, item);
  });
  if (focused instanceof HTMLElement && focused !== document.activeElement && parent.contains(focused)) {
    focused.focus({ preventScroll: true }); // moving an element blurs it
  }
}

/** Moves the focus from an element being removed to the next one, or to the filter. @param {Element} from */
function passFocus(from) {
  if (from.contains(document.activeElement)) {
    const next = from.nextElementSibling ?? from.previousElementSibling;
    (next?.querySelector('button, a') ?? (byID('prefix').checkVisibility() ? byID('prefix') : byID('main'))).focus();
  }
}
