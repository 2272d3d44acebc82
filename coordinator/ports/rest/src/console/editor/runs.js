// Runs the statements of one tab, one after the other, and shows the outcome of each.
//
// `tab.runs` is stored with the tab, so that the runs continue after a reload. A run has `code`, its offset `start` in the
// text, and what `submit` needs. It has `job` once the coordinator has accepted it.

import { cancel, newId, statementOf, submit } from './api.js';
import { button, counted, element, say } from './dom.js';
import { resultOf } from './result.js';
import { isOpen, keepInWindow } from './store.js';
import { lineAt, reveal } from './text.js';

export const ENDED = ['succeeded', 'failed', 'cancelled'];
const POLL_SECONDS = 2;
/** Excel cannot show more rows below the header. */
const MAX_SHEET_ROWS = 1_048_575;
/** A careless `SELECT *` stops after this many rows. */
const MAX_ROWS = 100_000;

const stateOf = (state, label = state) => element('span', { class: 'state', 'data-state': state }, label);
const duration = (ms) => (ms < 1_000 ? `${ms} ms` : `${(ms / 1_000).toFixed(1)} s`);

/** `runWhole` runs the query again for all its rows. */
function headOf({ jobId, state, result, executionTimeMs, cache, written, user, cancelledBy, cancelReason }, runWhole) {
  const page = `/statements/${jobId}`;
  const hasRows = result?.schema.length > 0;
  const formats = ['xlsx', 'csv', 'arrow', 'json'].slice(result?.rowCount > MAX_SHEET_ROWS ? 1 : 0);
  return [
    stateOf(state),
    state === 'cancelled' && (cancelReason || (cancelledBy ?? user) !== user)
      && element('span', {}, `by ${cancelledBy ?? 'Libra'}${cancelReason ? `: ${cancelReason}` : ''}`),
    hasRows && element('b', {}, counted(result.rowCount, 'row')),
    ENDED.includes(state) && executionTimeMs !== undefined && element('span', {}, duration(executionTimeMs)),
    cache.hit && element('span', {}, 'from the result cache'),
    element('a', { href: page }, jobId),
    state === 'succeeded' && !cache.hit && element('a', { href: `${page}/profile` }, 'Why is it slow?'),
    // A statement that can write has the field `written`, and must not run twice.
    result?.truncated && !written && button('Download all rows…', runWhole, { class: 'flat downloads' }),
    hasRows && !result.truncated && element('span', { class: 'downloads' }, 'Download',
      formats.map((format) => element('a', { href: `${page}/result.${format}`, download: `${jobId}.${format}` }, format))),
  ].filter(Boolean);
}

/** The start and the end of the part of a statement that caused an error. */
function placeOf(code, { queryContext = [], message }) {
  // A context with an object is in the definition of a view.
  const context = queryContext.find(({ objectName, startIndex, stopIndex }) => !objectName && startIndex <= stopIndex && stopIndex < code.length);
  if (context) return [context.startIndex, context.stopIndex + 1];
  // Spark's parser reports the position only in the message.
  const [, line, column] = message.match(/\(line (\d+), pos (\d+)\)/) ?? [];
  if (!line) return undefined;
  const start = code.split('\n').slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, Number(column));
  return [start, start + (code.slice(start).match(/^\w+/)?.[0].length ?? 1)];
}

/** Spark appends the unresolved plan, or a copy of the text, to its message. Those parts are shown on request. */
function failureOf({ errorClass, sqlState, message, causes = [] }, goToError) {
  const [first] = message.split(/;\n|\n+== (?:SQL|DataFrame)|\n+JVM stacktrace/);
  const summary = first.replace(`[${errorClass}] `, '').replace(/\s*SQLSTATE: \w{5}(; line \d+ pos \d+| \(line \d+, pos \d+\))?/, '');
  return element('div', { class: 'failed' },
    element('p', {}, element('b', { class: 'error' }, errorClass), ' ', sqlState && element('span', { class: 'muted' }, `SQLSTATE ${sqlState}`)),
    element('p', { class: 'message' }, summary.trim()),
    ...causes.map((cause) => element('p', { class: 'cause' }, element('b', {}, `Caused by ${cause.type}`), ' ', cause.message)),
    goToError,
    first !== message && element('details', {}, element('summary', {}, 'Full message from Spark'), element('pre', {}, message)));
}

export class Runner {
  node = element('div', { class: 'output' });
  /** The part of the tab's text that caused the last error. */
  mark;
  #tab;
  #changed;
  #current;
  #steps;

  /** `changed` is called when the runs begin, with the statement after each has ended, and when the runs end. */
  constructor(tab, changed) {
    this.#tab = tab;
    this.#changed = changed;
    const hint = tab.isFromLink ? 'This query came from a link, and has not run. Read it before you run it.' : 'The result appears here.';
    this.node.append(element('p', { class: tab.isFromLink ? 'caution' : 'empty' }, hint));
  }

