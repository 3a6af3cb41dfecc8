// The buttons and keys of a run.

import { find, isOver, pathOf, say } from './text.js';
import { authorization } from './token.js';

export class Controls {
  constructor() {
    this.group = find('#buttons');
    this.buttons = [...this.group.querySelectorAll('button')];
    this.question = find('#stop-question');
    // `detail` counts the clicks of a double click, of which only the first is meant.
    for (const button of this.buttons) {
      button.addEventListener('click', ({ detail }) => (detail < 2 || button.dataset.key === '+') && this.press(button));
    }
    find('#stop-confirm').addEventListener('click', ({ detail }) => {
      if (detail > 1) return;
      this.question.close();
      this.send('stop', 'Stopping: the models are averaged, then a checkpoint is written.');
    });
    find('#stop-cancel').addEventListener('click', ({ detail }) => detail < 2 && this.question.close());
    document.addEventListener('keydown', (event) => this.onKey(event));
  }

  // `chosen`: the worker that the user has selected, if any.
  show(job, chosen) {
    Object.assign(this, { job, chosen });
    this.group.hidden = !job.buttons || isOver(job);
    if (this.group.hidden) this.question.close();
    const { desired, min, max, members } = job.workers;
    const slowed = (chosen ? [chosen] : Object.values(job.members)).some(({ state }) => state === 'slowed');
    const off = {
      more: desired >= max,
      fewer: desired <= min,
      kill: members < 2,
      slow: members === 0 || (chosen && slowed),
      restore: !slowed,
    };
    for (const button of this.buttons) {
      const { verb, label, anyone } = button.dataset;
      button.disabled = Boolean(off[verb]);
      if (label) say(button.lastElementChild, `${label} ${chosen?.pod ?? anyone}`);
    }
  }

  onKey(event) {
    const isMeant = !(event.repeat || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input'));
    if (!isMeant || !this.group.checkVisibility() || this.question.open) return;
    this.buttons.find((button) => button.dataset.key === event.key)?.click();
  }

  press(button) {
    const { verb, label } = button.dataset;
    if (verb === 'stop') {
      this.question.showModal();
      return;
    }
    const target = label && this.chosen ? `/${encodeURIComponent(this.chosen.pod)}` : '';
    this.send(verb + target, `Requested: ${button.lastElementChild.textContent}.`);
  }

  async send(action, done) {
    const request = { method: 'POST', headers: authorization() };
    const answer = await fetch(`api/jobs/${pathOf(this.job)}/${action}`, request).catch(() => undefined);
    const problem = answer?.ok ? undefined : ((await answer?.text()) ?? 'Grapevine is not responding.');
    say(find('#feedback'), problem ?? done);
  }
}
