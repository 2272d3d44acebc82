// Keeps the tabs in the browser.
//
// Each tab has its own key, so that two windows never overwrite each other's tabs. The key is in two storages:
// - `localStorage` is permanent, and all windows share it. It gets a tab only after the coordinator has hidden the secrets.
// - `sessionStorage` belongs to one window, and survives a reload. It has the text as typed, and the statements that run.
// `console.js` clears both at logout.

import { newId, redact } from './api.js';
import { say } from './dom.js';

const PREFIX = `${TAB_PREFIX}${root.dataset.user}/`;
const STORE_DELAY_MS = 400;
const MAX_MOVED_TABS = 100;

const tabs = new Map();
const waitingToStore = new Set();

export const allTabs = () => [...tabs.values()].sort((a, b) => a.createdAt - b.createdAt || a.id.localeCompare(b.id));
export const isOpen = (tab) => tabs.get(tab.id) === tab;

function parsed(json) {
  try {
    return JSON.parse(json) ?? undefined;
  } catch {
    return undefined;
  }
}
const text = (value) => (typeof value === 'string' ? value : undefined);

/** The fields that describe a query, with their types checked. Any site can put a query into a link. */
function queryOf({ name, code, parameters, session, pool }) {
  const field = ([marker, given]) => [marker, { type: text(given?.type) ?? 'STRING', value: text(given?.value) ?? '' }];
  return {
    name: text(name)?.slice(0, 80) || freeName(),
    // A textarea has only `\n`, and positions in the text must agree with it.
    code: text(code)?.replace(/\r\n?/g, '\n') ?? '',
    parameters: Object.fromEntries(Object.entries(parameters ?? {}).map(field)),
    session: text(session),
    pool: text(pool),
  };
}

function freeName() {
  const taken = new Set(allTabs().map(({ name }) => name));
  let number = 1;
  while (taken.has(`Query ${number}`)) number += 1;
  return `Query ${number}`;
}

function write(storage, id, content) {
  try {
    storage.setItem(PREFIX + id, JSON.stringify(content));
    return true;
  } catch {
    say('This tab is not saved: the storage of the browser is full.');
    return false;
  }
}

export function keepInWindow(tab) {
  if (!isOpen(tab)) return;
  // `console.js` clears the storage if it belongs to another user.
  sessionStorage.setItem('user', root.dataset.user);
  write(sessionStorage, tab.id, tab);
}

/** The query of a tab, as it may be stored or shared. If one parameter is a secret, all values are left out. */
export async function withoutSecrets(tab) {
  const query = queryOf(tab);
  const entries = Object.entries(query.parameters);
  const valuesOf = (sign) => entries.filter(([marker]) => marker[0] === sign).map(([marker, { value }]) => [marker.slice(1), value]);
  const positional = valuesOf('?').map(([, value]) => value);
  const { code, hasSecretParameter } = await redact({ code: query.code, named: Object.fromEntries(valuesOf(':')), positional });
  if (hasSecretParameter) for (const [, parameter] of entries) parameter.value = '';
  return { ...query, code, hadSecret: hasSecretParameter || code !== query.code };
}

async function keepPermanently(tab) {
  if (waitingToStore.has(tab)) return;
  waitingToStore.add(tab);
  try {
    let changedAt;
    while (changedAt !== tab.changedAt) {
      await sleep(STORE_DELAY_MS);
      ({ changedAt } = tab);
      const query = await withoutSecrets(tab);
      if (!isOpen(tab) || isLoggingOut) return;
      // Another window may have changed the tab meanwhile.
      if (parsed(localStorage.getItem(PREFIX + tab.id))?.changedAt >= changedAt) continue;
      const { createdAt, isFromLink } = tab;
      if (write(localStorage, tab.id, { ...query, createdAt, changedAt, isFromLink })) tab.isStored = true;
      keepInWindow(tab);
    }
  } catch ({ message }) {
    say(`This tab is saved only in this window: ${message}`);
  } finally {
    waitingToStore.delete(tab);
  }
}

export function change(tab, fields) {
  Object.assign(tab, fields, { changedAt: Math.max(Date.now(), tab.changedAt + 1) });
  keepInWindow(tab);
  keepPermanently(tab);
}

/** Adds a tab. An empty tab stays in this window until the user changes it. */
export function add(query = {}, { id = newId(), ...more } = {}) {
  const createdAt = Math.max(Date.now(), (allTabs().at(-1)?.createdAt ?? 0) + 1);
  const tab = { ...queryOf(query), id, createdAt, changedAt: 0, runs: [], ...more };
  tabs.set(id, tab);
  if (tab.code) change(tab, {});
  else keepInWindow(tab);
  return tab;
}

export function remove({ id }) {
  tabs.delete(id);
  for (const storage of [localStorage, sessionStorage]) storage.removeItem(PREFIX + id);
}

/** Brings a tab up to date with its permanent copy. */
function synchronize(id) {
  const [tab, stored] = [tabs.get(id), parsed(localStorage.getItem(PREFIX + id))];
  if (!stored) {
    if (tab?.isStored) remove(tab);
  } else if (!tab || stored.changedAt > tab.changedAt) {
    const { createdAt, changedAt, isFromLink } = stored;
    tabs.set(id, Object.assign(tab ?? { id, runs: [] }, queryOf(stored), { createdAt, changedAt, isFromLink, isStored: true }));
  }
}

/** Reads all tabs. `onForeignChange` is called after another window has changed a tab. */
export function load(onForeignChange) {
  const ids = (storage) => Object.keys(storage).filter((key) => key.startsWith(PREFIX)).map((key) => key.slice(PREFIX.length));
  for (const id of ids(sessionStorage)) {
    const tab = parsed(sessionStorage.getItem(PREFIX + id));
    if (tab) tabs.set(id, tab);
  }
  const synchronizeAll = () => new Set([...tabs.keys(), ...ids(localStorage)]).forEach(synchronize);
  synchronizeAll();
  for (const tab of tabs.values()) {
    if (tab.changedAt > (parsed(localStorage.getItem(PREFIX + tab.id))?.changedAt ?? 0)) keepPermanently(tab);
  }
  addEventListener('storage', ({ key }) => {
    if (key && !key.startsWith(PREFIX)) return;
    synchronizeAll();
    onForeignChange();
  });
}

/**
 * Adds the tabs that a page of a failed node has sent in the URL, and returns the one that was selected. Any site can make
 * such a URL. So these tabs replace no text, and their statements wait for the user's confirmation.
 */
export function addMoved() {
  const moved = parsed(sessionStorage.getItem(MOVED_TABS));
  sessionStorage.removeItem(MOVED_TABS);
  let selected;
  for (const given of Array.isArray(moved) ? moved.slice(0, MAX_MOVED_TABS) : []) {
    const runs = given.runs.map(({ code, parameters, start, session, pool, key, job }) => (/^job-\d+$/.test(job)
      ? { code, start, job }
      : { code, parameters, start, session, pool, key, isHeld: true }));
    const tab = allTabs().find(({ name, code }) => name === given.name && code === given.code) ?? add(given);
    keepInWindow(Object.assign(tab, { runs }));
    if (given.isSelected) selected = tab;
  }
  return selected;
}
