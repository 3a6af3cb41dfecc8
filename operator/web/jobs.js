// The list of all jobs.

import { makeRow, rowsFor } from './rows.js';
import { clock, figure, find, isKnown, isOver, make, pathOf, percent, say, whole } from './text.js';

export function showJobs(state) {
  const names = Object.keys(state.jobs).sort((a, b) => isOver(state.jobs[a]) - isOver(state.jobs[b]));
  // A run has one job: there is nothing to choose from.
  if (state.needsToken && location.hash === '' && names.length === 1) {
    location.replace(`#/${pathOf(state.jobs[names[0]])}`);
    return;
  }
  document.title = 'Grapevine';
  find('#no-jobs').hidden = names.length > 0;
  find('#jobs table').hidden = names.length === 0;
  for (const row of rowsFor(find('#jobs tbody'), names, jobRow)) fillJob(row, state.jobs[row.dataset.key]);
}

function jobRow() {
  const row = makeRow(['', '', 'wide', 'number', 'number wide', 'number wide', 'number wide']);
  row.cells[0].append(make('a'), make('small', '', 'faint'));
  row.cells[1].append(make('span'));
  const bar = make('div', '', 'bar');
  bar.append(make('div'));
  row.cells[2].append(bar);
  return row;
}

function fillJob(row, job) {
  const [link, namespace] = row.cells[0].children;
  link.href = `#/${pathOf(job)}`;
  say(link, job.name);
  say(namespace, ` ${job.namespace}`);
  row.title = job.message ?? '';
  row.cells[1].firstChild.className = `state ${job.state}`;
  say(row.cells[1].firstChild, job.state);
  row.cells[2].firstChild.firstChild.style.width = `${100 * (job.progress ?? 0)}%`;
  const live = isOver(job) ? {} : job;
  const left = isKnown(live.remainingSeconds) ? clock(live.remainingSeconds) : '–';
  const workers = live.workers ? `${whole(job.workers.members)}/${whole(job.workers.desired)}` : '–';
  const texts = [left, workers, percent(job.accuracy), figure(live.samplesPerSecond)];
  texts.forEach((text, i) => say(row.cells[i + 3], text));
}
