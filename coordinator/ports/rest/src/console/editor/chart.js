// Draws the rows of a result as a bar or line chart, in SVG.

import { counted, element, shape } from './dom.js';
import { isNumeric, sorted, timeOf } from './values.js';

/** The number of colours in `console.css`. */
const MAX_SERIES = 8;
const MAX_BARS = 100;
/** With more points, a line has no dots and no tooltips. */
const MAX_DOTS = 200;
/** A timestamp with its offset fits. */
const MAX_LABEL_LENGTH = 25;

const exact = new Intl.NumberFormat('en', { maximumSignificantDigits: 15 });
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 6 });
const scientific = new Intl.NumberFormat('en', { notation: 'scientific' });
const tickLabel = (value) => (value && (Math.abs(value) >= 1e15 || Math.abs(value) < 1e-5) ? scientific : compact).format(value);
const shortened = (text) => (text.length > MAX_LABEL_LENGTH ? `${text.slice(0, MAX_LABEL_LENGTH - 1)}…` : text);

/** The position of a number or a time on a continuous axis. */
function coordinateOf({ kind }, text) {
  if (kind !== 'time') return Number(text);
  const { millis, fraction } = timeOf(text);
  return millis + 1000 * fraction;
}

/** The columns that separate rows with the same X value. A sum of such rows can be false, for example for averages. */
function separatingColumns(rows, columns, x, ys) {
  const groups = (...keys) => new Set(rows.map((row) => JSON.stringify(keys.map(({ index }) => row[index])))).size;
  let count = groups(x);
  if (count === rows.length) return [];
  // A number is a key, such as a year, if it precedes the Y columns or its values repeat. Otherwise it is another measure.
  const keys = columns.filter((column) => column !== x && !ys.includes(column))
    .map((column) => ({ column, values: groups(column) }))
    .filter(({ column, values }) => !isNumeric(column) || column.index < ys[0]?.index || 2 * values <= rows.length)
    .sort((a, b) => isNumeric(a.column) - isNumeric(b.column) || a.values - b.values);
  const chosen = [];
  for (const { column } of keys) {
    const before = count;
    count = groups(x, ...chosen, column);
    if (count > before) chosen.push(column);
    if (count === rows.length) break;
  }
  return chosen;
}

/** Groups the rows by their X value. Returns these values, the series with a sum for each of them, and notes for the reader. */
function dataOf(rows, { isLine, x, ys, splits }) {
  const notes = new Set();
  const isContinuous = isLine && x.kind !== 'text';
  const points = new Map();
  const series = new Map();
  for (const row of isContinuous ? sorted(rows, x, 1) : rows) {
    const label = row[x.index];
    if (isContinuous && (label === null || !Number.isFinite(coordinateOf(x, label)))) {
      notes.add(`Rows without a finite ${x.name} are left out.`);
      continue;
    }
    if (!points.has(label) && !isLine && points.size === MAX_BARS) {
      notes.add(`The chart shows the first ${MAX_BARS} values of ${x.name}.`);
      continue;
    }
    if (!points.has(label)) points.set(label, points.size);
    const parts = splits.map(({ index }) => row[index]);
    for (const y of ys) {
      const key = JSON.stringify([y.index, ...parts]);
      if (!series.has(key) && series.size === MAX_SERIES) {
        notes.add(`The chart shows the first ${MAX_SERIES} series.`);
        continue;
      }
      const name = [...parts.map((part) => part ?? 'null'), (!parts.length || ys.length > 1) && y.name].filter(Boolean).join(', ');
      if (!series.has(key)) series.set(key, { name, values: [] });
      const [{ values }, at, value] = [series.get(key), points.get(label), Number(row[y.index] ?? NaN)];
      if (!Number.isFinite(value)) {
        notes.add('NULL, NaN and infinite values are left out.');
        continue;
      }
      if (at in values) notes.add(`Rows with the same ${x.name} are summed.`);
      values[at] = (values[at] ?? 0) + value;
    }
  }
  const labels = [...points.keys()].map((label) => label ?? 'null');
  return { labels, series: [...series.values()], notes, coordinates: isContinuous && labels.map((label) => coordinateOf(x, label)) };
}

