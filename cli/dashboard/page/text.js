// Formats numbers, times and untrusted text for display.

const CONTROL_CHARACTERS = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Replaces control characters, including those that change the writing direction, with visible codes such as ^G. */
export const escapeControlChars = text => text.replace(CONTROL_CHARACTERS, character => {
	const code = character.charCodeAt(0);

	return code < 0x20 ? `^${String.fromCharCode(0x40 + code)}`
		: `<U+${code.toString(16).toUpperCase().padStart(4, '0')}>`;
});

export const shorten = (text, maxLength) => text.length > maxLength ? `${text.slice(0, maxLength)}…` : text;
export const formatNumber = n => String(n).replace(/\B(?=(\d{3})+$)/g, ',');
export const formatCount = (n, noun) => `${formatNumber(n)} ${noun}${n === 1 ? '' : 's'}`;
export const formatPercent = fraction => `${Math.round(fraction * 100)}%`;
export const formatTime = ms => new Date(ms).toTimeString().slice(0, 8);
export const formatCpus = nanoCpus => `${Number((nanoCpus / 1e9).toFixed(2))} CPU${nanoCpus === 1e9 ? '' : 's'}`;
export const sum = (list, valueOf) => list.reduce((total, item) => total + valueOf(item), 0);
export const compareByName = (a, b) => a.name.localeCompare(b.name, 'en', { numeric: true });

/** Formats an enum value. For example, TASK_RUNNING becomes "running". */
export const formatEnum = value => String(value).replace(/^[A-Z]+_/, '').toLowerCase();

/** Removes a prefix and the separator after it. For example, stripPrefix('shop', 'shop_web') returns 'web'. */
export const stripPrefix = (prefix, name) =>
	prefix && name.startsWith(prefix) && name.slice(prefix.length).replace(/^[-_.]/, '') || name;

/** Quotes a word for a command that the user may paste into a shell. */
export const shellQuote = word => /^[\w./:=@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

export function formatBytes(bytes) {
	const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));

	return `${Number((bytes / 1024 ** power).toFixed(1))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

const DAY_FORMAT = new Intl.DateTimeFormat('en', { month: 'short', day: 'numeric' });

/** @type {(ms: number) => string} */
export const formatDay = ms => DAY_FORMAT.format(ms);

/** @type {(ms: number) => string} */
export const formatDayAndTime = ms => `${formatDay(ms)} ${formatTime(ms)}`;

/**
 * Formats a span to the minute, as in "Mar 3 01:50 to 02:10".
 * @type {(span: { since_ms: number, until_ms: number }) => string}
 */
export function formatSpan({ since_ms: from, until_ms: to }) {
	const lastDay = formatDay(to) === formatDay(from) ? '' : `${formatDay(to)} `;

	return `${formatDay(from)} ${formatTime(from).slice(0, 5)} to ${lastDay}${formatTime(to).slice(0, 5)}`;
}

export function formatDuration(ms) {
	const units = [[86400e3, 'd'], [3600e3, 'h'], [60e3, 'min']];
	const [unitMs, unit] = units.find(([lengthMs]) => ms >= lengthMs) ?? [1e3, 's'];

	return `${Math.max(0, Math.floor(ms / unitMs))} ${unit}`;
}

/**
 * Returns names for a service's versions before and after an update: the two image tags if they differ, and otherwise
 * "old" and "new".
 */
export function versionNames({ previous_image, image }) {
	const tags = [previous_image, image].map(name => name.split(':').at(-1));

	return tags[0] && tags[0] !== tags[1] ? tags : ['old', 'new'];
}

export const base64ToBytes = base64 => Uint8Array.from(atob(base64), character => character.charCodeAt(0));
export const base64ToText = base64 => new TextDecoder().decode(base64ToBytes(base64));
