// A job's charts: its curves by step, and its speed and workers by time. index.html loads uPlot.

import { clock, colors, figure, isKnown, isOver, make, percent, say, whole } from './text.js';

const FIGURES = [
  { name: 'samplesPerSecond', title: 'Samples per second', text: figure, read: (job) => job.samplesPerSecond },
  { name: 'members', title: 'Workers', text: whole, read: (job) => job.workers.members },
  { name: 'consensusDistance', title: 'Distance between models', text: figure, read: (job) => job.consensusDistance },
];
const CHANGES = { joined: 'good', left: 'left', lost: 'lost' }; // counts of workers, and the colours of their marks
const TIMES = [1, 2, 5, 10, 30].flatMap((count) => [count, 60 * count, 3600 * count]).sort((a, b) => a - b);
const STEPS = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((count) => count * 10 ** power)).flat();
const MOST_POINTS = 2000;
const BY_TIME = { key: 'time', text: clock, incrs: TIMES, at: (seconds) => clock(seconds) };
const BY_STEP = { key: 'step', text: figure, incrs: STEPS, at: (step) => `step ${whole(step)}` };

// One line. It shows its last value, or that under the pointer.
class Chart {
  // `axis`: BY_TIME or BY_STEP. `mark` draws behind the line.
  constructor({ title, text, axis, stepped = false, mark = () => {} }) {
    Object.assign(this, { title, text, axis, stepped, mark });
    this.card = make('section', '', 'card chart');
    this.value = make('output');
    this.value.ariaLive = 'off';
    this.about = make('span', '', 'faint');
    this.area = make('div', '', 'plot');
    this.area.role = 'img';
    const heading = make('div', '', 'heading');
    heading.append(make('h2', title), this.about, this.value);
    this.card.append(heading, this.area);
    this.sizes = new ResizeObserver(() => this.plot?.setSize(this.size));
    this.sizes.observe(this.area);
  }

  get size() {
    return { width: this.area.clientWidth, height: this.area.clientHeight };
  }

  remove() {
    this.sizes.disconnect();
    this.plot?.destroy();
    this.card.remove();
  }

  // `ys` may have null for what is unknown, and NaN.
  show(xs, ys, logarithmic = false) {
    Object.assign(this, { xs, ys, logarithmic });
    const drawn = ys.map((y) => (!Number.isFinite(y) ? null : logarithmic ? Math.log10(y) : y));
    if (this.plot) this.plot.setData([xs, drawn]);
    else this.plot = new uPlot(this.options(), [xs, drawn], this.area);
    const known = xs.keys().filter((i) => isKnown(ys[i])).toArray();
    const ends = known.length > 0 ? [known[0], known.at(-1)] : [];
    const values = ends.map((i) => `${this.text(ys[i])} at ${this.axis.at(xs[i])}`).join(' to ');
    this.area.ariaLabel = `${this.title}: ${values ? `from ${values}` : 'no values yet'}`;
    this.tell();
  }

  redraw() {
    this.plot?.destroy();
    this.plot = undefined;
    this.show(this.xs, this.ys, this.logarithmic);
  }

  tell() {
    const at = this.plot?.cursor.idx ?? this.xs.length - 1;
    say(this.value, this.text(this.ys[at]));
    const notes = [this.axis === BY_STEP && this.axis.at(this.xs[at]), this.logarithmic && 'log scale'];
    say(this.about, notes.filter(Boolean).join(', '));
  }

  range(low, high) {
    if (!isKnown(low)) return [0, 1];
    if (this.axis === BY_TIME) return [0, this.stepped ? high + 1 : high * 1.05 || 1];
    const margin = 0.05 * (high - low || Math.abs(high) || 1);
    return [low - margin, high + margin];
  }

  options() {
    const axis = { stroke: colors.faint, font: '11px system-ui', ticks: { show: false }, gap: 4 };
    const label = (value) => this.text(this.logarithmic ? 10 ** value : value).replace('.0%', '%');
    const labels = (_, all) => all.map(label).map((text, i, texts) => (text === texts[i - 1] ? '' : text));
    const line = { stroke: colors.training, width: 1.8 };
    if (this.axis === BY_TIME) Object.assign(line, { fill: `${colors.training}18`, points: { show: false } });
    if (this.stepped) line.paths = uPlot.paths.stepped({ align: 1 });
    return {
      ...this.size,
      legend: { show: false },
      padding: [8, null, 0, null],
      cursor: { y: false, drag: { x: false }, sync: { key: this.axis.key }, points: { size: 7 } },
      scales: { x: { time: false }, y: { range: (_, low, high) => this.range(low, high) } },
      axes: [
        { ...axis, size: 22, grid: { show: false }, incrs: this.axis.incrs, values: (_, all) => all.map(this.axis.text) },
        { ...axis, size: 50, space: 28, grid: { stroke: colors.line, width: 1 }, values: labels },
      ],
      series: [{}, line],
      hooks: { drawAxes: [this.mark], setCursor: [() => this.tell()] },
    };
  }
}

