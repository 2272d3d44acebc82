// The rows of a result: as a table that sorts and filters them in the browser, or as a chart.

import { rowsOf } from './api.js';
import { chartOf } from './chart.js';
import { button, counted, element, say } from './dom.js';
import { contains, filterOf, isNumeric, kindOf, sorted } from './values.js';

const FIRST_ROWS = 1_000;
const MORE_ROWS = 10_000;
/** The table grows by this many rows when the user scrolls near its end. */
const DRAWN_ROWS = 200;
const DIRECTIONS = new Map([[1, 'ascending'], [-1, 'descending']]);

const hasLines = (value) => Boolean(value?.trimEnd().includes('\n'));

function cellOf(value, column) {
  const classes = [isNumeric(column) && 'number', value === null && 'null', hasLines(value) && 'lines'];
  return element('td', { class: classes.filter(Boolean).join(' ') || undefined }, value ?? 'null');
}

/** Reads the first rows of a statement's result, and returns the elements that show them. */
export async function resultOf(job, { schema, rowCount, truncated }) {
  let loaded = rowCount ? await rowsOf(job, 0, FIRST_ROWS) : [];
  // A query plan, for example.
  if (rowCount === 1 && schema.length === 1 && hasLines(loaded[0][0])) {
    return [element('pre', { class: 'alone', tabindex: 0 }, loaded[0][0].trimEnd())];
  }

  const columns = schema.map(({ name, type }, index) => ({ name, type, index, kind: kindOf(type) }));
  let visible = [];
  let order = { direction: 0 };
  let view = 'Table';

  const filters = columns.map((column) => element('input', {
    'aria-label': `Filter ${column.name}`,
    placeholder: { exact: '> 100', float: '> 100', time: '>= 2026-01-31', text: 'contains' }[column.kind],
    title: 'A part of the value, a comparison (=, !=, <, <=, >, >=), null, or not null',
    input: update,
  }));
  const filterRow = element('tr', { class: 'filters', hidden: true }, filters.map((input) => element('td', {}, input)));
  const headings = columns.map((column) => element('th', { scope: 'col', class: isNumeric(column) && 'number' },
    button([element('span', {}, column.name), ' ', element('small', {}, column.type)], () => sortBy(column), { title: column.type })));
  const body = element('tbody');
  const table = element('div', { class: 'rows', tabindex: 0, role: 'group', 'aria-label': `Rows of ${job}`, scroll: drawNearEnd },
    element('table', { class: 'result' }, element('thead', {}, element('tr', {}, headings), filterRow), body));
  const chart = chartOf(columns);
  const views = ['Table', 'Bar chart', 'Line chart'].map((name) => button(name, () => show(name)));
  const search = element('input', { type: 'search', 'aria-label': 'Search the rows', placeholder: 'Search', input: update });
  const toggleFilters = button('Filter', () => {
    filterRow.hidden = !filterRow.hidden;
    // A hidden filter would drop rows without a visible reason.
    if (filterRow.hidden) for (const input of filters) input.value = '';
    else show('Table');
    update();
  }, { class: 'flat' });
  const summary = element('span', { class: 'summary', role: 'status' });
  const more = button('', loadMore, { class: 'flat' });

  function sortBy(column) {
    // Ascending, descending, and then as Spark has sent the rows.
    order = { column, direction: order.column === column ? { 0: 1, 1: -1, '-1': 0 }[order.direction] : 1 };
    update();
  }

  function show(name) {
    view = name;
    for (const it of views) it.ariaPressed = String(it.textContent === view);
    table.hidden = view !== 'Table';
    chart.node.hidden = !table.hidden;
    if (table.hidden) chart.show(view, visible);
  }

  function drawMore() {
    const rows = visible.slice(body.rows.length, body.rows.length + DRAWN_ROWS);
    body.append(...rows.map((row) => element('tr', {}, columns.map((column) => cellOf(row[column.index], column)))));
  }
  function drawNearEnd() {
    if (table.scrollTop + 3 * table.clientHeight > table.scrollHeight) drawMore();
  }

  function update() {
    const tests = columns.flatMap(({ kind, index }) => {
      const filter = filters[index].value.trim();
      const test = filter && filterOf(kind, filter);
      filters[index].ariaInvalid = String(test === undefined);
      return test ? [(row) => test(row[index])] : [];
    });
    const matchesSearch = contains(search.value);
    if (search.value) tests.push((row) => row.some(matchesSearch));
    visible = loaded.filter((row) => tests.every((test) => test(row)));
    if (order.direction) visible = sorted(visible, order.column, order.direction);
    headings.forEach((heading, index) => {
      heading.ariaSort = (order.column?.index === index && DIRECTIONS.get(order.direction)) || null;
    });
    toggleFilters.ariaPressed = String(!filterRow.hidden);

    const missing = rowCount - loaded.length;
    summary.textContent = [
      tests.length && `${visible.length.toLocaleString('en')} of ${counted(loaded.length, 'row')} match.`,
      missing && `Sort, filter and chart cover only the first ${loaded.length.toLocaleString('en')} of ${counted(rowCount, 'row')}.`,
      truncated && `The query has more than these ${counted(rowCount, 'row')}.`,
    ].filter(Boolean).join(' ');
    more.textContent = missing > MORE_ROWS ? `Load ${MORE_ROWS.toLocaleString('en')} more` : 'Load all';
    if (!missing && document.activeElement === more) search.focus();
    more.hidden = !missing;

    body.replaceChildren();
    table.scrollTop = 0;
    drawMore();
    show(view);
  }

  async function loadMore() {
    const offset = loaded.length;
    try {
      const rows = await rowsOf(job, offset, MORE_ROWS);
      // After a double click, two answers have the same rows.
      if (loaded.length === offset) loaded = loaded.concat(rows);
      update();
    } catch ({ message }) {
      say(message);
    }
  }

  update();
  const switcher = element('div', { class: 'switch', role: 'group', 'aria-label': 'View' }, views);
  return [element('div', { class: 'toolbar' }, switcher, search, toggleFilters, summary, more), table, chart.node];
}
