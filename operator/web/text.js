// Elements, numbers and colours. Names and messages come from users: they are only ever set as text.

export const find = (selector) => document.querySelector(selector);

// Without the characters that reverse the text around them.
const plain = (text) => String(text ?? '').replace(/\p{Bidi_Control}/gu, '\ufffd');

export function make(name, text = '', className = '') {
  const made = document.createElement(name);
  made.textContent = plain(text);
  made.className = className;
  return made;
}

// Does not touch what is right already: it may be selected.
export function say(element, text) {
  const shown = plain(text);
  if (element.textContent !== shown) element.textContent = shown;
}

export function notice(text) {
  say(find('#notice'), text);
  find('#notice').hidden = text === '';
}

const long = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
// 2.48, 24.8 and 2,481.
export const exact = new Intl.NumberFormat('en', {
  maximumFractionDigits: 0,
  maximumSignificantDigits: 3,
  roundingPriority: 'morePrecision',
});
export const isKnown = (value) => value !== undefined && value !== null;
const isExtreme = (value) => value !== 0 && (Math.abs(value) < 0.001 || Math.abs(value) >= 1e15);
export const figure = (value) => (!isKnown(value) ? '–' : isExtreme(value) ? value.toExponential(1) : short.format(value));
export const whole = (value) => (isKnown(value) ? long.format(value) : '–');
export const percent = (value) => (isKnown(value) ? `${(100 * value).toFixed(1)}%` : '–');
export const isOver = ({ state }) => ['Succeeded', 'Failed', 'Stopped'].includes(state);
export const pathOf = ({ namespace, name }) => [namespace, name].map(encodeURIComponent).join('/');
export const stateText = ({ state, pause }) => pause ?? (state === 'copying' ? 'state transfer' : state);
export const counted = (count, noun) => `${long.format(count)} ${noun}${count === 1 ? '' : 's'}`;

export function clock(seconds) {
  const all = Math.max(0, Math.round(seconds));
  const two = (value) => String(value).padStart(2, '0');
  const hours = Math.floor(all / 3600);
  const minutes = Math.floor(all / 60) % 60;
  return `${hours > 0 ? `${hours}:${two(minutes)}` : minutes}:${two(all % 60)}`;
}

const COLORS = 'card ink faint line edge glow good training slowed unhealthy copying starting lost left'.split(' ');
export const colors = {};
export function readColors() {
  const style = getComputedStyle(document.documentElement);
  for (const name of COLORS) colors[name] = style.getPropertyValue(`--${name}`).trim();
}
