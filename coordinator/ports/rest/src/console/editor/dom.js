// Builds elements. Children are nodes or plain text, never HTML: names and values from Spark are not trusted.

function filled(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') node.addEventListener(name, value);
    else if (value !== undefined && value !== false) node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...children.flat().filter((child) => child !== undefined && child !== false));
  return node;
}

/** An attribute whose value is a function becomes a listener for the event of that name. */
export const element = (tag, attributes = {}, ...children) => filled(document.createElement(tag), attributes, children);
export const shape = (tag, attributes = {}, ...children) => (
  filled(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children));
export const button = (label, click, attributes = {}) => element('button', { type: 'button', click, ...attributes }, label);

export const counted = (count, noun) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

/** Shows a short message beside the controls. Screen readers announce it. */
export function say(message = '') {
  Object.assign(find('#said'), { textContent: message, title: message });
}

/** Opens a modal dialog with one text field. `confirmed` gets the field when the user presses the main button. */
export function openDialog({ title, label, value, hint, action, isReadOnly = false, confirmed }) {
  const field = element('input', { value, readonly: isReadOnly, required: true, maxlength: !isReadOnly && 80 });
  const dialog = element('dialog', { 'aria-label': title, close: () => dialog.remove() });
  const submit = (event) => {
    event.preventDefault();
    confirmed(field);
    dialog.close();
  };
  dialog.append(element('form', { submit },
    element('h2', {}, title),
    element('label', {}, label, field),
    hint && element('p', { class: 'muted' }, hint),
    element('p', { class: 'buttons' }, button('Cancel', () => dialog.close()), element('button', { class: 'primary' }, action))));
  find('#work').append(dialog);
  dialog.showModal();
  field.select();
}
