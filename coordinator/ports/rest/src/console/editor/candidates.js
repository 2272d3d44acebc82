// Finds the names that can follow a text. A `path` is a dotted name as a list, such as ['sales', 'orders'].

import { names } from './api.js';
import { quoted } from './text.js';

const MAX_DESCRIBED_TABLES = 5;
/** Only this many characters before the cursor are searched for a qualifier. */
const MAX_CONTEXT = 500;

const PART = /(?:[\p{L}_][\p{L}\w]*|`(?:[^`\n]|``)+`)/u.source;
const QUALIFIER = new RegExp(`(?:${PART}\\.)+$`, 'u');
const NAME_AND_ALIAS = new RegExp(`(${PART}(?:\\.${PART})*)(?=(?:\\s+(?:AS\\s+)?(${PART}))?)`, 'giu');
const BEFORE_TABLE = /\b(?:FROM|JOIN|INTO|OVERWRITE|TABLE|VIEW|UPDATE|USING|USE|IN|DESCRIBE)\s+$/i;

const unquoted = (part) => (part.startsWith('`') ? part.slice(1, -1).replaceAll('``', '`') : part);
const pathOf = (name = '') => (name.match(/`(?:[^`]|``)+`|[^.`]+/g) ?? []).map(unquoted);
const inSql = (path) => path.map(quoted).join('.');
const findName = (list, name) => list.find((it) => it.toLowerCase() === name.toLowerCase());

const namesOf = (query, isWanted = () => true) => names(query).then((found) => found.filter(isWanted).map(({ name }) => name), () => []);
const catalogs = () => namesOf({ in: '[]' });
/** SHOW SCHEMAS omits `information_schema`. */
const currentSchemas = async () => [...await namesOf({ schemas: true }), 'information_schema'];
/** The top-level schemas of a catalog, by default of the current one. */
const schemasOf = async (catalog) => (await (catalog ? namesOf({ in: JSON.stringify([catalog]) }) : currentSchemas()))
  .map((name) => pathOf(name)[0]);

/** The path before the cursor: ['sales'] after `FROM sales.`. Empty if the text does not end with a name and a dot. */
export const qualifierOf = (before) => pathOf(before.slice(-MAX_CONTEXT).match(QUALIFIER)?.[0]);

/** Asks Spark only if the path can be a schema, because a failed look-up is not cached. Most qualifiers are aliases. */
async function tablesOf(path) {
  if (!path.length) return namesOf({});
  const catalog = path.length > 1 ? findName(await catalogs(), path[0]) : undefined;
  const [schema, ...nested] = path.slice(catalog ? 1 : 0);
  if (!findName(await schemasOf(catalog), schema)) return [];
  if (nested.length && findName(await tablesOf(path.slice(0, -1)), path.at(-1))) return [];
  return namesOf({ schema: inSql(path) }, ({ type }) => type);
}

/** The columns of those paths that are tables. */
async function columnsOf(paths) {
  const [listed, tables] = [new Map(), new Set()];
  for (const path of paths) {
    const schema = path.slice(0, -1);
    const key = inSql(schema);
    if (!listed.has(key)) listed.set(key, tablesOf(schema).then((found) => new Set(found.map((name) => name.toLowerCase()))));
  }
  for (const path of paths) {
    if ((await listed.get(inSql(path.slice(0, -1)))).has(path.at(-1).toLowerCase())) tables.add(inSql(path));
  }
  return (await Promise.all([...tables].slice(0, MAX_DESCRIBED_TABLES).map((table) => namesOf({ table })))).flat();
}

/** The names that can follow `before`, which is the start of `text`. */
export async function candidates(text, before) {
  const used = [...text.matchAll(NAME_AND_ALIAS)].map(([, name, alias]) => ({ path: pathOf(name), alias: pathOf(alias) }));
  const qualifier = qualifierOf(before);
  let lists;
  if (!qualifier.length) {
    lists = [columnsOf(used.map(({ path }) => path)), tablesOf([])];
    if (BEFORE_TABLE.test(before.slice(-MAX_CONTEXT))) lists.push(schemasOf(), catalogs());
  } else {
    const meant = used.filter(({ path, alias }) => findName([path.at(-1), ...alias], qualifier.at(-1)));
    const catalog = qualifier.length === 1 && findName(await catalogs(), qualifier[0]);
    lists = [columnsOf(meant.map(({ path }) => path)), catalog ? schemasOf(catalog) : tablesOf(qualifier)];
    // `libra.t` is also a table in a schema `libra`.
    if (catalog === 'libra') lists.push(tablesOf(qualifier));
  }
  return [...new Set((await Promise.all(lists)).flat())];
}
