// The bar of tabs, and links that share the query of a tab.

import { element, openDialog, say } from './dom.js';
import * as store from './store.js';

/** Messengers and some browsers cut longer URLs. */
const MAX_LINK_LENGTH = 60_000;

const list = find('#tabs');

export function drawTabs(selected, isBusy) {
  const hadFocus = list.contains(document.activeElement);
  const known = new Map([...list.children].map((node) => [node.id, node]));
  // Elements are reused, because a double click needs the same element twice.
  const nodes = store.allTabs().map((tab) => {
    const id = `tab-${tab.id}`;
    const node = known.get(id) ?? element('div', { id, role: 'tab', 'aria-controls': 'query' },
      element('span'), element('span', { class: 'close', 'aria-hidden': 'true', title: 'Close' }));
    if (node.title !== tab.name) node.firstChild.textContent = tab.name;
    Object.assign(node, { title: tab.name, tabIndex: tab === selected ? 0 : -1, ariaSelected: String(tab === selected) });
    node.classList.toggle('busy', isBusy(tab));
    return node;
  });
  if (nodes.length !== known.size || nodes.some((node, index) => node !== list.children[index])) list.replaceChildren(...nodes);
  const current = document.getElementById(`tab-${selected.id}`);
  find('#query').setAttribute('aria-labelledby', current.id);
  current.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  if (hadFocus) current.focus();
}

async function share(tab) {
  const { name, code, parameters, hadSecret } = await store.withoutSecrets(tab);
  const fields = new URLSearchParams({ sql: code, name });
  if (Object.keys(parameters).length) fields.set('parameters', JSON.stringify(parameters));
  const link = `${location.origin}/sql#${fields}`;
  if (link.length > MAX_LINK_LENGTH) throw new Error('This text is too long for a link.');
  openDialog({
    title: 'Share this query',
    label: 'Link',
    value: link,
    hint: `The link contains the text and the parameters${hadSecret ? ', without the secrets that Libra found' : ''}. `
      + 'It contains no result, and does not run the query.',
    action: 'Copy',
    isReadOnly: true,
    confirmed(field) {
      field.select();
      // `navigator.clipboard` exists only over TLS.
      say(document.execCommand('copy') ? 'Link copied.' : 'The browser did not allow the copy.');
    },
  });
}

/** Adds a tab for the link that has opened this page, if there is one. `console.js` has taken the link out of the URL. */
export function addShared() {
  const fields = new URLSearchParams(sessionStorage.getItem(SHARED_QUERY) ?? '');
  sessionStorage.removeItem(SHARED_QUERY);
  if (!fields.has('sql')) return undefined;
  let parameters;
  try {
    parameters = JSON.parse(fields.get('parameters'));
  } catch {
    // A link that was cut still shows its text.
  }
  const name = fields.get('name');
  const isTaken = store.allTabs().some((tab) => tab.name === name);
  return store.add({ name: isTaken ? `${name} (shared)` : name, code: fields.get('sql'), parameters }, { isFromLink: true });
}

/** `selected` returns the current tab. `select` shows a tab. */
export function startTabs(selected, select) {
  function rename() {
    const tab = selected();
    openDialog({
      title: 'Rename this tab',
      label: 'Name',
      value: tab.name,
      action: 'Rename',
      confirmed({ value }) {
        store.change(tab, { name: value.trim() || tab.name });
        select(selected());
      },
    });
  }
  function close(tab) {
    if (tab.code.trim() && !confirm(`Close "${tab.name}"? Its text is deleted from this browser.`)) return;
    const index = store.allTabs().indexOf(tab);
    store.remove(tab);
    const rest = store.allTabs();
    select(tab === selected() ? rest[index] ?? rest.at(-1) ?? store.add() : selected());
  }

  list.addEventListener('click', ({ target }) => {
    const tab = store.allTabs().find(({ id }) => `tab-${id}` === target.closest('[role="tab"]')?.id);
    if (tab) (target.matches('.close') ? close : select)(tab);
  });
  list.addEventListener('dblclick', ({ target }) => target.matches('[role="tab"], span:not(.close)') && rename());
  list.addEventListener('keydown', (event) => {
    const tabs = store.allTabs();
    const index = tabs.indexOf(selected());
    const next = { ArrowLeft: index - 1, ArrowRight: (index + 1) % tabs.length, Home: 0, End: -1 }[event.key];
    if (next !== undefined) select(tabs.at(next));
    else if (event.key === 'F2') rename();
    else if (event.key === 'Delete') close(selected());
    else return;
    event.preventDefault();
  });
  find('#new-tab').addEventListener('click', () => {
    select(store.add({ session: selected().session, pool: selected().pool }));
    find('#code').focus();
  });
  find('#rename-tab').addEventListener('click', rename);
  find('#close-tab').addEventListener('click', () => close(selected()));
  find('#share').addEventListener('click', () => share(selected()).catch(({ message }) => say(message)));
}
