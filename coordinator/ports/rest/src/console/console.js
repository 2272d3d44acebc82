// Keeps pages up to date, shows times in the browser's time zone, and runs the SQL editor. Everything else of the
// console works without it.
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
/** What the editor runs: it is part of what was typed. */
let runs = [];

function typedText() {
  const isTyped = (field) => field.name && (field.type === 'checkbox'
    ? field.checked !== field.defaultChecked
    : field.value !== (field.defaultValue ?? find('[selected]', field)?.value));
  const fields = all('form').flatMap((form) => [...form.elements].filter(isTyped)
    .map((field) => [form.id, field.name, field.type === 'checkbox' ? field.checked : field.value]));
  return { page: here(), fields, runs };
}

function keepTyped() {
  try {
    // An event can still come after a logout has cleared the storage. Text without its user would go to the next one.
    sessionStorage.setItem('user', root.dataset.user);
    sessionStorage.setItem(here(), JSON.stringify(typedText()));
  } catch {
    // Longer than browsers keep.
  }
}

/** Takes over what a page of another node has left in the address. */
function takeMoved() {
  const moved = location.hash.match(/^#typed=(.*)/)?.[1];
  if (moved) {
    const typed = JSON.parse(decodeURIComponent(moved));
    // Any site can make such an address: what it holds is shown, and runs only when the user says so.
    typed.runs = typed.runs.map(({ code, parameters, start, session, pool, key, job }) => (/^job-\d+$/.test(job)
      ? { code, start, job }
      : { code, parameters, start, session, pool, key, isHeld: true }));
    // The login may come first.
    sessionStorage.setItem(typed.page, JSON.stringify(typed));
    history.replaceState(null, '', here());
  }
}

function restoreTyped() {
  // Somebody else may have used this tab before.
  const { user } = root.dataset;
  if (sessionStorage.getItem('user') && sessionStorage.getItem('user') !== user) sessionStorage.clear();
  sessionStorage.setItem('user', user);
  const typed = JSON.parse(sessionStorage.getItem(here()) ?? '{"fields": [], "runs": []}');
  for (const [id, name, value] of typed.fields) {
    const field = document.getElementById(id)?.elements.namedItem(name);
    if (typeof value === 'boolean' && field) field.checked = value;
    else if (field) field.value = value;
  }
  runs = typed.runs;
  if (!find('#editor')) sessionStorage.removeItem(here());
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
  // After a logout somebody else may use this tab.
  if (form.getAttribute('action')?.startsWith('/logout')) sessionStorage.clear();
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

// --- The editor

/** Asks the API, until this node or another one answers. Throws what the API refuses. */
async function ask(path, options) {
  for (;;) {
    const response = await request(path, options).catch(() => undefined);
    if (response?.ok) return response.json();
    if (response?.status === 401) signedOut();
    if (response && ![502, 503, 504].includes(response.status)) {
      const problem = await response.json().catch(() => ({ detail: response.statusText }));
      const errors = (problem.errors ?? []).map(({ field, value, allowed }) => `${field} is ${value}, allowed: ${allowed}`);
      throw new Error([problem.detail, ...errors].join('. '));
    }
    lost();
    await sleep(500);
  }
}

const ENDED = ['succeeded', 'failed', 'cancelled'];
// Not crypto.randomUUID: browsers have it over TLS only.
const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** Sends a statement. The same key again is the same statement. Without a session it runs in the user's own. */
function submit({ session, key, ...body }, query) {
  const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': key };
  if (!session) headers['X-Libra-Client-Session'] = find('#editor').dataset.client;
  return ask(`/api/v1/sessions/${encodeURIComponent(session || 'default')}/statements?${query}`, {
    method: 'POST', headers, body: JSON.stringify(body),
  });
}

function startEditor(form) {
  const [code, colours, words, results, stop, said] = ['code', 'colours', 'words', 'results', 'stop', 'said']
    .map((id) => document.getElementById(id));
  const keywords = keywordsOf(form);
  let mark;

  function paint() {
    // The last line break of a block takes no room, unlike that of a text field.
    colours.replaceChildren(coloured(code.value, keywords, mark), '\n');
  }

  // Runs one statement after the other. What was begun before a reload goes on.
  let current;
  async function run() {
    stop.disabled = false;
    said.textContent = '';
    for (const one of runs) {
      current = one;
      const panel = document.createElement('section');
      results.append(panel);
      if (one.isHeld && !await released(one, panel)) break;
      const state = await finish(one, panel).catch((error) => {
        const refusal = document.createElement('p');
        refusal.className = 'error';
        refusal.textContent = error.message;
        panel.replaceChildren(refusal);
      });
      if (state !== 'succeeded') break;
    }
    current = undefined;
    stop.disabled = true;
  }

  /** Waits until the user says whether a statement shall run that another page has left. */
  function released(one, panel) {
    const [why, text, button] = ['p', 'pre', 'button'].map((name) => document.createElement(name));
    why.textContent = 'This was to run when its node failed. It runs only once, even if it had been sent:';
    text.textContent = [one.code, JSON.stringify(one.parameters)].filter(Boolean).join('\n');
    button.textContent = 'Go on';
    panel.replaceChildren(why, text, button);
    return new Promise((done) => {
      const decide = (isWanted) => () => {
        delete one.isHeld;
        panel.replaceChildren();
        if (!isWanted) runs = runs.filter(({ job }) => job);
        keepTyped();
        done(isWanted);
      };
      button.addEventListener('click', decide(true));
      stop.addEventListener('click', decide(false), { once: true });
    });
  }

  async function finish(one, panel) {
    const { session, pool, key, job, parameters } = one;
    let statement = job ? { jobId: job } : await submit({ session, pool, key, code: one.code, parameters }, 'wait=1&rows=0');
    one.job = statement.jobId;
    keepTyped();
    panel.dataset.page = `/statements/${one.job}`;
    for (;;) {
      await fill(panel).catch(lost);
      if (ENDED.includes(statement.state)) break;
      if (one.isCancelled) await cancel(one);
      statement = await ask(`/api/v1/statements/${one.job}?wait=20&rows=0`);
    }
    markError(one, panel);
    kept.clear();
    said.textContent = `${one.job} ${statement.state}`;
    return statement.state;
  }

  /** Marks in the editor what the page of the statement marks. */
  function markError({ code: text, start }, panel) {
    const marks = all('.source mark', panel);
    // What was typed since may have moved it.
    if (!marks.length || code.value.slice(start, start + text.length) !== text) return;
    const before = document.createRange();
    before.setStart(find('.source code', panel), 0);
    before.setEndBefore(marks[0]);
    const from = start + before.toString().length;
    mark = [from, from + marks.map((part) => part.textContent).join('').length];
    paint();
  }

  const cancel = ({ job }) => ask(`/api/v1/statements/${job}/cancel`, { method: 'POST' });

  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    if (current) said.textContent = 'Cancel what is running first, or wait.';
    if (current || !form.reportValidity()) return;
    const { selectionStart, selectionEnd, value } = code;
    const isPart = selectionStart < selectionEnd;
    let at = isPart ? selectionStart : 0;
    const text = isPart ? value.slice(selectionStart, selectionEnd) : value;
    const headers = { 'Content-Type': 'text/plain' };
    const statements = await ask('/sql/split', { method: 'POST', headers, body: text }).catch(({ message }) => notice(message));
    const [session, pool, given] = ['session', 'pool', 'parameters'].map((name) => form.elements.namedItem(name).value);
    let parameters;
    try {
      parameters = given.trim() ? JSON.parse(given) : undefined;
    } catch {
      said.textContent = 'The parameters are no JSON.';
      return;
    }
    runs = (statements ?? []).map((statement) => {
      const start = value.indexOf(statement, at);
      at = start + statement.length;
      return { code: statement, parameters, start, session, pool, key: newKey() };
    });
    mark = undefined;
    paint();
    results.replaceChildren();
    keepTyped();
    run();
  });
  stop.addEventListener('click', () => {
    current.isCancelled = true;
    if (current.job) cancel(current).catch(({ message }) => notice(message));
  });

  // --- Completion

  const KEPT_MS = 5 * 60_000;
  /** Longer nobody waits for names before keywords are offered. */
  const PATIENCE_MS = 150;
  const kept = new Map();
  /** The names of all tables, or of the columns of one, kept for some minutes or until a statement has ended. */
  const names = (table) => listed(table === undefined ? {} : { table }).catch(() => []);
  /** Throws an error for the user if the names are not known. */
  function listed(what) {
    const session = form.elements.namedItem('session').value || form.dataset.session;
    const url = `/sql/names?${new URLSearchParams({ session, ...what })}`;
    if (!(kept.get(url)?.until > Date.now())) {
      const found = request(url, { headers: { Accept: 'application/json' } }).then(async (response) => {
        if (response.ok) return response.json();
        const { detail } = await response.json().catch(() => ({}));
        throw new Error(detail ?? `The coordinator has answered with status ${response.status}`);
      }, () => { throw new Error('The coordinator did not answer'); });
      kept.set(url, { until: Date.now() + KEPT_MS, found });
      found.then(({ length }) => length || kept.delete(url), () => kept.delete(url));
    }
    return kept.get(url).found;
  }

  async function candidates() {
    const tables = await names();
    const used = new Set(code.value.toLowerCase().match(/[\p{L}\w]+/gu));
    const described = tables.filter((table) => used.has(table.toLowerCase())).slice(0, 5);
    const columns = await Promise.all(described.map(names));
    return [...new Set([...columns.flat(), ...tables])];
  }

  const prefix = () => code.value.slice(0, code.selectionStart).match(/[\p{L}_][\p{L}\w]*$/u)?.[0] ?? '';
  let asked = 0;
  async function complete(isWanted) {
    const number = ++asked;
    const begun = prefix();
    const start = code.selectionStart - begun.length;
    const isText = ['comment', 'string'].includes(letterAt(start)[0].parentElement.className);
    if (!isWanted && (begun.length < 2 || isText)) {
      close();
      return;
    }
    const finding = candidates();
    const isQuick = await Promise.race([finding.then(() => true), sleep(PATIENCE_MS)]);
    if (!isQuick && number === asked) offer(begun, start, []);
    const found = await finding;
    if (number === asked && !chosen()) offer(begun, start, found);
  }

  /** Shows the words that may follow what was begun at a place. */
  function offer(begun, start, found) {
    const isLower = begun !== begun.toUpperCase();
    const offered = [...found, ...[...keywords].map((word) => (isLower ? word.toLowerCase() : word))]
      .filter((word) => word.toLowerCase().startsWith(begun.toLowerCase()) && word !== begun).slice(0, 10);
    words.replaceChildren(...offered.map((word, index) => {
      const option = document.createElement('li');
      Object.assign(option, { id: `word-${index}`, role: 'option', textContent: word });
      return option;
    }));
    words.hidden = !offered.length;
    code.removeAttribute('aria-activedescendant');
    const range = document.createRange();
    range.setStart(...letterAt(start));
    const [letter, field] = [range, words.parentElement].map((place) => place.getBoundingClientRect());
    words.style.left = `${letter.left - field.left}px`;
    words.style.top = `${letter.bottom - field.top}px`;
  }

  /** The node that shows a letter, and its place in it. */
  function letterAt(offset) {
    const texts = document.createTreeWalker(colours, NodeFilter.SHOW_TEXT);
    let left = offset;
    while (texts.nextNode() && left > texts.currentNode.length) left -= texts.currentNode.length;
    return [texts.currentNode, left];
  }

  function close() {
    asked += 1;
    words.hidden = true;
    code.removeAttribute('aria-activedescendant');
  }
  const chosen = () => find('[aria-selected="true"]', words);
  function choose(option) {
    chosen()?.removeAttribute('aria-selected');
    option.setAttribute('aria-selected', 'true');
    code.setAttribute('aria-activedescendant', option.id);
  }
  const quoted = (name) => (/^[\p{L}_][\p{L}\w]*$/u.test(name) ? name : `\`${name.replaceAll('`', '``')}\``);
  function insert(text) {
    code.focus();
    // Old, and the only way that Ctrl+Z can take back.
    document.execCommand('insertText', false, text);
    close();
  }
  function accept(option) {
    code.focus();
    code.setSelectionRange(code.selectionStart - prefix().length, code.selectionStart);
    insert(quoted(option.textContent));
  }
  words.addEventListener('mousedown', (event) => {
    event.preventDefault();
    if (event.target.role === 'option') accept(event.target);
  });

  // --- The catalog: a list is read when it is opened. A click on a table or a column writes its name into the text.

  const TABLE_DEPTH = 3;
  async function list(place, path) {
    const items = document.createElement('ul');
    try {
      const found = await listed({ in: JSON.stringify(path) });
      items.append(...found.map((name) => item([...path, name])));
      if (!found.length) items.textContent = 'none';
    } catch ({ message }) {
      const [entry, again] = ['li', 'button'].map((tag) => document.createElement(tag));
      Object.assign(again, { type: 'button', textContent: 'Try again' });
      again.addEventListener('click', () => list(place, path));
      entry.append(`${message} `, again);
      items.append(entry);
    }
    find('ul', place)?.remove();
    place.append(items);
  }
  function item(path) {
    const [entry, name] = ['li', 'button'].map((tag) => document.createElement(tag));
    Object.assign(name, { type: 'button', textContent: path.at(-1) });
    if (path.length > TABLE_DEPTH) {
      name.addEventListener('click', () => insert(quoted(path.at(-1))));
      entry.append(name);
      return entry;
    }
    const [details, summary] = ['details', 'summary'].map((tag) => document.createElement(tag));
    if (path.length === TABLE_DEPTH) {
      // Names in Spark's own catalog need no catalog.
      const parts = path[0] === 'spark_catalog' ? path.slice(1) : path;
      name.addEventListener('click', () => insert(parts.map(quoted).join('.')));
      summary.append(name);
    } else {
      summary.textContent = path.at(-1);
    }
    details.append(summary);
    details.addEventListener('toggle', () => details.open && list(details, path));
    entry.append(details);
    return entry;
  }
  const catalog = find('#catalog');
  list(catalog, []);
  form.elements.namedItem('session').addEventListener('change', () => list(catalog, []));

  code.addEventListener('keydown', (event) => {
    const { key, ctrlKey, metaKey } = event;
    const isOpen = !words.hidden;
    const options = [...words.children];
    const index = options.indexOf(chosen());
    if (key === 'Enter' && (ctrlKey || metaKey)) form.requestSubmit(find('#run'));
    else if (key === ' ' && ctrlKey) complete(true);
    else if (isOpen && key === 'ArrowDown') choose(options[(index + 1) % options.length]);
    else if (isOpen && key === 'ArrowUp') choose(options.at(index < 1 ? -1 : index - 1));
    else if (isOpen && key === 'Escape') close();
    else if (isOpen && (key === 'Tab' || (key === 'Enter' && chosen()))) accept(chosen() ?? options[0]);
    else return;
    event.preventDefault();
  });
  code.addEventListener('blur', close);
  code.addEventListener('input', ({ inputType }) => {
    mark = undefined;
    paint();
    keepTyped();
    if (inputType === 'insertText') complete(false);
    else close();
  });
  form.addEventListener('change', keepTyped);

  paint();
  if (runs.length) run();
}

document.addEventListener('DOMContentLoaded', () => {
  takeMoved();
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
  const editor = find('#editor');
  if (editor) startEditor(editor);
  document.addEventListener('visibilitychange', () => {
    isSignedOut = false;
    follow();
  });
  follow();
});
