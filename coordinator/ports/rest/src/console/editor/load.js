// The dialog that loads a file into a table, with the statements of `libra load`. It shows the file's columns first.

import { cancel, deleteFile, newId, putFile, rowsOf, statementOf, submit } from './api.js';
import { reloadCatalog } from './catalog.js';
import { button, counted, element, say } from './dom.js';
import { ENDED } from './runs.js';

const EXTENSIONS = ['.csv', '.tsv', '.json', '.jsonl', '.ndjson', '.parquet'];
const PART_OF_NAME = '(\\w+|`[^`]+`)';
const [SHOWN_ROWS, SHOWN_CHARACTERS, POLL_SECONDS] = [3, 40, 1];
const OVERWRITE = 'INSERT OVERWRITE';

const queryOf = (staged, moreArguments = '') => `SELECT * FROM uploaded_file('${staged}'${moreArguments})`;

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
function write(table, insert, staged, signal) {
  const create = () => run(`CREATE TABLE ${table} AS ${queryOf(staged)}`, signal);
  if (!insert) return create();
  const query = queryOf(staged, insert === OVERWRITE ? ', replace_all_rows => true' : '');
  return run(`${insert} ${table} BY NAME ${query}`, signal).catch((error) => (error.isTableMissing ? create() : Promise.reject(error)));
}

function columnsOf(schema, rows) {
  const line = (tag, cells) => element('tr', {}, cells.map((cell) => element(tag, {}, cell)));
  const values = (index) => rows.map((row) => row[index]?.slice(0, SHOWN_CHARACTERS) ?? 'NULL').join(', ');
  return element('div', { class: 'inferred', role: 'group', 'aria-label': 'Columns', tabindex: 0 }, element('table', {},
    element('thead', {}, line('th', ['Column', 'Type', 'First values'])),
    element('tbody', {}, schema.map(({ name, type }, index) => line('td', [name, type, values(index)])))));
}

function openLoad(file) {
  const staged = `staged~${newId()}~${file.name.replace(/[^\w.-]/g, '_').slice(-100)}`;
  const closing = new AbortController();
  const { signal } = closing;
  const [bar, status] = [element('progress', { max: file.size, 'aria-label': 'Progress' }), element('p', { class: 'muted', role: 'status' })];
  const problem = element('p', { class: 'error', role: 'alert' });
  const table = element('input', {
    value: file.name.replace(/\.\w+$/, '').replace(/\W+/g, '_').replace(/^(?=\d)/, 't_').toLowerCase(),
    required: true,
    pattern: `${PART_OF_NAME}(\\.${PART_OF_NAME})*`,
    title: 'A name such as orders or shop.orders',
  });
  const modes = { Fail: '', 'Add the rows': 'INSERT INTO', 'Replace its rows': OVERWRITE };
  const mode = element('select', {}, Object.entries(modes).map(([label, value]) => element('option', { value }, label)));
  const fields = element('fieldset', { hidden: true }, element('label', {}, 'Table', table), element('label', {}, 'If it exists', mode));
  const confirm = element('button', { class: 'primary' }, 'Load');
  const dialog = element('dialog', { class: 'load', 'aria-label': `Load ${file.name}` });
  let isWriting = false;

  /** Shows `text` and the bar while `work` runs, and then its summary or its error. */
  async function step(text, work) {
    [status.textContent, problem.textContent, bar.hidden, confirm.disabled] = [text, '', false, true];
    status.textContent = await work().catch(({ message }) => {
      problem.textContent = message;
      if (signal.aborted && isWriting) say(message);
    }) ?? '';
    [bar.hidden, confirm.disabled, isWriting] = [true, fields.hidden, false];
  }
  let current = step('Uploading…', async () => {
    if (!EXTENSIONS.some((it) => staged.toLowerCase().endsWith(it))) throw new Error(`The file's name must end with ${EXTENSIONS.join(', ')}.`);
    await putFile(staged, file, (sent) => { bar.value = sent; }, signal);
    bar.removeAttribute('value');
    status.textContent = 'Spark reads the file…';
    const { jobId, result } = await run(`${queryOf(staged)} LIMIT ${SHOWN_ROWS}`, signal);
    fields.before(columnsOf(result.schema, await rowsOf(jobId, 0, SHOWN_ROWS)));
    fields.hidden = false;
    table.select();
    return `The file has ${counted(result.schema.length, 'column')}. An existing table keeps its own types.`;
  });
  const load = (event) => {
    event.preventDefault();
    isWriting = true;
    const name = table.value;
    current = step('Loading…', async () => {
      await write(name, mode.value, staged, signal);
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
  dialog.append(element('form', { submit: load }, element('h2', {}, `Load ${file.name}`), status, bar, fields, problem,
    element('p', { class: 'buttons' }, button('Cancel', () => dialog.close()), confirm)));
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
