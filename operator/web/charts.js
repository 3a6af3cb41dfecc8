// A job's charts. index.html loads uPlot.

import { clock, colors, figure, isKnown, make, percent, say, whole } from './text.js';

const FIGURES = [
  { name: 'loss', title: 'Loss', text: figure, read: (of) => of.loss },
  { name: 'accuracy', title: 'Test accuracy', text: percent, read: (of) => of.accuracy },
  { name: 'samplesPerSecond', title: 'Samples per second', text: figure, read: (of) => of.samplesPerSecond },
  { name: 'members', title: 'Workers', text: whole, read: (of) => of.workers.members },
  { name: 'consensusDistance', title: 'Distance between models', text: figure, read: (of) => of.consensusDistance },
];
const CHANGES = { joined: 'good', left: 'left', lost: 'lost' }; // counts of members, and the colours of their marks
const TIMES = [1, 2, 5, 10, 30].flatMap((count) => [count, 60 * count, 3600 * count]).sort((a, b) => a - b);
const MOST_POINTS = 2000;

// One chart for each figure. All show the same time, and the value under the pointer.
export class Charts {
  constructor(place) {
    this.charts = FIGURES.map((kind) => {
      const card = make('section', '', 'card chart');
      const heading = make('div', '', 'heading');
      const chart = { kind, value: make('output'), plot: make('div', '', 'plot') };
      heading.append(make('h2', kind.title), chart.value);
      card.append(heading, chart.plot);
      place.lastElementChild.before(card);
      new ResizeObserver(() => chart.drawn?.setSize(this.sizeOf(chart))).observe(chart.plot);
      return chart;
    });
  }

  sizeOf(chart) {
    return { width: chart.plot.clientWidth, height: chart.plot.clientHeight };
  }

  open(history) {
    this.history = history;
    this.draw();
  }

  draw() {
    for (const chart of this.charts) {
      chart.drawn?.destroy();
      chart.drawn = this.history && new uPlot(this.options(chart), this.columns(chart), chart.plot);
    }
  }

  columns(chart) {
    return [this.history.seconds, this.history[chart.kind.name]];
  }

  options(chart) {
    const { name, text } = chart.kind;
    const axis = { stroke: colors.faint, font: '11px system-ui', ticks: { show: false }, gap: 4 };
    const time = { ...axis, size: 22, grid: { show: false }, incrs: TIMES };
    const scale = { ...axis, size: 42, space: 34, grid: { stroke: colors.line, width: 1 } };
    const line = { stroke: colors.training, width: 1.8, fill: `${colors.training}18` };
    if (name === 'members') line.paths = uPlot.paths.stepped({ align: 1 });
    return {
      ...this.sizeOf(chart),
      legend: { show: false },
      padding: [8, null, 0, null],
      cursor: { y: false, drag: { x: false }, sync: { key: 'job' }, points: { size: 7 } },
      scales: { x: { time: false }, y: { range: (_, low, high) => this.range(name, low, high) } },
      axes: [
        { ...time, values: (_, all) => all.map(clock) },
        { ...scale, values: (_, all) => all.map((value) => text(value).replace('.0%', '%')) },
      ],
      series: [{}, { ...line, spanGaps: true, points: { show: false } }],
      hooks: { drawAxes: [(plot) => this.mark(plot)], setCursor: [() => this.tell(chart)] },
    };
  }

  range(name, low, high) {
    if (!isKnown(low)) return [0, 1];
    if (name === 'members') return [0, high + 1];
    if (name === 'accuracy') return [Math.max(0, low - 0.02), Math.min(1, high + 0.02)];
    return [0, high * 1.05 || 1];
  }

  // A line where members came or went.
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

  // Adds a point where members come and go, and otherwise up to a thousand of them.
  update(of, seconds) {
    this.job = of;
    const { history } = this;
    const last = history.seconds.length - 1;
    const changed = Object.keys(CHANGES).some((name) => of.workers[name] !== history[name][last]);
    const apart = Math.max(0.25, (seconds - history.seconds[0]) / 1000);
    if (last < 0 || changed || seconds >= history.seconds[last] + apart) {
      history.seconds.push(seconds);
      for (const { name, read } of FIGURES) history[name].push(read(of) ?? null);
      for (const name of Object.keys(CHANGES)) history[name].push(of.workers[name]);
      if (last > MOST_POINTS) {
        for (const name of Object.keys(history)) history[name] = history[name].filter((_, i) => i % 2 === 0);
      }
      for (const chart of this.charts) chart.drawn.setData(this.columns(chart));
    }
    this.charts.forEach((chart) => this.tell(chart));
  }

  tell(chart) {
    const at = chart.drawn?.cursor.idx;
    const past = isKnown(at) ? this.history[chart.kind.name][at] : undefined;
    say(chart.value, chart.kind.text(past ?? (this.job && chart.kind.read(this.job))));
  }
}
