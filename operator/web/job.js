// The page of one job.

import { Charts } from './charts.js';
import { Controls } from './controls.js';
import { Graph } from './graph.js';
import { makeRow, rowsFor } from './rows.js';
import { clock, counted, exact, figure, find, isKnown, isOver, make, percent, say, stateText, whole } from './text.js';

const MOST_ROWS = 100; // workers in the table; a search finds the others

const graph = new Graph(find('#graph'), find('#tip'));
const charts = new Charts(find('.charts'));
const controls = new Controls();
let job; // as shown
let begun = 0; // when the job was created, by this page's clock in seconds
let took; // seconds, once it is over

const age = () => performance.now() / 1000 - begun;

export function closeJob() {
  job = undefined;
  graph.clear();
  charts.clear();
  find('#job').hidden = true;
  say(find('#title'), '');
  say(find('#feedback'), '');
  showState(undefined);
}

export function redrawJob() {
  charts.redraw();
  graph.wake();
}

// `first`: the state has the job's age and history.
export function showJob(state, first) {
  showState(state.state);
  find('#job').hidden = state.state === 'Deleted';
  if (state.state === 'Deleted') {
    document.title = `Deleted ${find('#title').textContent}`;
    graph.clear();
    job = undefined;
    return;
  }
  job = state;
  if (first) {
    begun = performance.now() / 1000 - job.seconds;
    took = undefined;
  }
  if (isOver(job)) took ??= age();
  find('#job').classList.toggle('over', isOver(job));
  showProgress();
  showEnding();
  showCrash();
  showWarnings();
  charts.update(job, took ?? age());
  showHealth();
  showEvents();
  if (isOver(job)) graph.clear();
  else graph.update(job);
  showGraphText();
  showWorkers();
}

function showState(state) {
  find('#state').hidden = state === undefined;
  find('#state').className = `state ${state}`;
  say(find('#state'), state);
}

// Hides the element's paragraph if there is no text.
function showLine(selector, text) {
  say(find(selector), text);
  find(selector).closest('p, pre').hidden = !text;
}

function showProgress() {
  const mark = isOver(job) || job.state === 'Diverged' ? job.state : percent(job.progress);
  document.title = `${job.crash && !isOver(job) ? 'Crash, ' : ''}${mark} ${job.runName ?? job.name}`;
  say(find('#title'), job.runName ?? job.name);
  showLine('#describe code', job.describeCommand);
  say(find('#percent'), percent(job.progress));
  find('#bar').style.width = `${100 * (job.progress ?? 0)}%`;
  const epochs = [job.dataEpoch ?? 0, job.dataEpochs].map(exact.format);
  say(find('#epochs'), job.dataEpochs ? `epoch ${epochs.join(' of ')}` : '');
  showTime();
}

function showTime() {
  const left = isKnown(job.remainingSeconds) ? `, ${clock(job.remainingSeconds)} left` : '';
  say(find('#time'), took === undefined ? `${clock(age())} elapsed${left}` : `took ${clock(took)}`);
}

function showEnding() {
  const card = find('#ending');
  card.hidden = !isOver(job);
  if (card.hidden) return;
  card.className = `card banner ${job.state}`;
  const verb = { Succeeded: 'has succeeded', Failed: 'has failed', Stopped: 'was stopped' }[job.state];
  say(find('#ending h2'), `The job ${verb}`);
  showLine('#reason', job.message);
  const names = Object.keys(job.result ?? {});
  for (const row of rowsFor(find('#result'), names, () => make('div'))) {
    const name = row.dataset.key;
    if (row.children.length === 0) row.append(make('dt', name), make('dd'));
    say(row.lastChild, name === 'accuracy' ? percent(job.result[name]) : job.result[name]);
  }
  showLine('#checkpoint', job.checkpoint);
  showLine('#resume', job.resumeCommand);
}

// Only a run knows the error, and only of the workers on its own node.
function showCrash() {
  const { crash } = job;
  const failed = job.workers.failed ?? 0;
  find('#crash').hidden = !crash && !failed;
  say(find('#crash h2'), crash ? `Worker ${crash.pod} has crashed` : `Failed so far: ${counted(failed, 'worker')}`);
  showLine('#crash pre', crash?.error.trimEnd());
  showLine('#crash code', crash?.log);
}

