// The rows of tables and lists.

import { make } from './text.js';

// Gives `parent` a child for each key, in this order. Children that are there already stay: they may be under the
// pointer, or have the focus.
export function rowsFor(parent, keys, makeRow) {
  const there = new Map([...parent.children].map((row) => [row.dataset.key, row]));
  const rows = keys.map((key) => {
    const row = there.get(key) ?? makeRow(key);
    row.dataset.key = key;
    return row;
  });
  const { children } = parent;
  if (rows.length !== children.length || rows.some((row, i) => row !== children[i])) parent.replaceChildren(...rows);
  return rows;
}

export function makeRow(classes) {
  const row = make('tr');
  for (const name of classes) row.append(make('td', '', name));
  return row;
}