const rangeOf = (values) => values.reduce(([low, high], value) => [Math.min(low, value), Math.max(high, value)], [Infinity, -Infinity]);

/** About `count` round values that span zero and all the series. */
function ticksOf(series, count) {
  const [low, high] = rangeOf([0, ...series.flatMap(({ values }) => values)]);
  const rough = (high / count - low / count) || 1;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const first = Math.floor(low / step);
  return Array.from({ length: Math.max(Math.ceil(high / step) - first, 1) + 1 }, (_, index) => (first + index) * step);
}

/** The text alternative of a chart. */
function description(view, x, { labels, series }) {
  const ranges = series.filter(({ values }) => values.length).map(({ name, values }) => {
    const [low, high] = rangeOf(values).map((value) => `${exact.format(value)} at ${labels[values.indexOf(value)]}`);
    return `${name}: lowest ${low}, highest ${high}.`;
  });
  return `${view} of ${counted(labels.length, 'value')} of ${x.name}. ${ranges.join(' ')} The table has all values.`;
}

function drawing({ labels, series, coordinates }, { isLine, x }, place) {
  const { clientWidth: width, clientHeight: height } = place;
  const em = parseFloat(getComputedStyle(place).fontSize);
  const widthOf = (text) => text.length * 0.62 * em;
  const [top, bottom, right] = [em, height - 3.2 * em, width - em];
  const ticks = ticksOf(series, Math.max(2, Math.floor((bottom - top) / (3.5 * em))));
  const left = Math.max(...ticks.map((tick) => widthOf(tickLabel(tick)))) + em;
  const yOf = (value) => bottom - ((value - ticks[0]) / (ticks.at(-1) - ticks[0])) * (bottom - top);
  const band = (right - left) / labels.length;
  const span = coordinates && coordinates.at(-1) - coordinates[0];
  const xOf = (at) => (span ? left + em + ((coordinates[at] - coordinates[0]) / span) * (right - left - 2 * em) : left + (at + 0.5) * band);

  const grid = ticks.flatMap((tick) => [
    shape('line', { class: tick ? 'grid' : 'zero', x1: left, x2: right, y1: yOf(tick), y2: yOf(tick) }),
    shape('text', { x: left - em / 2, y: yOf(tick), dy: '0.35em', 'text-anchor': 'end' }, tickLabel(tick)),
  ]);
  // A label that would overlap the previous one is left out.
  let free = 0;
  const axis = labels.map(shortened).flatMap((label, at) => {
    const half = widthOf(label) / 2;
    const middle = Math.min(Math.max(xOf(at), half), width - half);
    if (middle - half < free) return [];
    free = middle + half + em;
    return [
      shape('line', { class: 'zero', x1: xOf(at), x2: xOf(at), y1: bottom, y2: bottom + em / 3 }),
      shape('text', { x: middle, y: bottom + 1.4 * em, 'text-anchor': 'middle' }, label),
    ];
  });

  const barWidth = Math.min((band * 0.8) / series.length, 5 * em);
  const bars = (values, number) => values.flatMap((value, at) => shape('rect', {
    class: 'column',
    x: xOf(at) + (number - series.length / 2) * barWidth,
    y: Math.min(yOf(value), yOf(0)),
    width: barWidth * 0.92,
    height: Math.abs(yOf(value) - yOf(0)),
  }));
  // A missing value interrupts the line. A point between two gaps needs a dot to be visible.
  const line = (values) => [
    shape('path', { d: values.flatMap((value, at) => `${at - 1 in values ? 'L' : 'M'}${xOf(at)} ${yOf(value)}`).join('') }),
    ...values.flatMap((value, at) => (labels.length <= MAX_DOTS || !(at - 1 in values || at + 1 in values)
      ? shape('circle', { cx: xOf(at), cy: yOf(value), r: em / 4 })
      : [])),
  ];
  const marks = series.map(({ values }, number) => shape('g', { 'data-colour': number }, (isLine ? line : bars)(values, number)));

  const edge = (at) => (at === 0 ? left : at === labels.length ? right : (xOf(at - 1) + xOf(at)) / 2);
  const tooltip = (label, at) => shape('rect', { class: 'hover', x: edge(at), y: top, width: edge(at + 1) - edge(at), height: bottom - top },
    shape('title', {}, [label, ...series.filter(({ values }) => at in values)
      .map(({ name, values }) => `${name}: ${exact.format(values[at])}`)].join('\n')));
  return shape('svg', { width, height, role: 'img' }, grid, axis, marks, labels.length <= MAX_DOTS && labels.map(tooltip),
    shape('text', { class: 'axis-title', x: (left + right) / 2, y: height - em / 2, 'text-anchor': 'middle' }, x.name));
}