function showWarnings() {
  const texts = [...new Set([!isOver(job) && job.message, ...(job.warnings ?? [])].filter(Boolean))];
  find('#warnings').hidden = texts.length === 0;
  rowsFor(find('#warnings'), texts, (text) => make('li', text));
}

function showGraphText() {
  const { members, desired } = job.workers;
  const edges = job.complete ? 'complete graph' : counted(job.edges.length, 'edge');
  const exchanges = `${figure(job.exchangesPerSecond)} ${job.algorithm === 'AllReduce' ? 'averages' : 'exchanges'}/s`;
  const bunches = graph.bunches.length > 0 ? ` in ${graph.bunches.length} groups` : '';
  const about = [job.algorithm, `${whole(members)} of ${counted(desired, 'worker')}${bunches}`, edges, exchanges];
  if (job.exchange) {
    const { encoding, everySteps, megabitsPerSecond } = job.exchange;
    const link = isKnown(megabitsPerSecond) ? ` over ${figure(megabitsPerSecond)} Mbit/s` : '';
    about.push(`${encoding} every ${everySteps === 1 ? 'step' : counted(everySteps, 'step')}${link}`);
  }
  say(find('#graph-about'), about.filter(Boolean).join(', '));
  const nobody = job.state === 'Suspended' ? 'The job is suspended.' : 'The workers are starting.';
  showLine('#nobody', Object.keys(job.members).length === 0 && !isOver(job) ? nobody : '');
}

// The table, and the buttons, which name the selected worker.
function showWorkers() {
  if (!job) return;
  const starting = (job.starting ?? []).map((pod) => [`pod ${pod}`, { pod, state: 'starting' }]);
  const all = new Map(isOver(job) ? [] : [...Object.entries(job.members), ...starting]);
  const wanted = find('#find').value.trim().toLowerCase();
  const matching = [...all.keys()].filter((id) => all.get(id).pod.toLowerCase().includes(wanted));
  find('#find').hidden = all.size <= 16 && wanted === '';
  say(find('#members-about'), matching.length > MOST_ROWS ? `${MOST_ROWS} of ${whole(matching.length)}` : '');
  for (const row of rowsFor(find('.members tbody'), matching.slice(0, MOST_ROWS), workerRow)) {
    fillWorker(row, all.get(row.dataset.key));
  }
  controls.show(job, job.members[graph.chosen]);
}

function workerRow(id) {
  const row = makeRow(['', 'number', 'number wide', 'number', 'number wide']);
  row.cells[0].append(make('span'), make('small', '', 'faint'));
  row.addEventListener('click', () => job.members[id]?.side && graph.choose(id));
  row.addEventListener('pointerenter', () => graph.look(id));
  row.addEventListener('pointerleave', () => graph.look(undefined));
  return row;
}

function fillWorker(row, worker) {
  const [name, state] = row.cells[0].children;
  name.className = `dot ${worker.state}`;
  say(name, worker.pod);
  say(state, stateText(worker) === 'training' ? '' : ` ${stateText(worker)}`);
  const texts = [figure(worker.samplesPerSecond), whole(worker.steps), figure(worker.loss), figure(worker.staleness)];
  texts.forEach((text, i) => say(row.cells[i + 1], text));
  row.classList.toggle('chosen', row.dataset.key === graph.chosen);
}

function showHealth() {
  const workers = (job.unhealthyWorkers ?? []).toReversed();
  find('.health').hidden = workers.length === 0;
  const keys = workers.map(({ member, reason }) => `${member} ${reason}`);
  rowsFor(find('.health tbody'), keys, () => makeRow(['', '', '', ''])).forEach((row, i) => {
    const { pod, node, state, reason, message } = workers[i];
    const texts = [pod, node || '–', state, message ? `${reason}: ${message}` : reason];
    texts.forEach((text, column) => say(row.cells[column], text));
  });
}

function showEvents() {
  const list = find('.events ol');
  find('.events').hidden = job.events.length === 0;
  const key = JSON.stringify(job.events);
  if (list.dataset.key === key) return;
  list.dataset.key = key;
  list.replaceChildren(
    ...job.events.toReversed().map(({ seconds, text, warning }) => {
      const item = make('li', '', warning ? 'warning' : '');
      item.append(make('time', clock(seconds)), make('span', text));
      return item;
    }),
  );
}

graph.onChoice = showWorkers;
find('#find').addEventListener('input', showWorkers);
setInterval(() => job && showTime(), 1000);
