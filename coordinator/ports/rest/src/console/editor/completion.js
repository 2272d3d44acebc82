// Completes keywords, and the names of catalogs, schemas, tables and columns.

import { candidates, qualifierOf } from './candidates.js';
import { element } from './dom.js';
import { code, colours, insert, keywords, quoted } from './text.js';

/** If Spark needs longer for its names, the keywords are offered first. */
const PATIENCE_MS = 150;
const MAX_OPTIONS = 10;

const words = find('#words');
/** Number of the latest request for completions. Answers to earlier requests are ignored. */
let latest = 0;

const prefix = () => code.value.slice(0, code.selectionStart).match(/[\p{L}_][\p{L}\w]*$/u)?.[0] ?? '';
const chosen = () => find('[aria-selected="true"]', words);

/** The text node that shows the character at an offset, and the offset within that node. */
function characterAt(offset) {
  const texts = document.createTreeWalker(colours, NodeFilter.SHOW_TEXT);
  let left = offset;
  while (texts.nextNode() && left > texts.currentNode.length) left -= texts.currentNode.length;
  return [texts.currentNode, left];
}

export function closeCompletion() {
  latest += 1;
  words.hidden = true;
  code.removeAttribute('aria-activedescendant');
}

function offer(begun, start, found) {
  const offered = found.filter((word) => word.toLowerCase().startsWith(begun.toLowerCase()) && word !== begun).slice(0, MAX_OPTIONS);
  words.replaceChildren(...offered.map((word, index) => element('li', { id: `word-${index}`, role: 'option' }, word)));
  words.hidden = !offered.length;
  code.removeAttribute('aria-activedescendant');
  const range = document.createRange();
  range.setStart(...characterAt(start));
  const [character, field] = [range, words.parentElement].map((place) => place.getBoundingClientRect());
  words.style.left = `${character.left - field.left}px`;
  words.style.top = `${character.bottom - field.top}px`;
}

async function complete(isRequested) {
  const begun = prefix();
  const start = code.selectionStart - begun.length;
  const isText = ['comment', 'string'].includes(characterAt(code.selectionStart)[0].parentElement.className);
  const before = code.value.slice(0, start);
  const isQualified = qualifierOf(before).length > 0;
  if (!isRequested && ((begun.length < 2 && !isQualified) || isText || code.value[start - 1] === ':')) {
    closeCompletion();
    return;
  }
  const number = ++latest;
  const isLower = begun !== begun.toUpperCase();
  const keywordsHere = isQualified ? [] : [...keywords].map((word) => (isLower ? word.toLowerCase() : word));
  const finding = candidates(code.value, before);
  const isQuick = await Promise.race([finding.then(() => true), sleep(PATIENCE_MS)]);
  if (!isQuick && number === latest) offer(begun, start, keywordsHere);
  const found = await finding;
  if (number === latest && (words.hidden || !chosen())) offer(begun, start, [...found, ...keywordsHere]);
}

function choose(option) {
  chosen()?.removeAttribute('aria-selected');
  option.setAttribute('aria-selected', 'true');
  code.setAttribute('aria-activedescendant', option.id);
}

function accept(option) {
  code.setSelectionRange(code.selectionStart - prefix().length, code.selectionStart);
  insert(quoted(option.textContent));
  closeCompletion();
}

/** Call this after adding the listener that paints the text: the list is placed by the painted text. */
export function startCompletion() {
  words.addEventListener('mousedown', (event) => {
    event.preventDefault();
    if (event.target.role === 'option') accept(event.target);
  });
  code.addEventListener('keydown', (event) => {
    const { key, ctrlKey, metaKey, shiftKey } = event;
    const options = [...words.children];
    const index = options.indexOf(chosen());
    if (key === ' ' && ctrlKey) complete(true);
    else if (words.hidden || ctrlKey || metaKey || shiftKey) return;
    else if (key === 'ArrowDown') choose(options[(index + 1) % options.length]);
    else if (key === 'ArrowUp') choose(options.at(index < 1 ? -1 : index - 1));
    else if (key === 'Escape') closeCompletion();
    else if (key === 'Tab' || (key === 'Enter' && chosen())) accept(chosen() ?? options[0]);
    else return;
    event.preventDefault();
  });
  for (const name of ['blur', 'click']) code.addEventListener(name, closeCompletion);
  code.addEventListener('input', ({ inputType, data }) => (
    inputType === 'insertText' && data?.length === 1 ? complete(false) : closeCompletion()));
}
