// What a user can choose about a file: the options of `libra load`, and the types of its columns.

import { button, element } from './dom.js';

const [TEXT, CSV, SHEETS] = [/\.(csv|tsv|json|jsonl|ndjson)$/i, /\.[ct]sv$/i, /\.(csv|tsv|xlsx)$/i];
/** By their names on the command line. `answer` matches a value that an error of Spark proposes. */
const OPTIONS = {
  sheet: { label: 'Sheet', files: /\.xlsx$/i, placeholder: 'the first', changesColumns: true },
  encoding: { label: 'Encoding', files: TEXT, placeholder: 'UTF-8', usual: ['windows-1252', 'ISO-8859-15'], answer: 'windows-1252', changesColumns: true },
  separator: { label: 'Separator', files: CSV, usual: [',', ';', 'tab', '|'], changesColumns: true },
  'decimal-mark': { label: 'Decimal mark', files: SHEETS, usual: ['.', ','], answer: '[.,](?= for )' },
  'date-format': { label: 'Date format', files: SHEETS, usual: ['dd/MM/yyyy', 'MM/dd/yyyy', 'dd.MM.yyyy'], answer: "'?[dMy][dMy/. -]*?'?(?= for )" },
  'skip-rows': { label: 'Rows above the header', files: SHEETS, isNumber: true, answer: '\\d+', changesColumns: true },
  'skip-last-rows': { label: 'Last rows to skip', files: SHEETS, isNumber: true, answer: '\\d+' },
  null: { label: 'Texts for NULL, one per line', files: SHEETS, placeholder: 'n/a', argument: 'null_text' },
};
const TYPES = ['STRING', 'BIGINT', 'DOUBLE', 'DECIMAL(18,2)', 'BOOLEAN', 'DATE', 'TIMESTAMP', 'TIMESTAMP_NTZ'];
const PROPOSED_COLUMN = /--column '(?:`((?:[^`]|``)+)`|(\w+)) ([^']+)'/g;

const literal = (text) => `'${text.replace(/[\\']/g, '\\$&')}'`;
const suggestions = (id, values) => element('datalist', { id }, values.map((value) => element('option', { value })));

/** The choices for one file. `changed` is called after each change. */
export function choicesFor(fileName, changed) {
  const declared = new Map();
  const fields = new Map(Object.entries(OPTIONS).filter(([, it]) => it.files.test(fileName)).map(([name, option]) => {
    const change = () => {
      if (option.changesColumns) declared.clear();
      changed();
    };
    const common = { placeholder: option.placeholder ?? 'detected', change };
    const field = name === 'null' ? element('textarea', { ...common, rows: 1 })
      : element('input', { ...common, list: option.usual && `load-${name}`, ...(option.isNumber && { type: 'number', min: 0 }) });
    return [name, field];
  }));
  const labels = [...fields].map(([name, field]) => element('label', {}, OPTIONS[name].label, field));
  const lists = [...fields.keys()].filter((name) => OPTIONS[name].usual).map((name) => suggestions(`load-${name}`, OPTIONS[name].usual));
  const options = element('details', { hidden: !fields.size },
    element('summary', {}, 'How the file is read'), element('fieldset', {}, labels), lists, suggestions('load-types', TYPES));

  function declare(column, type) {
    if (type) declared.set(column, type);
    else declared.delete(column);
    changed();
  }
  function choose(field, value) {
    field.value = value;
    field.dispatchEvent(new Event('change'));
  }
  return {
    options,
    typeField: (column, type) => element('input', {
      value: type.toUpperCase(), list: 'load-types', 'aria-label': `Type of ${column}`, change: ({ target }) => declare(column, target.value.trim()),
    }),
    /** The arguments of `uploaded_file()` behind the file's name. */
    sqlArguments: () => [
      ...[...declared].map(([column, type]) => literal(`\`${column.replaceAll('`', '``')}\` ${type}`)),
      ...[...fields].flatMap(([name, { value }]) => value.split('\n').filter(Boolean)
        .map((it) => `${OPTIONS[name].argument ?? name.replaceAll('-', '_')} => ${literal(it)}`)),
    ],
    /** A message of Spark, with the labels of the fields in place of the command line's options. */
    worded: (message) => message.replace(/--([a-z-]+)/g, (option, name) => (
      name === 'column' ? 'the type' : Object.hasOwn(OPTIONS, name) ? `“${OPTIONS[name].label}”` : option)),
    /** Buttons for the choices that an error proposes. Also shows the fields that it names. */
    answers(message) {
      const named = [...fields].filter(([name]) => message.includes(`--${name}`));
      options.open ||= named.length > 0;
      const ofOptions = named.filter(([name]) => OPTIONS[name].answer).flatMap(([name, field]) => (
        [...message.matchAll(new RegExp(`--${name} (${OPTIONS[name].answer})`, 'g'))].map(([, quoted]) => {
          const value = quoted.replaceAll("'", '');
          return button(`${OPTIONS[name].label}: ${value}`, () => choose(field, value));
        })));
      const ofColumns = [...message.matchAll(PROPOSED_COLUMN)].map(([, quoted, plain, type]) => {
        const column = plain ?? quoted.replaceAll('``', '`');
        return button(`${column}: ${type}`, () => declare(column, type));
      });
      return [...ofOptions, ...ofColumns];
    },
  };
}
