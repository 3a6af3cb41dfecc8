// The state that the operator sends: once in full, then as patches.

import { isOver, notice } from './text.js';
import { authorization } from './token.js';

const LONGEST_SILENCE = 40_000; // milliseconds; the server sends a comment every 15 s
const BROKEN = 'The connection to Grapevine is broken, so this page may be out of date. Retrying …';
const RUN_HINT = ' If grapevine run has exited, grapevine show tells how the job has ended.';
const DELETED = 'This job was deleted.';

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

// The fields of each server-sent event in a response. EventSource cannot send the token.
async function* eventsOf(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const events = (rest + piece.value).split('\n\n');
    rest = events.pop();
    for (const event of events) yield Object.fromEntries(event.split('\n').map((line) => line.split(/: (.*)/s)));
  }
}

// Calls `show(state, first)` for each change of what is at `path`, until it is closed. It reconnects by itself.
export class Feed {
  constructor(path, show) {
    this.path = path;
    this.show = show;
    this.closer = new AbortController();
    this.retry = 1000; // milliseconds
    this.follow();
  }

  // A run's server ends with its job, so even a hidden page must get the last state.
  get isWanted() {
    return !document.hidden || !this.state || this.state.needsToken;
  }

  async follow() {
    const { signal } = this.closer;
    while (!signal.aborted && !(this.state?.needsToken && isOver(this.state))) {
      const problem = this.isWanted && (await this.connect());
      if (problem && !signal.aborted) notice(problem);
      await new Promise((resume) => setTimeout(resume, this.retry));
    }
  }

  // Returns when the connection has ended, with a text for the user if no new one could be made.
  async connect() {
    const attempt = new AbortController();
    const signal = AbortSignal.any([this.closer.signal, attempt.signal]);
    const headers = { Accept: 'text/event-stream', ...authorization() };
    let silence = setTimeout(() => attempt.abort(), LONGEST_SILENCE);
    let answer;
    try {
      answer = await fetch(this.path, { headers, signal });
      if (answer.status === 404 && this.state?.state === 'Deleted') return DELETED;
      if (!answer.ok) return answer.headers.get('Content-Type')?.startsWith('text/plain') ? await answer.text() : BROKEN;
      for await (const fields of eventsOf(answer)) {
        clearTimeout(silence);
        silence = setTimeout(() => attempt.abort(), LONGEST_SILENCE);
        if (signal.aborted || !this.take(fields)) break;
      }
    } catch (error) {
      if (!(signal.aborted || error instanceof TypeError)) throw error; // fetch has these for the network
      if (!answer) return BROKEN + (this.state?.needsToken ? RUN_HINT : '');
    } finally {
      clearTimeout(silence);
      attempt.abort();
    }
    return undefined;
  }

  // Returns whether the connection is to stay open.
  take({ retry, event, data }) {
    if (retry) this.retry = Number(retry);
    if (!event) return this.isWanted;
    const first = event === 'state';
    const change = JSON.parse(data);
    // A new job of this name has another history, which only a new connection gets.
    if (!first && this.state.state === 'Deleted') return false;
    this.state = merge(first ? undefined : this.state, change);
    notice(this.state.state === 'Deleted' ? DELETED : '');
    this.show(this.state, first);
    return this.isWanted;
  }

  close() {
    this.closer.abort();
  }
}
