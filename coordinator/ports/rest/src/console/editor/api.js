// The editor's requests. `request`, `lost` and `signedOut` are in `console.js`.

const JSON_BODY = { 'Content-Type': 'application/json' };
const RETRY_MS = 500;
const NAMES_CACHED_MS = 5 * 60_000;

/** Repeats a request until this node or another one answers. Throws an error if the request is refused. */
async function respond(path, options) {
  for (;;) {
    const response = await request(path, options).catch(() => undefined);
    if (response?.ok) return response;
    if (response?.status === 401) signedOut();
    if (response && ![502, 503, 504].includes(response.status)) {
      const problem = await response.json().catch(() => ({ detail: response.statusText }));
      const errors = (problem.errors ?? []).map(({ field, value, allowed }) => `${field} is ${value}, allowed: ${allowed}`);
      throw new Error([problem.detail, ...errors].join('. '));
    }
    lost();
    await sleep(RETRY_MS);
  }
}
const ask = async (path, options) => (await respond(path, options)).json();

/** Parses JSON. Numbers keep all their digits in browsers that have `JSON.rawJSON`. */
export const parseExactly = (text) => JSON.parse(text, JSON.rawJSON
  && ((_, value, { source }) => (typeof value === 'number' ? JSON.rawJSON(source) : value)));
/** The text of a parsed value, or null for NULL. */
export const textOf = (value) => (value === null || typeof value === 'string' ? value : JSON.stringify(value));

// Browsers have `crypto.randomUUID` only over TLS.
export const newId = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

export const split = (script) => ask('/sql/split', { method: 'POST', headers: { 'Content-Type': 'text/plain' }, body: script });
export const redact = (query) => ask('/sql/redact', { method: 'POST', headers: JSON_BODY, body: JSON.stringify(query) });

/** Sends a statement. The key makes a retry idempotent. Without a session, the statement runs in the user's own. */
export function submit({ session, key, code, pool, parameters, maxRows }) {
  const headers = { ...JSON_BODY, 'Idempotency-Key': key };
  if (!session) headers['X-Libra-Client-Session'] = find('#editor').dataset.client;
  // Lists of statements recognize the editor as the client by this tag.
  const body = JSON.stringify({ code, pool, parameters, maxRows, tags: ['editor'] });
  return ask(`/api/v1/sessions/${encodeURIComponent(session || 'default')}/statements?wait=1&rows=0`, { method: 'POST', headers, body });
}
export const statementOf = (job, waitSeconds) => ask(`/api/v1/statements/${job}?wait=${waitSeconds}&rows=0`);
export const cancel = (job) => ask(`/api/v1/statements/${job}/cancel`, { method: 'POST' });

/** Uploads a file. `progressed` gets the number of bytes that were sent, which `fetch` does not tell. */
export async function putFile(name, file, progressed, signal) {
  for (;;) {
    signal.throwIfAborted();
    const put = new XMLHttpRequest();
    put.open('PUT', `/api/v1/files/${name}`);
    put.setRequestHeader('Content-Type', 'application/octet-stream');
    if (root.dataset.user) put.setRequestHeader('Libra-Page-User', root.dataset.user);
    put.responseType = 'json';
    put.upload.addEventListener('progress', ({ loaded }) => progressed(loaded));
    signal.addEventListener('abort', () => put.abort());
    put.send(file);
    await new Promise((resolve) => { put.addEventListener('loadend', resolve); });
    if (put.status === 200) return;
    if (put.status === 401) signedOut();
    if (![502, 503, 504].includes(put.status)) throw new Error(put.response?.detail ?? 'The upload was interrupted. Choose the file again.');
    await sleep(RETRY_MS);
  }
}
/** If this fails, the staged file expires by itself. */
export const deleteFile = (name) => request(`/api/v1/files/${name}`, { method: 'DELETE', keepalive: true }).catch(() => {});

/** Reads rows of a result. Each value is a text, or null. */
export async function rowsOf(job, offset, limit) {
  const bigint = JSON.rawJSON ? 'number' : 'string';
  const headers = { Prefer: 'timezone=session' };
  const response = await respond(`/api/v1/statements/${job}/result?${new URLSearchParams({ offset, limit, bigint })}`, { headers });
  return parseExactly(await response.text()).rows.map((row) => row.map(textOf));
}

const cachedNames = new Map();
export const forgetNames = () => cachedNames.clear();

/** Reads names from Spark's catalog, each with its type. Throws an error with a message for the user. */
export function names(query) {
  const session = find('#session').value || find('#editor').dataset.session;
  const url = `/sql/names?${new URLSearchParams({ session, ...query })}`;
  if (!(cachedNames.get(url)?.until > Date.now())) {
    const found = request(url, { headers: { Accept: 'application/json' } }).then(async (response) => {
      if (response.ok) return response.json();
      const { detail } = await response.json().catch(() => ({}));
      throw new Error(detail ?? `The coordinator answered with status ${response.status}`);
    }, () => { throw new Error('The coordinator did not answer'); });
    cachedNames.set(url, { until: Date.now() + NAMES_CACHED_MS, found });
    found.catch(() => cachedNames.delete(url));
  }
  return cachedNames.get(url).found;
}
