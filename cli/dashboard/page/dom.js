// Builds DOM elements. Names, labels and logs are untrusted, so they are inserted as text, never as HTML.
import { escapeControlChars } from './text.js';

const SVG_TAGS = ['svg', 'g', 'path'];

export const byId = id => document.getElementById(id);

const toNodes = children => children.flat(Infinity)
	.filter(child => child || child === 0)
	.map(child => child instanceof Node ? child : escapeControlChars(String(child)));

/**
 * Creates an element, as in html('p.muted', { title: 'a' }, 'text'). The attributes are optional. Falsy
 * children, other than 0, are left out.
 */
export function html(selector, ...children) {
	const [tag, ...classes] = selector.split('.');
	const element = SVG_TAGS.includes(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag)
		: document.createElement(tag);
	const attributes = children[0]?.constructor === Object ? children.shift() : {};

	if (classes.length > 0)
		element.classList.add(...classes);
	for (const [name, value] of Object.entries(attributes)) {
		if (name.startsWith('on'))
			element.addEventListener(name.slice(2), value);
		else if (name === 'style')
			Object.entries(value).forEach(([property, propertyValue]) =>
				element.style.setProperty(property, propertyValue));
		else if (name === 'classes')
			setClasses(element, value);
		else if (value !== undefined && value !== false)
			element.setAttribute(name, value === true ? '' : escapeControlChars(String(value)));
	}
	element.append(...toNodes(children));
	return element;
}

/** Adds or removes each class, as in setClasses(element, { down: true }). */
export function setClasses(element, classes) {
	for (const [name, isPresent] of Object.entries(classes))
		element.classList.toggle(name, Boolean(isPresent));
}

/** Replaces the element's children. */
export function setChildren(element, ...children) {
	element.replaceChildren(...toNodes(children));
}

const lastDataByElement = new WeakMap();

/**
 * Returns whether `data` has changed since the previous call for this element. Callers use this to avoid needless
 * redraws, since a redraw resets the keyboard focus.
 */
export function dataChanged(element, data) {
	const text = JSON.stringify(data), previous = lastDataByElement.get(element);

	lastDataByElement.set(element, text);
	return text !== previous;
}

export function setText(element, text) {
	if (dataChanged(element, text))
		setChildren(element, text);
}

export const button = (text, onclick, attributes) => html('button', { type: 'button', onclick, ...attributes }, text);

export const errorElement = error => html('p.error', { role: 'alert' }, error.message);

/** Shows a command line, with a button that copies it to the clipboard. */
export function copyableCommand(command) {
	const code = html('code', command);
	const copyButton = button('Copy', () => navigator.clipboard.writeText(code.textContent).then(
		() => setChildren(copyButton, 'Copied'),
		() => getSelection().selectAllChildren(code)));

	return html('div.command', code, copyButton);
}