/** Returns a chart with its controls. `show` draws rows as a `Bar chart` or a `Line chart`. */
export function chartOf(columns) {
  const numeric = columns.filter(isNumeric);
  const firstX = columns.find(({ kind }) => kind === 'time') ?? columns.find((column) => !isNumeric(column)) ?? columns[0];
  const firstY = numeric.find(({ index }) => index > firstX.index) ?? numeric.find((column) => column !== firstX) ?? numeric[0];
  const options = (selected) => columns.map((column) => element('option', { value: column.index, selected: column === selected }, column.name));
  const xChoice = element('select', {}, options(firstX));
  const automatic = element('option', { value: 'automatic' }, 'automatic');
  const splitChoice = element('select', {}, automatic, element('option', { value: '' }, 'none'), options());
  const yChoices = numeric.map((column) => element('input', { type: 'checkbox', checked: column === firstY }));
  const legend = element('p', { class: 'legend' });
  const plot = element('div', { class: 'plot' });
  const controls = element('div', { class: 'axes', change: draw },
    element('label', {}, 'X axis', xChoice),
    element('fieldset', {}, element('legend', {}, 'Y axis'), numeric.map(({ name }, at) => element('label', {}, yChoices[at], name))),
    element('label', {}, 'Series by', splitChoice));
  const node = element('div', { class: 'result-chart', hidden: true }, controls, legend, plot);
  let shown;

  function draw() {
    if (!shown || !plot.clientWidth) return;
    const ys = numeric.filter((_, at) => yChoices[at].checked);
    const x = columns[xChoice.value];
    const splits = automatic.selected ? separatingColumns(shown.rows, columns, x, ys) : [columns[splitChoice.value]].filter(Boolean);
    const names = automatic.selected && splits.map(({ name }) => name).join(', ');
    automatic.textContent = names ? `automatic: ${shortened(names)}` : 'automatic';
    const choice = { isLine: shown.view === 'Line chart', x, ys, splits };
    const data = dataOf(shown.rows, choice);
    legend.replaceChildren(
      ...data.series.map(({ name }, number) => element('span', { class: 'key', 'data-colour': number, title: name }, shortened(name))),
      element('span', { class: 'notes', role: 'status' }, [...data.notes].join(' ')));
    const obstacle = (!numeric.length && 'A chart needs a numeric column.') || (!ys.length && 'Choose a column for the Y axis.')
      || (!data.labels.length && 'There are no rows to draw.');
    plot.replaceChildren(obstacle ? element('p', { class: 'empty' }, obstacle) : drawing(data, choice, plot));
    if (!obstacle) plot.firstChild.ariaLabel = description(shown.view, choice.x, data);
  }
  new ResizeObserver(() => requestAnimationFrame(draw)).observe(plot);

  return {
    node,
    show(view, rows) {
      shown = { view, rows };
      draw();
    },
  };
}
