// The SQL editor: connects the selected tab with the text, the controls and the results. The page is in `editor.rs`.
// All modules use the global helpers of `console.js`, such as `find`.

import { forgetNames, newId, split } from './api.js';
import { reloadCatalog, startCatalog } from './catalog.js';
import { closeCompletion, startCompletion } from './completion.js';
import { say } from './dom.js';
import { startLoad } from './load.js';
import { drawParameters, parametersFromApi, parametersIn, parametersOf } from './parameters.js';
import { Runner } from './runs.js';
import * as store from './store.js';
import { addShared, drawTabs, startTabs } from './tabs.js';
import { code, paint } from './text.js';

/** The share of the height that the text can have, in percent. */
const [MIN_HEIGHT, DEFAULT_HEIGHT, MAX_HEIGHT, HEIGHT_STEP] = [20, 40, 85, 5];
/** What the coordinator writes in place of a secret. */
const REDACTED = '*********(redacted)';
const CHANGES_CATALOG = /^(\s|--.*\n)*(CREATE|DROP|ALTER|REPLACE)\b/i;

const [form, session, pool, results] = ['#editor', '#session', '#pool', '#results'].map((id) => find(id));
const defaults = new Map([session, pool].map((field) => [field, field.value]));
const runners = new Map();
let selected;
let catalogSession;
let isSplitting = false;

function runnerOf(tab) {
  if (runners.has(tab)) return runners.get(tab);
  const runner = new Runner(tab, (ended) => {
    if (ended) {
      say(`${ended.jobId} ${ended.state}`);
      if (ended.state === 'succeeded' && CHANGES_CATALOG.test(ended.code)) reloadCatalog();
      else forgetNames();
    }
    drawState();
  });
  runners.set(tab, runner);
  results.append(runner.node);
  return runner;
}

function drawState() {
  const current = runnerOf(selected);
  for (const runner of runners.values()) runner.node.hidden = runner !== current;
  if (!current.isBusy && document.activeElement === find('#stop')) code.focus();
  find('#stop').disabled = !current.isBusy;
  drawTabs(selected, (tab) => Boolean(runners.get(tab)?.isBusy));
  paint(current.mark);
}

function drawFields() {
  const tab = selected;
  tab.parameters = parametersIn(tab.code, tab);
  drawParameters(tab.parameters, (marker, parameter) => store.change(tab, { parameters: { ...tab.parameters, [marker]: parameter } }));
}

function followSession() {
  if (session.value !== catalogSession) reloadCatalog();
  catalogSession = session.value;
}

function select(tab) {
  if (tab !== selected) say();
  selected = tab;
  sessionStorage.setItem('selected-tab', tab.id);
  if (code.value !== tab.code) code.value = tab.code;
  for (const field of [session, pool]) {
    field.value = tab[field.id] ?? defaults.get(field);
    // The pool of a tab may have been removed.
    if (field.selectedIndex < 0) field.value = defaults.get(field);
  }
  for (const [other, { node }] of runners) {
    if (!store.isOpen(other) && runners.delete(other)) node.remove();
  }
  closeCompletion();
  drawFields();
  drawState();
  followSession();
}

/** Runs the selection, or the whole text. */
async function run() {
  const [tab, runner] = [selected, runnerOf(selected)];
  if (runner.isBusy) throw new Error('This tab still runs a statement. Cancel it, or open a new tab.');
  const { selectionStart, selectionEnd } = code;
  const [query, target] = [{ ...tab }, { session: session.value, pool: pool.value }];
  const isPart = selectionStart < selectionEnd;
  let at = isPart ? selectionStart : 0;
  const statements = await split(isPart ? query.code.slice(selectionStart, selectionEnd) : query.code);
  if (!statements.length) throw new Error('There is no statement to run.');
  if (statements.some((text) => text.includes(REDACTED))) throw new Error(`Enter the secret again in place of ${REDACTED}.`);
  tab.runs = statements.map((statement) => {
    const start = query.code.indexOf(statement, at);
    at = start + statement.length;
    return { code: statement, start, parameters: parametersOf(query, start, at), key: newId(), ...target };
  });
  store.change(tab, { isFromLink: false });
  runner.run();
}

function startForm() {
  code.addEventListener('input', () => {
    store.change(selected, { code: code.value });
    runnerOf(selected).mark = undefined;
    paint();
    drawFields();
    store.keepInWindow(selected);
  });
  startCompletion();
  for (const field of [session, pool]) field.addEventListener('change', () => store.change(selected, { [field.id]: field.value }));
  session.addEventListener('change', followSession);
  form.addEventListener('keydown', (event) => {
    if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    form.requestSubmit();
  });
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    if (isSplitting) return;
    isSplitting = true;
    closeCompletion();
    say();
    await run().catch(({ message }) => say(message));
    isSplitting = false;
  });
  find('#stop').addEventListener('click', () => runnerOf(selected).cancel());
}

function startDivider() {
  const divider = find('#divider');
  function resize(percent) {
    const height = Math.round(Math.min(Math.max(percent, MIN_HEIGHT), MAX_HEIGHT) * 10) / 10;
    form.style.flexBasis = `${height}%`;
    Object.assign(divider, { ariaValueNow: height, ariaValueMin: MIN_HEIGHT, ariaValueMax: MAX_HEIGHT });
    localStorage.setItem('editor-height', height);
  }
  resize(Number(localStorage.getItem('editor-height')) || DEFAULT_HEIGHT);
  divider.addEventListener('pointerdown', ({ pointerId }) => divider.setPointerCapture(pointerId));
  divider.addEventListener('pointermove', ({ pointerId, clientY }) => {
    const { top, height } = find('#query').getBoundingClientRect();
    if (divider.hasPointerCapture(pointerId)) resize((100 * (clientY - top - divider.offsetHeight / 2)) / height);
  });
  divider.addEventListener('keydown', (event) => {
    const now = Number(divider.ariaValueNow);
    const height = { ArrowUp: now - HEIGHT_STEP, ArrowDown: now + HEIGHT_STEP, Home: MIN_HEIGHT, End: MAX_HEIGHT }[event.key];
    if (!height) return;
    event.preventDefault();
    resize(height);
  });
}

/** The tab for `/sql?job=` or `/sql?session=`. */
function addRequested() {
  const { opened } = find('#work').dataset;
  if (!opened) return undefined;
  // A reload must not add the tab again.
  history.replaceState(null, '', location.pathname);
  const query = JSON.parse(opened);
  const known = query.code && store.allTabs().find((tab) => tab.name === query.name && tab.code === query.code);
  return known || store.add({ ...query, parameters: parametersFromApi(query.parameters) });
}

// `console.js` handles this event first. It reads the URL's fragment, and clears what another user has left.
document.addEventListener('DOMContentLoaded', () => {
  const anyTab = () => store.allTabs().at(-1) ?? store.add();
  store.load(() => select(store.isOpen(selected) ? selected : anyTab()));
  const last = store.allTabs().find(({ id }) => id === sessionStorage.getItem('selected-tab'));
  startTabs(() => selected, select);
  startForm();
  startDivider();
  startCatalog();
  startLoad();
  select(addShared() ?? store.addMoved() ?? addRequested() ?? last ?? anyTab());
  for (const tab of store.allTabs()) if (tab.runs.length) runnerOf(tab).run();
  editorTabs = () => store.allTabs().map((tab) => ({ ...tab, isSelected: tab === selected }));
  // A link that is pasted into the address bar of an open editor loads no new page.
  addEventListener('hashchange', () => {
    takeFragment();
    select(addShared() ?? selected);
  });
  code.disabled = false;
  code.focus();
});