  get isBusy() {
    return Boolean(this.#current);
  }

  async run() {
    const tab = this.#tab;
    this.mark = undefined;
    this.#steps = element('div', { class: 'switch steps', role: 'group', 'aria-label': 'Statements', hidden: tab.runs.length < 2 });
    this.node.replaceChildren(this.#steps);
    for (const run of tab.runs) {
      this.#current = run;
      this.#changed();
      const [panel, showState] = this.#addPanel(run);
      if (run.isHeld && !await this.#confirmed(run, panel)) break;
      const state = await this.#finish(run, panel, showState).catch(({ message }) => {
        if (!run.job) showState('failed');
        panel.append(element('p', { class: 'failed error', role: 'alert' }, message));
      });
      if (state !== 'succeeded' || run.isCancelled || !isOpen(tab)) break;
    }
    // A reload must not start the statements that were skipped.
    tab.runs = tab.runs.filter(({ job }) => job);
    keepInWindow(tab);
    this.#current = undefined;
    this.#changed();
  }

  cancel() {
    const run = this.#current;
    run.isCancelled = true;
    keepInWindow(this.#tab);
    if (run.isHeld) this.node.dispatchEvent(new Event('cancel'));
    else if (run.job) cancel(run.job).catch(({ message }) => say(message));
  }

  /** Returns the panel of a run, and a function that shows the run's state on the panel's button. */
  #addPanel({ code }) {
    const panel = element('div', { class: 'run' });
    const label = `${this.#steps.children.length + 1} ${code.replace(/^(\s|--.*|\/\*[^]*?\*\/)*/, '').match(/^\w*/)[0].toUpperCase()}`;
    const step = button(stateOf('queued', label), () => {
      for (const other of all('.run', this.node)) other.hidden = other !== panel;
      for (const other of this.#steps.children) other.ariaPressed = String(other === step);
    }, { title: code.slice(0, 200) });
    this.#steps.append(step);
    this.node.append(panel);
    step.click();
    return [panel, (state) => step.replaceChildren(stateOf(state, label))];
  }

  /** Asks whether to run a statement that the page of a failed node has left. */
  #confirmed(run, panel) {
    return new Promise((resolve) => {
      const proceed = () => {
        delete run.isHeld;
        keepInWindow(this.#tab);
        resolve(true);
      };
      panel.replaceChildren(element('div', { class: 'caution' },
        element('p', {}, 'This statement was next when the coordinator failed. It runs only once, even if it was already sent.'),
        element('pre', {}, [run.code, JSON.stringify(run.parameters)].filter(Boolean).join('\n')),
        button('Continue', proceed)));
      this.node.addEventListener('cancel', () => {
        panel.replaceChildren(element('p', { class: 'empty' }, 'Cancelled.'));
        resolve(false);
      }, { once: true });
    });
  }

  async #finish(run, panel, showState) {
    const head = element('div', { class: 'outcome' }, stateOf('queued', 'sending'));
    // The statement's own page explains a wait and missing privileges. The style sheet hides the rest of that page.
    const details = element('div', { class: 'details' });
    panel.replaceChildren(head, details);
    let statement = await (run.job ? statementOf(run.job, 0) : submit({ ...run, maxRows: run.isWhole ? undefined : MAX_ROWS }));
    run.job = statement.jobId;
    keepInWindow(this.#tab);
    details.dataset.page = `/statements/${run.job}`;
    for (let shownState; ; statement = await statementOf(run.job, POLL_SECONDS)) {
      if (statement.state !== shownState) head.replaceChildren(...headOf(statement, () => this.#runWhole(run)));
      shownState = statement.state;
      showState(shownState);
      if (shownState !== 'succeeded') await fill(details).catch(lost);
      if (ENDED.includes(shownState)) break;
      if (run.isCancelled) await cancel(run.job);
    }
    details.classList.add('ended');
    if (statement.error) head.after(failureOf(statement.error, this.#markError(run, statement.error)));
    this.#changed(statement);
    if (statement.state === 'succeeded') {
      details.remove();
      const hasRows = statement.result?.schema.length;
      // An expired result must not stop the next statements.
      const unreadable = ({ message }) => [element('p', { class: 'empty' }, message)];
      panel.append(...hasRows ? await resultOf(run.job, statement.result).catch(unreadable) : []);
    }
    return statement.state;
  }

  /** Runs a query again without a limit, because a download has all rows or none. */
  #runWhole(run) {
    if (this.isBusy) return say('Wait until the statements of this tab have ended.');
    if (!confirm(`Only the first ${MAX_ROWS.toLocaleString('en')} rows were kept. Run the query again for all rows?`)) return undefined;
    this.#tab.runs = [{ ...run, key: newId(), job: undefined, isCancelled: undefined, isWhole: true }];
    keepInWindow(this.#tab);
    return this.run();
  }

  /** Returns a button that selects the cause of the error in the text. */
  #markError({ code, start }, error) {
    const place = placeOf(code, error);
    // The user may have edited the text since.
    if (!place || !this.#tab.code.startsWith(code, start)) return undefined;
    const mark = place.map((offset) => start + offset);
    this.mark = mark;
    return button(`Go to line ${lineAt(this.#tab.code, mark[0])}`, () => reveal(mark));
  }
}
