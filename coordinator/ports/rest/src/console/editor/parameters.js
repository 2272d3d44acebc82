// One field for each parameter marker in the text. A tab keeps `{type, value}` by marker: `:name`, or `?1` for the first `?`.

import { parseExactly, textOf } from './api.js';
import { element } from './dom.js';

/** The offered types, each with an example of its values. */
const EXAMPLES = new Map(Object.entries({
  STRING: '', INT: '42', BIGINT: '42', DECIMAL: '12.50', DOUBLE: '1.5', BOOLEAN: 'true', DATE: '2026-01-31',
  TIMESTAMP: '2026-01-31T10:00:00Z', NULL: 'NULL',
}));

// A colon directly after a name or a bracket is no marker: `x::int`, `payload:field`, `STRUCT<a:INT>`.
const MARKER_OR_SKIPPED = new RegExp([
  /--[^\r\n]*|\/\*|`[^`]*`?/,
  /(?<![\p{L}\w])[rR](?:'[^']*'?|"[^"]*"?)|'(?:[^'\\]|\\[^])*'?|"(?:[^"\\]|\\[^])*"?/,
  /\?|(?<![\p{L}\w:)\]`]):[\p{L}_][\p{L}\w]*/,
].map((part) => part.source).join('|'), 'gu');

/** Spark's block comments can be nested. */
function endOfComment(text, from) {
  const brackets = /\/\*|\*\//g;
  brackets.lastIndex = from;
  for (let depth = 1; depth > 0;) {
    const bracket = brackets.exec(text);
    if (!bracket) return text.length;
    depth += bracket[0] === '/*' ? 1 : -1;
  }
  return brackets.lastIndex;
}

function markersIn(text) {
  const markers = [];
  const tokens = new RegExp(MARKER_OR_SKIPPED);
  let position = 0;
  for (let token = tokens.exec(text); token; token = tokens.exec(text)) {
    if (token[0] === '/*') tokens.lastIndex = endOfComment(text, tokens.lastIndex);
    else if (token[0] === '?') markers.push({ marker: `?${++position}`, at: token.index });
    else if (token[0][0] === ':') markers.push({ marker: token[0], at: token.index });
  }
  return markers;
}

const fields = find('#parameters');
/** The values of markers that were deleted, by tab. A marker disappears for a moment while the user types a quote before it. */
const earlierValues = new WeakMap();

/** The parameters of a tab after its text has changed to `text`. */
export function parametersIn(text, tab) {
  const known = { ...earlierValues.get(tab), ...tab.parameters };
  earlierValues.set(tab, known);
  return Object.fromEntries(markersIn(text).map(({ marker }) => [marker, known[marker] ?? { type: 'STRING', value: '' }]));
}

/** `changed` gets a marker and its new type and value. */
export function drawParameters(parameters, changed) {
  fields.replaceChildren(...Object.entries(parameters).map(([marker, { type, value }]) => {
    const input = element('input', { value, 'data-marker': marker, spellcheck: 'false' });
    const types = element('select', { 'aria-label': `Type of ${marker}` },
      [...new Set([...EXAMPLES.keys(), type])].map((name) => element('option', { selected: name === type }, name)));
    const adapt = () => Object.assign(input, { placeholder: EXAMPLES.get(types.value) ?? '', disabled: types.value === 'NULL' });
    adapt();
    return element('div', {
      input() {
        adapt();
        changed(marker, { type: types.value, value: input.value });
      },
    }, element('label', {}, element('code', {}, marker), input), types);
  }));
  fields.hidden = !fields.children.length;
}

function forApi(marker, { type, value }) {
  if (type === 'NULL') return null;
  if (type === 'STRING') return value;
  const text = value.trim();
  if (!text) {
    all('input', fields).find((input) => input.dataset.marker === marker)?.focus();
    throw new Error(`Enter a value for ${marker}.`);
  }
  if (type !== 'DECIMAL') return { type, value: text };
  // A plain DECIMAL has no digits after the point.
  const [whole, fraction = ''] = text.replace(/^-?0*/, '').split('.');
  return { type: `DECIMAL(${Math.max(whole.length + fraction.length, 1)},${fraction.length})`, value: text };
}

/** The API's `parameters` for the statement between two offsets of a tab's text. Throws an error for the user. */
export function parametersOf({ code, parameters }, start, end) {
  const markers = markersIn(code).filter(({ at }) => start <= at && at < end).map(({ marker }) => marker);
  if (!markers.length) return undefined;
  if (markers.some((marker) => marker[0] !== markers[0][0])) throw new Error('A statement can have :name or ?, but not both.');
  const entries = markers.map((marker) => [marker.slice(1), forApi(marker, parameters[marker])]);
  return markers[0][0] === '?' ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}

/** Converts the parameters of an earlier statement from the API's JSON. */
export function parametersFromApi(json) {
  const given = json ? parseExactly(json) : {};
  const field = (value) => {
    const text = textOf(value?.type ? value.value : value);
    if (text === null) return { type: 'NULL', value: '' };
    if (value.type) return { type: value.type.toUpperCase(), value: text };
    if (typeof value === 'string') return { type: 'STRING', value };
    if (typeof value === 'boolean') return { type: 'BOOLEAN', value: text };
    if (!/^-?\d+$/.test(text)) return { type: 'DOUBLE', value: text };
    return { type: (text | 0) === Number(text) ? 'INT' : 'BIGINT', value: text };
  };
  const marker = (key) => (Array.isArray(given) ? `?${Number(key) + 1}` : `:${key}`);
  return Object.fromEntries(Object.entries(given).map(([key, value]) => [marker(key), field(value)]));
}
