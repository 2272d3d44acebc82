// The tree of catalogs, schemas, tables and columns. The children of a node are read when the node is opened.

import { forgetNames, names } from './api.js';
import { button, element } from './dom.js';
import { insert, quoted } from './text.js';

const [SCHEMA, TABLE, COLUMN] = [2, 3, 4];
const TEMPORARY = 'temporary view';
/** The type of Libra's own catalog. It is never the default catalog. */
const SYSTEM = 'system';
/** Spark lists the temporary views in every schema. The tree shows them only in this one. */
const HOME_OF_TEMPORARY = JSON.stringify(['spark_catalog', 'default']);
/** A search reads the tables of this many schemas. Each schema costs two queries in Spark. */
const MAX_SEARCHED_SCHEMAS = 50;

const [tree, search, status] = ['#tree', '#catalog-search', '#catalog-status'].map((id) => find(id));
/** The keys of the open nodes. They stay open when the tree is read again. */
const opened = new Set();
let top;
let drawn = [];
let focused;
let failure;
let isSearching = false;

const nodeOf = (path, type) => ({ path, type, key: JSON.stringify(path) });
/** The only catalog of Spark; undefined if there are several. */
const soleCatalog = () => top.children?.filter(({ type }) => type !== SYSTEM).find((_, __, all) => all.length === 1);
const searched = () => search.value.trim().toLowerCase();

async function read(node) {
  const query = node.type === TEMPORARY ? { table: quoted(node.path.at(-1)) } : { in: node.key };
  node.reading ??= names(query).then((found) => {
    const shown = found.filter(({ type }) => type !== TEMPORARY || node.key === HOME_OF_TEMPORARY);
    node.children = shown.map(({ name, type }) => nodeOf([...node.path, name], node.path.length >= SCHEMA || type === SYSTEM ? type : ''));
  }, ({ message }) => {
    failure = message;
    node.reading = undefined;
    opened.delete(node.key);
  });
  await node.reading;
}

async function open(node) {
  opened.add(node.key);
  draw();
  await read(node);
  if (node === top && soleCatalog()) opened.add(soleCatalog().key);
  draw();
  // One after the other: a coordinator allows only a few concurrent queries for names.
  for (const child of node.children ?? []) if (opened.has(child.key)) await open(child);
}

async function readForSearch() {
  if (isSearching) return;
  isSearching = true;
  failure = undefined;
  const searchedTop = top;
  await read(top);
  for (const catalog of searchedTop.children ?? []) await read(catalog);
  for (const schema of schemas().slice(0, MAX_SEARCHED_SCHEMAS)) {
    if (!searched() || top !== searchedTop) break;
    draw();
    await read(schema);
  }
  isSearching = false;
  if (top !== searchedTop && searched()) readForSearch();
  draw();
}
const schemas = () => (top.children ?? []).flatMap(({ children }) => children ?? []);

/** The visible nodes below a node. A search shows the matches, the paths to them, and the content of opened matches. */
function visibleBelow(parent, part) {
  return (parent.children ?? []).flatMap((node) => {
    const isMatch = node.path.at(-1).toLowerCase().includes(part);
    const below = isMatch && opened.has(node.key) ? visibleBelow(node, '') : part ? visibleBelow(node, part) : [];
    node.isExpanded = below.length > 0;
    return isMatch || below.length ? [node, ...below] : [];
  });
}

function itemOf(node) {
  const level = node.path.length;
  const isEmpty = node.children?.length === 0;
  const isLoading = opened.has(node.key) && !node.children;
  const detail = (isLoading && 'loading') || (isEmpty && level < TABLE && 'empty') || (node.type !== 'table' && node.type);
  return element('div', {
    role: 'treeitem',
    'aria-level': level,
    'aria-expanded': level < COLUMN && !isEmpty && String(node.isExpanded),
    'aria-selected': String(node.key === focused),
    'data-kind': level === TABLE ? node.type : ['catalog', 'schema', '', 'column'][level - 1],
    tabindex: node.key === focused ? 0 : -1,
    title: [node.path.at(-1), node.type].filter(Boolean).join(': '),
  }, element('i'), element('span', {}, node.path.at(-1)), ' ', detail ? element('small', {}, detail) : undefined,
  level === TABLE && element('b', { 'aria-hidden': 'true', title: 'Insert the name' }));
}

function draw() {
  const hadFocus = tree.contains(document.activeElement);
  drawn = visibleBelow(top, searched());
  if (!drawn.some(({ key }) => key === focused)) focused = drawn[0]?.key;
  tree.replaceChildren(...drawn.map(itemOf));
  tree.hidden = !drawn.length;
  if (hadFocus) find('[tabindex="0"]', tree)?.focus({ preventScroll: true });

  const isPartial = schemas().length > MAX_SEARCHED_SCHEMAS;
  if (failure) status.replaceChildren(`${failure} `, button('Try again', reloadCatalog));
  else if (!top.children) status.textContent = 'Loading…';
  else if (!searched()) status.textContent = '';
  else if (isSearching) status.textContent = 'Searching…';
  else {
    status.textContent = `${drawn.length ? '' : 'No match. '}Searched: the tables of `
      + `${isPartial ? `the first ${MAX_SEARCHED_SCHEMAS}` : 'all'} schemas, and the columns of opened tables.`;
  }
}

function insertName({ path, type }) {
  // A temporary view has no schema, and a sole catalog is the default.
  const skipped = path.length === COLUMN || type === TEMPORARY ? -1 : Number(soleCatalog()?.path[0] === path[0]);
  // The name of a schema is SQL already, because schemas can be nested.
  const parts = path.map((part, index) => (index === SCHEMA - 1 && /[.`]/.test(part) ? part : quoted(part)));
  insert(parts.slice(skipped).join('.'));
}

function toggle(node) {
  failure = undefined;
  if (!opened.delete(node.key)) open(node);
}

export function reloadCatalog() {
  forgetNames();
  failure = undefined;
  top = nodeOf([]);
  open(top);
  if (searched()) readForSearch();
}

export function startCatalog() {
  tree.addEventListener('click', ({ target }) => {
    const node = drawn[[...tree.children].indexOf(target.closest('[role="treeitem"]'))];
    if (!node) return;
    focused = node.key;
    if (node.path.length === COLUMN || target.matches('b')) insertName(node);
    else toggle(node);
    draw();
  });
  tree.addEventListener('keydown', (event) => {
    const index = drawn.findIndex(({ key }) => key === focused);
    const node = drawn[index];
    const level = node.path.length;
    const moveTo = (other) => { focused = (other ?? node).key; };
    const actions = {
      ArrowDown: () => moveTo(drawn[index + 1]),
      ArrowUp: () => moveTo(drawn[index - 1]),
      Home: () => moveTo(drawn[0]),
      End: () => moveTo(drawn.at(-1)),
      ArrowRight: () => (node.isExpanded ? moveTo(drawn[index + 1]) : level < COLUMN && open(node)),
      ArrowLeft: () => (opened.delete(node.key) && node.isExpanded) || moveTo(drawn.slice(0, index).findLast(({ path }) => path.length < level)),
      Enter: () => (level < TABLE ? toggle(node) : insertName(node)),
    };
    if (!Object.hasOwn(actions, event.key)) return;
    event.preventDefault();
    actions[event.key]();
    draw();
    find('[tabindex="0"]', tree)?.scrollIntoView({ block: 'nearest' });
  });
  search.addEventListener('input', () => {
    if (searched()) readForSearch();
    draw();
  });
  find('#reload-catalog').addEventListener('click', reloadCatalog);
}