export class Charts {
  // They go before the last child of `place`.
  constructor(place) {
    this.place = place;
    this.curves = new Map(); // by name
    this.figures = [];
  }

  get all() {
    return [...this.curves.values(), ...this.figures];
  }

  clear() {
    for (const chart of this.all) chart.remove();
    this.curves.clear();
    this.figures = [];
  }

  redraw() {
    for (const chart of this.all) chart.redraw();
  }

  // `seconds`: the job's age.
  update(job, seconds) {
    this.showFigures(job, seconds);
    this.showCurves(job.curves ?? {});
  }

  showCurves(curves) {
    for (const [name, chart] of this.curves) {
      if (!(name in curves) && this.curves.delete(name)) chart.remove();
    }
    for (const [name, points] of Object.entries(curves)) {
      const steps = Object.keys(points).map(Number).sort((a, b) => a - b);
      const values = steps.map((step) => Number(points[step]));
      const chart = this.curves.get(name) ?? this.addCurve(name);
      if (String([steps, values]) === String([chart.xs, chart.ys])) continue;
      // Most of a loss's fall comes early, and would hide the rest.
      chart.show(steps, values, /loss/i.test(name) && !values.some((value) => value <= 0));
    }
  }

  addCurve(name) {
    const chart = new Chart({ title: name, text: name === 'test_accuracy' ? percent : figure, axis: BY_STEP });
    if (name === 'loss') this.place.prepend(chart.card);
    else this.figures[0].card.before(chart.card);
    this.curves.set(name, chart);
    return chart;
  }

  showFigures(job, seconds) {
    const isNew = this.history !== job.history || this.figures.length === 0;
    this.history = job.history;
    if (this.figures.length === 0) {
      const mark = (plot) => this.mark(plot);
      this.figures = FIGURES.map((kind) => new Chart({ ...kind, axis: BY_TIME, stepped: kind.name === 'members', mark }));
      this.place.lastElementChild.before(...this.figures.map((chart) => chart.card));
    }
    if ((!isOver(job) && this.addPoint(job, seconds)) || isNew) {
      this.figures.forEach((chart, i) => chart.show(this.history.seconds, this.history[FIGURES[i].name]));
    }
  }

  // Adds one where workers come and go, and otherwise up to a thousand. Returns whether it did.
  addPoint(job, seconds) {
    const { history } = this;
    const last = history.seconds.length - 1;
    const changed = Object.keys(CHANGES).some((name) => job.workers[name] !== history[name][last]);
    if (!changed && seconds < history.seconds[last] + Math.max(0.25, (seconds - history.seconds[0]) / 1000)) return false;
    history.seconds.push(seconds);
    for (const { name, read } of FIGURES) history[name].push(read(job) ?? null);
    for (const name of Object.keys(CHANGES)) history[name].push(job.workers[name]);
    if (last > MOST_POINTS) {
      for (const name of Object.keys(history)) history[name] = history[name].filter((_, i) => i % 2 === 0);
    }
    return true;
  }

  // A line where workers came or went.
  mark(plot) {
    const { ctx: pen, bbox } = plot;
    const { seconds } = this.history;
    pen.save();
    pen.lineWidth = devicePixelRatio;
    pen.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
    for (const [name, color] of Object.entries(CHANGES)) {
      const counts = this.history[name];
      pen.strokeStyle = colors[color];
      pen.beginPath();
      for (let i = 1; i < seconds.length; ++i) {
        if (counts[i] <= counts[i - 1]) continue;
        const x = Math.round(plot.valToPos(seconds[i], 'x', true));
        pen.moveTo(x, bbox.top);
        pen.lineTo(x, bbox.top + bbox.height);
      }
      pen.stroke();
    }
    pen.restore();
  }
}
