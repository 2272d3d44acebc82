// The dialog that loads a file into a table, with the statements of `libra load`. It shows the file's first rows before.

import { cancel, deleteFile, newId, putFile, rowsOf, statementOf, submit } from './api.js';
import { reloadCatalog } from './catalog.js';
import { choicesFor } from './choices.js';
import { button, counted, element, say } from './dom.js';
import { ENDED } from './runs.js';

const EXTENSIONS = ['.csv', '.tsv', '.xlsx', '.json', '.jsonl', '.ndjson', '.parquet'];
const PART_OF_NAME = '(\\w+|`[^`]+`)';
const [SHOWN_ROWS, SHOWN_CHARACTERS, POLL_SECONDS] = [5, 40, 1];
const OVERWRITE = 'INSERT OVERWRITE';

const queryOf = (fileArguments) => `SELECT * FROM uploaded_file(${fileArguments.join(', ')})`;

/** Runs a statement to its end, and throws unless it succeeds. The signal cancels it. */
async function run(code, signal) {
  signal.throwIfAborted();
  let statement = await submit({ code, key: newId(), session: find('#session').value, pool: find('#pool').value });
  while (!ENDED.includes(statement.state)) {
    if (signal.aborted) await cancel(statement.jobId);
    statement = await statementOf(statement.jobId, POLL_SECONDS);
  }
  const { jobId, state, error, written } = statement;
  if (state === 'succeeded') return statement;
  const reason = (error?.message.split('\n')[0] ?? `${jobId} is ${state}`).replace(/^\[[\w.]+\] |\.?( SQLSTATE.*)?$/g, '');
  const outcome = { no: 'No table has changed.', yes: 'The rows were written.', unknown: 'Check whether the rows were written.' }[written];
  const isTableMissing = written === 'no' && error?.errorClass === 'TABLE_OR_VIEW_NOT_FOUND';
  throw Object.assign(new Error(`${reason}. ${outcome ?? ''}`), { isTableMissing });
}

/** `insert` is the start of the statement for an existing table. It is empty if that is an error. */
function write(table, insert, fileArguments, signal) {
  const create = () => run(`CREATE TABLE ${table} AS ${queryOf(fileArguments)}`, signal);
  if (!insert) return create();
  const query = queryOf(insert === OVERWRITE ? [...fileArguments, 'replace_all_rows => true'] : fileArguments);
  return run(`${insert} ${table} BY NAME ${query}`, signal).catch((error) => (error.isTableMissing ? create() : Promise.reject(error)));
}

function tableOf(schema, rows, choices) {
  const cell = (value) => (value === null ? element('td', { class: 'muted' }, 'NULL')
    : element('td', {}, value.length > SHOWN_CHARACTERS ? `${value.slice(0, SHOWN_CHARACTERS)}…` : value));
  return element('table', {},
    element('thead', {},
      element('tr', {}, schema.map(({ name }) => element('th', { scope: 'col' }, name))),
      element('tr', {}, schema.map(({ name, type }) => element('td', {}, choices.typeField(name, type))))),
    element('tbody', {}, rows.map((row) => element('tr', {}, row.map(cell)))));
}

/** A name that each catalog allows. It is empty if the file's name has no Latin letter or digit. */
const tableNameOf = (file) => file.name.replace(/\.\w+$/, '').normalize('NFD').replace(/\p{M}/gu, '')
  .replace(/\W+/g, '_').replace(/^_+|_+$/g, '').replace(/^(?=\d)/, 't_').toLowerCase();

