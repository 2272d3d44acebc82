// The SQL text: a transparent textarea above a copy with syntax colours, and the line numbers beside both.

export const code = find('#code');
export const colours = find('#colours');
export const keywords = keywordsOf(find('#editor'));
const lineNumbers = find('#line-numbers');

function alignWithTextarea() {
  colours.style.translate = `${-code.scrollLeft}px ${-code.scrollTop}px`;
  lineNumbers.scrollTop = code.scrollTop;
}
code.addEventListener('scroll', alignWithTextarea);

/** `mark` has the start and the end of the part that caused an error. */
export function paint(mark) {
  // The last line break of a block takes no room, unlike that of a textarea.
  colours.replaceChildren(coloured(code.value, keywords, mark), '\n');
  lineNumbers.textContent = code.value.split('\n').map((_, index) => index + 1).join('\n');
  alignWithTextarea();
}

export const lineAt = (text, offset) => text.slice(0, offset).split('\n').length;

export function reveal([start, end]) {
  code.focus();
  code.setSelectionRange(start, end);
  code.scrollTop = (lineAt(code.value, start) - 1) * parseFloat(getComputedStyle(code).lineHeight) - code.clientHeight / 2;
}

export const quoted = (name) => (/^[A-Za-z_]\w*$/.test(name) ? name : `\`${name.replaceAll('`', '``')}\``);

export function insert(text) {
  code.focus();
  // Deprecated, but the only way that Ctrl+Z can undo.
  document.execCommand('insertText', false, text);
}
