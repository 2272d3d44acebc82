// Compares and filters the values of a result by their data type. A value is a text, or null for NULL.

/** The largest scale of a DECIMAL. */
const MAX_SCALE = 38;
const collator = new Intl.Collator();

export function kindOf(type) {
  if (/^((tiny|small|big)?int$|decimal)/.test(type)) return 'exact';
  if (type === 'float' || type === 'double') return 'float';
  return /^(date|timestamp)/.test(type) ? 'time' : 'text';
}
export const isNumeric = ({ kind }) => kind === 'exact' || kind === 'float';

/** The parts of a date or timestamp. `millis` counts whole seconds since 1970, and takes a time without a zone as UTC. */
export function timeOf(text) {
  const iso = text.replace(' ', 'T');
  const [, whole = iso, fraction = '', zone, sign, hours = 0, minutes = 0, seconds = 0]
    = iso.match(/^(.*T[\d:]+)(\.\d+)?(Z|([-+])(\d\d):(\d\d)(?::(\d\d))?)?$/) ?? [];
  const offset = (sign === '-' ? -1000 : 1000) * (hours * 3600 + minutes * 60 + Number(seconds));
  const millis = Date.parse(whole.includes('T') ? `${whole}Z` : whole) - offset;
  return { local: whole + fraction, millis, fraction: Number(fraction), isInstant: Boolean(zone) && !Number.isNaN(millis) };
}

/** The form in which values of a kind are compared. Undefined if the text is no such value. */
function keyOf(kind, text) {
  if (kind === 'exact') {
    // A double cannot hold all digits of a BIGINT or a DECIMAL.
    const [, sign, whole, fraction = ''] = text.match(/^([-+]?)(?=\.?\d)(\d*)(?:\.(\d{0,38}))?$/) ?? [];
    return whole === undefined ? undefined : BigInt(sign + whole + fraction.padEnd(MAX_SCALE, '0'));
  }
  if (kind === 'float') return Number.isNaN(Number(text)) && text !== 'NaN' ? undefined : Number(text);
  return kind === 'time' ? timeOf(text) : text;
}

function compare(kind, a, b) {
  if (kind === 'text') return collator.compare(a, b);
  if (kind === 'time') {
    // A filter without an offset means the time as the table shows it.
    return a.isInstant && b.isInstant ? a.millis - b.millis || a.fraction - b.fraction : (a.local > b.local) - (a.local < b.local);
  }
  // As in Spark, NaN is greater than any other number.
  if (Number.isNaN(a) || Number.isNaN(b)) return Number.isNaN(a) - Number.isNaN(b);
  return (a > b) - (a < b);
}

/** `direction` is 1 or -1. NULL comes last in both directions. */
export function sorted(rows, { kind, index }, direction) {
  const keyed = rows.map((row) => [row[index] === null ? undefined : keyOf(kind, row[index]), row]);
  keyed.sort(([a], [b]) => (a === undefined || b === undefined
    ? (a === undefined) - (b === undefined)
    : direction * compare(kind, a, b)));
  return keyed.map(([, row]) => row);
}

export const contains = (part) => (value) => value !== null && value.toLowerCase().includes(part.toLowerCase());

const COMPARISONS = {
  '=': (order) => order === 0,
  '!=': (order) => order !== 0,
  '<>': (order) => order !== 0,
  '<': (order) => order < 0,
  '<=': (order) => order <= 0,
  '>': (order) => order > 0,
  '>=': (order) => order >= 0,
};

/** The test for a filter such as `> 100`, `null`, `not null` or a part of the text. Undefined if the filter is invalid. */
export function filterOf(kind, filter) {
  if (/^(is )?null$/i.test(filter)) return (value) => value === null;
  if (/^(is )?not null$/i.test(filter)) return (value) => value !== null;
  const [, operator, operand] = filter.match(/^(<=|>=|!=|<>|[<>=])\s*(.*)$/) ?? [];
  if (!operator) return contains(filter);
  const key = operand ? keyOf(kind, operand) : undefined;
  if (key === undefined) return undefined;
  return (value) => value !== null && COMPARISONS[operator](compare(kind, keyOf(kind, value), key));
}
