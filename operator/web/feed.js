// The state that the operator sends: once in full, then as patches.

import { notice } from './text.js';

const isObject = (value) => typeof value === 'object' && value !== null && !Array.isArray(value);

// RFC 7396. The objects have no prototype, so that no name has a meaning of its own.
function merge(target, patch) {
  const merged = isObject(target) ? target : Object.create(null);
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) delete merged[name];
    else merged[name] = isObject(value) ? merge(merged[name], value) : value;
  }
  return merged;
}

// Calls `show(state, first)` for each change of what is at `path`, until it is closed.
// Calls `onRunEnd()` when the `grapevine run` that served the page has exited.
export class Feed {
  constructor(path, show, onRunEnd) {
    this.path = path;
    this.show = show;
    this.onRunEnd = onRunEnd;
    this.open();
  }

  open() {
    const source = new EventSource(this.path);
    this.source = source;
    source.addEventListener('state', ({ data }) => this.take(undefined, data));
    source.addEventListener('patch', ({ data }) => this.take(this.state, data));
    source.onerror = () => this.explain(source);
  }

  take(before, data) {
    this.state = merge(before, JSON.parse(data));
    notice('');
    this.show(this.state, before === undefined);
  }

  // The browser connects again by itself, unless the answer was an error.
  async explain(source) {
    const answer = await fetch(this.path).catch(() => undefined);
    const trouble = answer?.ok === false ? await answer.text() : '';
    if (source !== this.source) return;
    if (!answer && this.state?.buttons) {
      this.close(); // a run's page goes with its program
      this.onRunEnd();
    } else {
      notice(answer ? trouble : 'Grapevine is not responding. Retrying …');
      if (source.readyState === EventSource.CLOSED) this.again = setTimeout(() => this.open(), 1000);
    }
  }

  close() {
    clearTimeout(this.again);
    this.source?.close();
    this.source = undefined;
  }
}
