// Keeps pages up to date, and shows times in the browser's time zone. The pages also work without this script, except for
// the SQL editor: its modules in `editor/` use the helpers here.
'use strict';

const root = document.documentElement;
const find = (selector, within = document) => within.querySelector(selector);
const all = (selector, within = document) => [...within.querySelectorAll(selector)];
const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

// --- Theme: before the page is drawn

const THEMES = { auto: 'light', light: 'dark', dark: 'auto' };
function useTheme(theme) {
  localStorage.setItem('theme', theme);
  root.dataset.theme = theme;
}
useTheme(localStorage.getItem('theme') ?? 'auto');

// --- Requests

/** Asks this server. If somebody else has logged in since the page was opened, it refuses, and the page loads anew. */
async function request(url, options = {}) {
  const headers = { ...options.headers };
  // An error page has no user. With an empty name it would be refused, and load anew without end.
  if (root.dataset.user) headers['Libra-Page-User'] = root.dataset.user;
  const response = await fetch(url, { ...options, headers });
  if (!response.headers.has('Libra-Page-User')) return response;
  // What was typed, and what still runs, belongs to the user before.
  sessionStorage.clear();
  location.reload();
  return new Promise(() => {});
}

// --- Times and colours

const two = (number) => String(number).padStart(2, '0');
const day = (time) => `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
const clock = (time) => `${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;

/** Begin and end of a period, in days of the browser's time zone. */
function period(name) {
  const now = new Date();
  const midnight = (days) => new Date(now.getFullYear(), now.getMonth(), now.getDate() + days);
  switch (name) {
    case 'hour': return [new Date(now - 3_600_000)];
    case 'today': return [midnight(0)];
    case 'yesterday': return [midnight(-1), midnight(0)];
    default: return [midnight(-7)];
  }
}
const inUrl = (time) => time?.toISOString().replace(/\.\d+Z/, 'Z') ?? '';

const TOKEN = new RegExp([
  /(?<comment>--[^\r\n]*|\/\*(?!\+)[^]*?(?:\*\/|$))/,
  /(?<string>[rR](?:'[^']*'?|"[^"]*"?)|'(?:[^'\\]|\\[^])*'?|"(?:[^"\\]|\\[^])*"?)/,
  /(?<name>`[^`]*`?)/,
  /(?<digits>\b\d[\w.]*)/,
  /(?<word>[\p{L}_][\p{L}\w]*)/,
].map((part) => part.source).join('|'), 'gu');
/** Longer texts stay without colours: they would slow down typing. */
const MOST_COLOURED = 100_000;

/** The text with its tokens in colours, and a mark from one place to another. */
function coloured(text, keywords, [from, to] = [0, 0]) {
  const parts = document.createDocumentFragment();
  const put = (start, end, kind) => {
    // A token may begin before the mark and end behind it.
    for (const [begin, stop, isMarked] of [[start, Math.min(end, from)], [Math.max(start, from), Math.min(end, to), true], [Math.max(start, to), end]]) {
      if (begin >= stop) continue;
      const part = document.createElement(isMarked ? 'mark' : 'span');
      part.textContent = text.slice(begin, stop);
      if (kind) part.className = kind;
      parts.append(isMarked || kind ? part : part.textContent);
    }
  };
  let at = 0;
  for (const match of text.length > MOST_COLOURED ? [] : text.matchAll(TOKEN)) {
    let [kind] = Object.entries(match.groups).find(([, found]) => found !== undefined);
    if (kind === 'word') {
      if (!keywords.has(match[0].toUpperCase())) continue;
      kind = 'keyword';
    }
    put(at, match.index);
    at = match.index + match[0].length;
    put(match.index, at, kind);
  }
  put(at, text.length);
  return parts;
}
const keywordsOf = (element) => new Set(element.dataset.keywords.split(' '));

/** Brings what the server has sent into the form that this browser shows. */
function prepare(page) {
  for (const time of all('time', page)) {
    const date = new Date(time.dateTime);
    time.textContent = 'short' in time.dataset ? clock(date).slice(0, 5) : `${day(date)} ${clock(date)}`;
    time.title = date.toString();
  }
  for (const zone of all('[data-zone]', page)) zone.textContent = '';
  for (const input of all('[type="datetime-local"][value]', page)) {
    const value = input.getAttribute('value');
    if (!value) continue;
    const date = new Date(`${value}Z`);
    input.setAttribute('value', `${day(date)}T${clock(date)}`);
  }
  for (const link of all('[data-period]', page)) {
    const url = new URL(link.getAttribute('href'), location);
    const [since, until] = period(link.dataset.period);
    url.searchParams.set('since', inUrl(since));
    url.searchParams.set('until', inUrl(until));
    link.setAttribute('href', url.pathname + url.search);
    const shown = new URLSearchParams(location.search);
    const isShown = ['since', 'until'].every((name) => (shown.get(name) ?? '') === url.searchParams.get(name));
    if (isShown) link.setAttribute('aria-current', 'true');
  }
  for (const code of all('.sql code', page)) {
    const mark = find('mark', code);
    const from = mark?.previousSibling?.data.length ?? 0;
    const range = mark ? [from, from + mark.textContent.length] : undefined;
    code.replaceChildren(coloured(code.textContent, keywordsOf(code), range));
  }
}

// --- Pages that stay up to date

/** What the script has made, or keeps itself. */
const isOwn = (element) => 'own' in element.dataset;

/** Gives an element the content of another, and leaves alone what is equal: focus, selection, scroll and typed text stay. */
function renew(old, fresh) {
  const staying = new Set([...fresh.children].map((child) => child.id).filter(Boolean));
  const known = new Map([...old.children].map((child) => [child.id, child]));
  let at = old.firstChild;
  const drop = () => {
    const gone = at;
    at = at.nextSibling;
    if (!(gone instanceof Element && isOwn(gone))) gone.remove();
  };
  for (const next of [...fresh.childNodes]) {
    const isAlike = at && !at.id && at.nodeName === next.nodeName;
    const same = next.id ? known.get(next.id) : isAlike && at;
    if (!same) {
      old.insertBefore(document.importNode(next, true), at);
      continue;
    }
    while (at && at !== same && !staying.has(at.id)) drop();
    if (at === same) at = at.nextSibling;
    else old.insertBefore(same, at);
    if (same.isEqualNode(next) || (same instanceof Element && isOwn(same))) continue;
    if (same instanceof HTMLElement) {
      for (const { name, value } of next.attributes) if (same.getAttribute(name) !== value) same.setAttribute(name, value);
      for (const { name } of [...same.attributes]) if (!next.hasAttribute(name)) same.removeAttribute(name);
      renew(same, next);
    } else if (same instanceof Element) {
      same.replaceWith(document.importNode(next, true));
    } else {
      same.data = next.data;
    }
  }
  while (at) drop();
}

function notice(message, link) {
  const bar = find('#notice');
  const shown = message ? [message] : [];
  if (link) shown.push(' ', link);
  if (bar.textContent !== shown.map((part) => part.textContent ?? part).join('')) bar.replaceChildren(...shown);
  bar.hidden = !message;
}

let updatedAt = new Date();
const notCurrent = (why) => notice(`Not up to date since ${clock(updatedAt)}: ${why}`);

let isSignedOut = false;
function signedOut() {
  isSignedOut = true;
  const link = document.createElement('a');
  link.href = `/login?next=${encodeURIComponent(location.pathname + location.search)}`;
  link.textContent = 'Sign in again';
  notice('You are signed out. What you have typed is kept.', link);
}

/** Reads a page into an element. Says whether it is there. */
async function show(place, response) {
  if (new URL(response.url).pathname === '/login') {
    signedOut();
    return false;
  }
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  if (!response.ok) {
    if (!find('.problem')) notCurrent(find('.problem p', page)?.textContent ?? response.statusText);
    if (response.status === 503) lost();
    // A node without a leader says which nodes are missing.
    if (find('#banner p', page)) renew(find('#banner'), find('#banner', page));
    return false;
  }
  // An error page has no frame.
  if (find('.problem')) location.reload();
  prepare(page);
  renew(place, find('#main', page));
  renew(find('#banner'), find('#banner', page));
  return true;
}

const PAGE = { headers: { Accept: 'text/html' } };
const read = (url) => request(url, { ...PAGE, signal: AbortSignal.timeout(10_000) });
/** What shows another page inside this one. */
const panels = () => all('[data-page]');
/** Whether a page shows what does not change any more. */
const isFinal = (place) => Boolean(find(':scope > [data-final]', place));

async function fill(panel) {
  return show(panel, await read(panel.dataset.page));
}

let isReading = false;
let isStale = false;
async function refresh() {
  isStale = true;
  if (isReading) return;
  isReading = true;
  try {
    while (isStale) {
      isStale = false;
      const main = find('#main');
      const address = location.href;
      const response = await read(address);
      // A form has led to another page meanwhile.
      if (address !== location.href) continue;
      const isThere = await show(main, response);
      for (const panel of panels()) if (!isFinal(panel)) await fill(panel);
      if (isThere) {
        updatedAt = new Date();
        notice();
      }
    }
  } catch {
    lost();
  } finally {
    isReading = false;
  }
}

/** Without any event for so long the node hangs: it sends one every 10 s. */
const SILENCE_MS = 15_000;
const PAUSE_MS = 500;
const LONGEST_PAUSE_MS = 30_000;
let changes;
let silence;
let pause = PAUSE_MS;
function follow() {
  changes?.close();
  clearTimeout(silence);
  if (document.hidden || isSignedOut || isFinal(find('#main'))) return;
  changes = new EventSource('/console/live');
  changes.addEventListener('change', async () => {
    clearTimeout(silence);
    silence = setTimeout(lost, SILENCE_MS);
    pause = PAUSE_MS;
    await refresh();
    if (isFinal(find('#main'))) follow();
  });
  changes.addEventListener('error', lost);
}

// --- When the node is gone

const SEARCH_AFTER_MS = 2_000;
/** Browsers take no longer addresses. */
const MOST_MOVED = 1_000_000;
const isReady = (host) => fetch(`${location.protocol}//${host}/console/ready`, { signal: AbortSignal.timeout(1_500) })
  .then((response) => response.ok, () => false);

let isLost = false;
/** Waits for this node, and goes to the same page of another one if it does not come back. */
async function lost() {
  if (isLost || document.hidden) return;
  isLost = true;
  changes?.close();
  clearTimeout(silence);
  const since = Date.now();
  // A node that answers, but takes no more readers, is asked less and less.
  await sleep(pause);
  pause = Math.min(pause * 2, LONGEST_PAUSE_MS);
  while (!document.hidden && !await isReady(location.host)) {
    notCurrent('this node does not answer. Looking for another one.');
    await sleep(PAUSE_MS);
    if (Date.now() - since < SEARCH_AFTER_MS) continue;
    const others = root.dataset.nodes.split(' ').filter((host) => host && host !== location.host);
    const ready = await Promise.all(others.map(isReady));
    const host = others[ready.indexOf(true)];
    const typed = encodeURIComponent(JSON.stringify(typedText()));
    if (host && typed.length < MOST_MOVED) {
      location.assign(`${location.protocol}//${host}${location.pathname}${location.search}#typed=${typed}`);
      return;
    }
  }
  isLost = false;
  await refresh();
  follow();
}

// --- What was typed, by page

const here = () => location.pathname + location.search;
/** Keys in the browser's storage that the editor reads. */
const [TAB_PREFIX, MOVED_TABS, SHARED_QUERY] = ['editor/', 'moved-tabs', 'shared-query'];
/** The editor replaces this function, so that its tabs move to another node too. */
let editorTabs = () => [];

function typedText() {
  const isTyped = (field) => field.name && (field.type === 'checkbox'
    ? field.checked !== field.defaultChecked
    : field.value !== (field.defaultValue ?? find('[selected]', field)?.value));
  const fields = all('form').flatMap((form) => [...form.elements].filter(isTyped)
    .map((field) => [form.id, field.name, field.type === 'checkbox' ? field.checked : field.value]));
  return { page: here(), fields, tabs: editorTabs() };
}

/** Stores what the URL's fragment has brought, because a login may come first: a shared query, or input from a failed node. */
function takeFragment() {
  const fragment = location.hash.slice(1);
  if (fragment.startsWith('sql=')) {
    sessionStorage.setItem(SHARED_QUERY, fragment);
  } else if (fragment.startsWith('typed=')) {
    const { page, fields, tabs } = JSON.parse(decodeURIComponent(fragment.slice('typed='.length)));
    // Any site can make such a URL. It must not write other keys.
    if (page.startsWith('/')) sessionStorage.setItem(page, JSON.stringify(fields));
    sessionStorage.setItem(MOVED_TABS, JSON.stringify(tabs ?? []));
  } else {
    return;
  }
  history.replaceState(null, '', here());
}

function restoreTyped() {
  // Somebody else may have used this tab before.
  const { user } = root.dataset;
  if (sessionStorage.getItem('user') && sessionStorage.getItem('user') !== user) sessionStorage.clear();
  sessionStorage.setItem('user', user);
  for (const [id, name, value] of JSON.parse(sessionStorage.getItem(here()) ?? '[]')) {
    const field = document.getElementById(id)?.elements.namedItem(name);
    if (typeof value === 'boolean' && field) field.checked = value;
    else if (field) field.value = value;
  }
  sessionStorage.removeItem(here());
}

let isLoggingOut = false;
/** Deletes what the user has typed, because somebody else may use this browser next. False if the user declines. */
function clearForLogout() {
  const keys = Object.keys(localStorage).filter((key) => key.startsWith(`${TAB_PREFIX}${root.dataset.user}/`));
  const hasText = keys.some((key) => JSON.parse(localStorage.getItem(key)).code.trim());
  if (hasText && !confirm('Log out? This deletes your tabs of the SQL editor from this browser.')) return false;
  isLoggingOut = true;
  for (const key of keys) localStorage.removeItem(key);
  sessionStorage.clear();
  return true;
}

// --- Forms

/** Forms that change something answer with a page. It is shown in place, so that nothing typed elsewhere is lost. */
async function send(form, button) {
  if (button?.dataset.confirm && !confirm(button.dataset.confirm)) return;
  const place = form.closest('[data-page]') ?? find('#main');
  find('.refusal', form)?.remove();
  let response;
  try {
    response = await request(form.action, { ...PAGE, method: 'POST', body: new URLSearchParams(new FormData(form)) });
  } catch {
    lost();
    return;
  }
  if (response.ok) {
    // Updates read the page at this address.
    const isOtherPage = response.redirected && new URL(response.url).pathname !== '/login';
    if (isOtherPage && place.id === 'main') history.replaceState(null, '', response.url);
    if (await show(place, response)) form.reset();
    return;
  }
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  const refusal = document.createElement('p');
  refusal.className = 'refusal';
  refusal.role = 'alert';
  refusal.dataset.own = '';
  refusal.textContent = find('.problem p', page)?.textContent ?? response.statusText;
  form.append(refusal);
}

document.addEventListener('submit', (event) => {
  const form = event.target;
  if (form.getAttribute('action')?.startsWith('/logout') && !clearForLogout()) event.preventDefault();
  if (form.method !== 'post' || !form.closest('#main')) return;
  event.preventDefault();
  send(form, event.submitter);
});

// A period is one more filter: what is typed in the others counts.
document.addEventListener('click', (event) => {
  const name = event.target.dataset?.period;
  if (!name || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  const form = find('#search');
  const [since, until] = period(name);
  for (const [field, time] of Object.entries({ since, until })) {
    form.elements.namedItem(field).value = time ? `${day(time)}T${clock(time)}` : '';
  }
  form.requestSubmit();
});

// More rows of a result inside another page.
document.addEventListener('click', (event) => {
  const panel = event.target.closest('[data-page]');
  if (!panel || !event.target.matches('.more')) return;
  event.preventDefault();
  panel.dataset.page = event.target.getAttribute('href');
  fill(panel).catch(lost);
});

// A search: times in UTC, and nothing that is empty, so that its address can be sent to others.
document.addEventListener('formdata', ({ target, formData }) => {
  if (target.method !== 'get') return;
  for (const [name, value] of [...formData]) {
    if (value === '') formData.delete(name);
    else if (target.elements.namedItem(name).type === 'datetime-local') formData.set(name, inUrl(new Date(value)));
  }
});

document.addEventListener('DOMContentLoaded', () => {
  takeFragment();
  // The login has no more use for it.
  if (!find('#main')) return;
  const theme = find('#theme');
  const label = () => { theme.title = `Theme: ${root.dataset.theme}`; };
  theme.hidden = false;
  theme.addEventListener('click', () => {
    useTheme(THEMES[root.dataset.theme]);
    label();
  });
  label();
  prepare(document);
  // An error page, as during an election, leaves the text for the page that will replace it.
  if (!find('.problem')) restoreTyped();
  document.addEventListener('visibilitychange', () => {
    isSignedOut = false;
    follow();
  });
  follow();
});