function openLoad(file) {
  const plainName = file.name.replace(/[^\w.-]/g, '_').slice(-100);
  const staged = `staged~${newId()}~${plainName}`;
  const closing = new AbortController();
  const { signal } = closing;
  const [bar, status] = [element('progress', { max: file.size, 'aria-label': 'Progress' }), element('p', { class: 'muted', role: 'status' })];
  const [problem, answers] = [element('p', { class: 'error', role: 'alert' }), element('p', { class: 'answers' })];
  const preview = element('div', { class: 'inferred', role: 'group', 'aria-label': 'First rows', tabindex: 0, hidden: true });
  const notes = element('ul', { 'aria-label': 'Notes' });
  const table = element('input', {
    value: tableNameOf(file),
    required: true,
    pattern: `${PART_OF_NAME}(\\.${PART_OF_NAME})*`,
    title: 'A name such as orders or shop.orders',
  });
  const modes = { Fail: '', 'Add the rows': 'INSERT INTO', 'Replace its rows': OVERWRITE };
  const mode = element('select', {}, Object.entries(modes).map(([label, value]) => element('option', { value }, label)));
  const fields = element('fieldset', { hidden: true }, element('label', {}, 'Table', table), element('label', {}, 'If it exists', mode));
  const confirm = element('button', { class: 'primary' }, 'Load');
  const dialog = element('dialog', { class: 'load', 'aria-label': `Load ${file.name}` });
  const choices = choicesFor(file.name, () => step('Spark reads the file…', showRows));
  const fileArguments = () => [`'${staged}'`, ...choices.sqlArguments()];
  const worded = (message) => choices.worded(message).replaceAll(plainName, () => file.name);
  let [current, steps, isWriting] = [Promise.resolve(), 0, false];
  /** The arguments with which the shown rows were read. Only these can be loaded. */
  let shownArguments;

  /** Runs `work` after the earlier steps. Shows `text` and the bar meanwhile, and then its summary or its error. */
  function step(text, work) {
    [steps, confirm.disabled] = [steps + 1, true];
    current = current.then(async () => {
      [status.textContent, problem.textContent, bar.hidden] = [text, '', false];
      answers.replaceChildren();
      status.textContent = await work().catch(({ message }) => {
        problem.textContent = worded(message);
        answers.append(...choices.answers(message));
        if (signal.aborted && isWriting) say(message);
      }) ?? '';
      steps -= 1;
      [bar.hidden, confirm.disabled, isWriting] = [true, steps > 0 || !shownArguments, false];
    });
  }
  async function showRows() {
    const chosen = fileArguments();
    shownArguments = undefined;
    notes.replaceChildren();
    const read = await run(`${queryOf(chosen)} LIMIT ${SHOWN_ROWS}`, signal);
    const { schema } = read.result;
    const rows = await rowsOf(read.jobId, 0, SHOWN_ROWS);
    // A later step would find the user's next type replaced.
    if (steps === 1) preview.replaceChildren(tableOf(schema, rows, choices));
    notes.append(...(read.notes ?? []).map((note) => element('li', {}, worded(note))));
    const isFirst = fields.hidden;
    [shownArguments, preview.hidden, fields.hidden] = [chosen, false, false];
    if (isFirst) table.select();
    return `The file has ${counted(schema.length, 'column')}. An existing table keeps its own types.`;
  }
  step('Uploading…', async () => {
    if (!EXTENSIONS.some((it) => staged.toLowerCase().endsWith(it))) throw new Error(`The file's name must end with ${EXTENSIONS.join(', ')}.`);
    await putFile(staged, file, (sent) => { bar.value = sent; }, signal);
    bar.removeAttribute('value');
    status.textContent = 'Spark reads the file…';
    return showRows();
  });
  const load = (event) => {
    event.preventDefault();
    if (confirm.disabled) return;
    isWriting = true;
    const name = table.value;
    step('Loading…', async () => {
      await write(name, mode.value, shownArguments, signal);
      dialog.close();
      say(`Loaded ${file.name} into ${name}`);
      reloadCatalog();
    });
  };
  dialog.addEventListener('close', () => {
    closing.abort();
    dialog.remove();
    current.then(() => deleteFile(staged));
  });
  // A write goes on without its page, and needs the file.
  addEventListener('pagehide', () => isWriting || deleteFile(staged), { signal });
  dialog.append(element('form', { submit: load }, element('h2', {}, `Load ${file.name}`), status, bar, preview, notes, choices.options, fields,
    problem, answers, element('p', { class: 'buttons' }, button('Cancel', () => dialog.close()), confirm)));
  find('#work').append(dialog);
  dialog.showModal();
}

export function startLoad() {
  const chooser = element('input', { type: 'file', accept: EXTENSIONS.join(',') });
  chooser.addEventListener('change', () => {
    if (chooser.files.length) openLoad(chooser.files[0]);
    // The user may mend the file, and choose it again.
    chooser.value = '';
  });
  find('#load-file').addEventListener('click', () => chooser.click());
}
