// The picture of a job's members and their exchanges.

import { colors, counted, figure, make, stateText, whole } from './text.js';

const SIDES = ['active', 'passive'];
const MOST_SINGLE = 100; // members that have a place of their own; more stand in bunches
const MOST_NAMED = 24;
const PULSE_SECONDS = 0.8;
const MOST_PULSES = 40; // that begin in a second
const REST_MS = 25; // before the next frame while nothing moves
const calm = matchMedia('(prefers-reduced-motion: reduce)');

const isIn = (member) => member.side !== undefined; // of the roster
const isGone = (member) => member.state === 'lost' || member.state === 'left';

// The value on its way to `target`, `seconds` later.
function towards(value, target, seconds) {
  const left = (target - value) * Math.exp(-seconds * 7);
  return Math.abs(left) < 0.02 ? target : target - left;
}

// A curve from `a` to `b` that bends towards the middle of the graph.
function bend(pen, a, b, middle) {
  pen.moveTo(a.x, a.y);
  pen.quadraticCurveTo(...between(a, b, middle), b.x, b.y);
}

function between(a, b, middle) {
  const part = 0.35;
  return ['x', 'y'].map((axis) => ((a[axis] + b[axis]) / 2) * (1 - part) + middle[axis] * part);
}

// Where a pulse is, `part` of the way along that curve.
function along(a, b, middle, part) {
  const [x, y] = between(a, b, middle);
  const rest = 1 - part;
  return [
    rest * rest * a.x + 2 * rest * part * x + part * part * b.x,
    rest * rest * a.y + 2 * rest * part * y + part * part * b.y,
  ];
}

// Places on half an ellipse, at equal distances along it, and how far they are apart.
function spread(count, wide, high) {
  const half = 0.93 * Math.PI;
  const steps = 180;
  const angleAt = (step) => half * (step / steps - 0.5);
  const far = [0]; // along the ellipse, at each step
  for (let i = 0; i < steps; ++i) {
    const angle = angleAt(i + 0.5);
    far.push(far[i] + (half / steps) * Math.hypot(wide * Math.sin(angle), high * Math.cos(angle)));
  }
  const apart = far[steps] / count;
  const places = Array.from({ length: count }, (_, i) => {
    const wanted = (i + 0.5) * apart;
    const step = far.findIndex((value) => value >= wanted);
    const angle = angleAt(step - (far[step] - wanted) / (far[step] - far[step - 1]));
    return [wide * Math.cos(angle), high * Math.sin(angle)];
  });
  return { apart, places };
}

// The key of the curve between two members, or between their bunches.
const keyOf = (a, b) => [a, b].map((node) => (node.bunch ?? node).id).join('-');

// Members on a ring, active ones on its left and passive ones on its right. An edge lights up when
// its members have exchanged.
export class Graph {
  constructor(canvas, tip) {
    this.canvas = canvas;
    this.tip = tip;
    // Three layers. Edges and members are drawn again only when they change.
    this.layers = [...canvas.parentElement.querySelectorAll('canvas')];
    [this.edges, this.lights, this.pen] = this.layers.map((layer) => layer.getContext('2d'));
    this.onChoice = () => {};
    this.clear();
    new ResizeObserver(() => this.resize()).observe(canvas);
    canvas.addEventListener('pointermove', (event) => this.look(this.at(event)));
    canvas.addEventListener('pointerleave', () => this.look(undefined));
    canvas.addEventListener('click', (event) => this.choose(this.at(event)));
    canvas.addEventListener('keydown', (event) => this.step(event));
  }

  clear() {
    this.nodes = new Map(); // by id: where a member is, and where it belongs
    this.bunches = [];
    this.links = new Map(); // curves between nodes or bunches
    this.neighbours = new Map(); // sets of ids
    this.pulses = [];
    this.due = 0; // pulses to begin
    this.counted = new Map(); // exchanges with each neighbour, by member
    this.exchanged = []; // pairs of members, one for each exchange that is still to be shown
    this.job = undefined;
    this.wiring = undefined;
    this.looked = undefined;
    this.chosen = undefined;
    this.room = 40; // from one member to the next
  }

  // Whose neighbourhood and figures are shown.
  get focus() {
    return this.looked ?? this.chosen;
  }

  resize() {
    this.width = this.canvas.clientWidth;
    this.height = this.canvas.clientHeight;
    for (const canvas of this.layers) {
      canvas.width = this.width * devicePixelRatio;
      canvas.height = this.height * devicePixelRatio;
      canvas.getContext('2d').scale(devicePixelRatio, devicePixelRatio);
    }
    this.place();
    for (const node of this.nodes.values()) Object.assign(node, { x: node.toX, y: node.toY });
    this.wake();
  }

  update(job) {
    this.note(job);
    this.job = job;
    for (const id of this.nodes.keys()) {
      if (id in job.members) continue;
      this.nodes.delete(id);
      this.counted.delete(id);
    }
    let moved = false;
    for (const [id, member] of Object.entries(job.members)) {
      const node = this.nodes.get(id) ?? { id, radius: 0 };
      const side = member.side ?? (isGone(member) ? node.side : undefined);
      moved ||= node.side !== side || node.state !== member.state;
      if (isGone(member) && node.x !== undefined && !isGone(node.member)) this.expel(node);
      Object.assign(node, { member, side, state: member.state });
      this.nodes.set(id, node);
    }
    if (this.chosen !== undefined && !isIn(job.members[this.chosen] ?? {})) this.choose(undefined);
    const wiring = `${job.epoch} ${this.nodes.size}`;
    if (moved || wiring !== this.wiring) {
      this.stale = true;
      this.wiring = wiring;
      this.group();
      this.connect();
      this.place();
    }
    this.size();
    this.canvas.dataset.members = [...this.nodes.values()].filter((node) => isIn(node.member)).length;
    this.look(this.looked);
    this.run();
  }

  // The exchanges since the last update; some of them, if there are more than can be shown.
  note(job) {
    const active = Object.entries(job.members).filter(([, member]) => member.side === 'active');
    // With AllReduce all members average at once, and the edges are drawn by lot.
    this.told = job.algorithm !== 'AllReduce';
    for (const [id, { exchangedWith = {} }] of this.told ? active : []) {
      const before = this.counted.get(id);
      this.counted.set(id, { ...exchangedWith }); // updates change the job in place
      for (const other of before ? Object.keys(exchangedWith) : []) {
        const more = Math.min(MOST_PULSES, exchangedWith[other] - (before[other] ?? 0));
        for (let i = 0; i < more; ++i) {
          const { length } = this.exchanged;
          this.exchanged[length < 2 * MOST_PULSES ? length : Math.floor(Math.random() * length)] = [id, other];
        }
      }
    }
  }

  // Out of the ring, which closes behind it.
  expel(node) {
    node.toX = node.x + (node.x - this.middle.x) * 0.16;
    node.toY = node.y + (node.y - this.middle.y) * 0.16;
  }

  membersOn(side) {
    return [...this.nodes.values()].filter((node) => node.member.side === side);
  }

  // A member stays in its bunch as long as there are as many bunches.
  group() {
    const sides = SIDES.map((side) => this.membersOn(side));
    const most = Math.max(...sides.map((nodes) => nodes.length));
    const single = sides[0].length + sides[1].length <= MOST_SINGLE;
    const wanted = single ? 0 : Math.round(Math.sqrt(most) / 2.4);
    if (single || this.bunches.length === 0 || Math.abs(wanted - this.bunches.length / 2) > 1) {
      this.bunches = SIDES.flatMap((side) => Array.from({ length: wanted }, () => ({ side })));
      this.bunches.forEach((bunch, i) => {
        bunch.id = `bunch ${i}`;
      });
      for (const node of this.nodes.values()) node.bunch = undefined;
    }
    for (const bunch of this.bunches) bunch.nodes = [];
    for (const node of sides.flat()) node.bunch?.nodes.push(node);
    for (const node of single ? [] : sides.flat()) {
      if (node.bunch?.side === node.side) continue;
      const others = this.bunches.filter((bunch) => bunch.side === node.side);
      node.bunch = others.reduce((least, bunch) => (bunch.nodes.length < least.nodes.length ? bunch : least));
      node.bunch.nodes.push(node);
    }
  }

  connect() {
    const { complete, edges } = this.job;
    const [active, passive] = SIDES.map((side) => this.membersOn(side).map((node) => node.id));
    const sets = [new Set(active), new Set(passive)];
    this.neighbours.clear();
    active.forEach((id) => this.neighbours.set(id, complete ? sets[1] : new Set()));
    passive.forEach((id) => this.neighbours.set(id, complete ? sets[0] : new Set()));
    for (const [a, b] of complete ? [] : edges) {
      this.neighbours.get(String(a))?.add(String(b));
      this.neighbours.get(String(b))?.add(String(a));
    }
    for (const link of this.links.values()) link.count = 0;
    for (const id of active) {
      for (const other of this.neighbours.get(id)) this.link(this.nodes.get(id), this.nodes.get(other));
    }
  }

  link(from, to) {
    if (from === undefined || to === undefined) return;
    const key = keyOf(from, to);
    const link = this.links.get(key) ?? { light: 0 };
    Object.assign(link, { a: from.bunch ?? from, b: to.bunch ?? to, count: link.count + 1 || 1 });
    this.links.set(key, link);
  }

  // Sets where each member belongs.
  place() {
    if (!this.job || !this.width) return;
    const named = this.nodes.size <= MOST_NAMED;
    const margin = this.bunches.length > 0 ? 46 : named ? 40 : 26;
    this.middle = { x: this.width / 2, y: this.height / 2 };
    const high = this.height / 2 - margin;
    const wide = Math.min(this.width / 2 - margin - (named ? 22 : 0), high * 1.5);
    for (const side of SIDES) {
      const on = this.bunches.length > 0 ? this.bunches.filter((bunch) => bunch.side === side) : this.membersOn(side);
      if (on.length === 0) continue;
      const { apart, places } = spread(on.length, wide, high);
      const way = side === 'active' ? -1 : 1;
      on.forEach((place, i) => {
        Object.assign(place, { toX: this.middle.x + way * places[i][0], toY: this.middle.y + places[i][1] });
      });
      this.room = apart;
    }
    const radius = 0.46 * Math.min(this.room, 96);
    for (const bunch of this.bunches) this.fill(bunch, radius);
    // Those that copy their model wait below.
    const waiting = [...this.nodes.values()].filter((node) => node.side === undefined);
    waiting.forEach((node, i) => {
      const x = this.middle.x + (i - (waiting.length - 1) / 2) * Math.min(34, this.width / (waiting.length + 1));
      Object.assign(node, { toX: x, toY: this.height - 18 });
    });
    for (const node of this.nodes.values()) {
      if (node.x === undefined) Object.assign(node, { x: node.toX ?? this.middle.x, y: node.toY ?? this.middle.y });
      node.toX ??= node.x;
      node.toY ??= node.y;
    }
  }

  // As the grapes of a bunch: each turned by the golden angle from the last.
  fill(bunch, radius) {
    Object.assign(bunch, { x: bunch.toX, y: bunch.toY });
    const gap = radius / Math.sqrt(bunch.nodes.length);
    bunch.nodes.forEach((node, i) => {
      const [far, angle] = [gap * Math.sqrt(i + 0.5), i * 2.39996];
      Object.assign(node, { toX: bunch.toX + far * Math.cos(angle), toY: bunch.toY + far * Math.sin(angle) });
    });
    this.room = gap * 1.75;
  }

  // By speed, beside the member in the middle.
  size() {
    const rates = [...this.nodes.values()].map((node) => node.member.samplesPerSecond ?? 0).sort((a, b) => a - b);
    const middle = rates[Math.floor(rates.length / 2)] || 1;
    const full = Math.min(15, this.room * 0.4);
    for (const node of this.nodes.values()) {
      const latest = (node.member.samplesPerSecond ?? middle) / middle;
      const pace = (node.speed ?? latest) * 0.8 + latest * 0.2; // one report says little
      node.speed = pace;
      node.pace = Math.min(1, pace);
      const radius = full * Math.min(1.3, Math.max(0.55, Math.sqrt(pace)));
      if (Math.abs(radius / node.toRadius - 1) < 0.05) continue; // rates always vary a little
      node.toRadius = radius;
      this.stale = true;
    }
  }

  wake() {
    this.stale = true;
    this.run();
  }

  run() {
    clearTimeout(this.timer);
    this.asked ??= requestAnimationFrame((now) => this.frame(now / 1000));
  }

  // Draws as often as the screen does while members move, and less often while only edges light up.
  frame(now) {
    this.asked = undefined;
    if (!this.job || !this.width) return;
    const passed = Math.min(0.1, now - (this.drawn ?? now));
    this.drawn = now;
    if (this.stale) {
      this.stale = this.move(calm.matches ? Infinity : passed);
      this.draw();
    }
    if (!calm.matches) this.beginPulses(passed, now);
    this.drawPulses(now);
    if (this.stale) {
      this.run();
    } else if (this.pulses.length > 0 || this.job.exchangesPerSecond > 0) {
      this.timer = setTimeout(() => this.run(), REST_MS);
    }
  }

  // Whether anything is still on its way.
  move(passed) {
    let moving = false;
    for (const node of this.nodes.values()) {
      node.x = towards(node.x, node.toX, passed);
      node.y = towards(node.y, node.toY, passed);
      node.radius = towards(node.radius, node.toRadius, passed);
      moving ||= node.x !== node.toX || node.y !== node.toY || node.radius !== node.toRadius;
    }
    for (const [key, link] of this.links) {
      const target = link.count > 0 ? 1 : 0;
      link.light = towards(link.light, target, passed);
      moving ||= link.light !== target;
      if (target === 0 && link.light === 0) this.links.delete(key);
    }
    return moving;
  }

  beginPulses(passed, now) {
    const links = [...this.links.values()];
    this.due += passed * Math.min(MOST_PULSES, 2 * links.length, this.job.exchangesPerSecond ?? 0);
    for (; this.due >= 1; --this.due) {
      const link = this.told ? this.takeExchange() : this.drawLink(links);
      if (link?.count > 0) this.pulses.push({ link, begun: now });
    }
  }

  takeExchange() {
    const [pair] = this.exchanged.splice(Math.floor(Math.random() * this.exchanged.length), 1);
    const [a, b] = (pair ?? []).map((id) => this.nodes.get(id));
    return a && b && this.links.get(keyOf(a, b));
  }

  // Undefined more often if its members are slow.
  drawLink(links) {
    const link = links[Math.floor(Math.random() * links.length)];
    return Math.random() < (link.a.pace ?? 1) * (link.b.pace ?? 1) ? link : undefined;
  }

  drawEdges() {
    const pen = this.edges;
    pen.clearRect(0, 0, this.width, this.height);
    pen.strokeStyle = colors.edge;
    const most = Math.max(...[...this.links.values()].map((link) => link.count));
    const light = Math.min(0.55, Math.max(0.16, 2.2 / Math.sqrt(this.links.size)));
    for (const link of this.links.values()) {
      pen.globalAlpha = light * link.light;
      pen.lineWidth = this.bunches.length > 0 ? 0.5 + (2 * link.count) / most : 1.2;
      pen.beginPath();
      bend(pen, link.a, link.b, this.middle);
      pen.stroke();
    }
  }

  draw() {
    const { pen, focus } = this;
    this.canvas.parentElement.classList.toggle('focused', focus !== undefined);
    this.drawEdges();
    if (focus) this.drawNeighbourhood(this.nodes.get(focus));
    pen.clearRect(0, 0, this.width, this.height);
    this.drawNodes(focus);
    if (this.nodes.size <= MOST_NAMED) this.drawNames();
    pen.globalAlpha = 1;
  }

  // Both models go to the other side.
  drawPulses(now) {
    const pen = this.lights;
    pen.clearRect(0, 0, this.width, this.height);
    this.pulses = this.pulses.filter(({ link, begun }) => now - begun < PULSE_SECONDS && link.count > 0);
    pen.strokeStyle = pen.fillStyle = colors.glow;
    pen.lineWidth = 1.6;
    for (const { link, begun } of this.pulses) {
      const part = (now - begun) / PULSE_SECONDS;
      pen.globalAlpha = 0.65 * Math.sin(Math.PI * part);
      pen.beginPath();
      bend(pen, link.a, link.b, this.middle);
      pen.stroke();
      pen.globalAlpha = Math.min(1, 3 * Math.sin(Math.PI * part));
      for (const place of [part, 1 - part]) {
        pen.beginPath();
        pen.arc(...along(link.a, link.b, this.middle, place), 2.6, 0, 2 * Math.PI);
        pen.fill();
      }
    }
  }

  drawNeighbourhood(node) {
    const pen = this.edges;
    pen.globalAlpha = 0.9;
    pen.strokeStyle = colors.training;
    pen.lineWidth = 1.5;
    pen.beginPath();
    for (const id of this.neighbours.get(node.id) ?? []) bend(pen, node, this.nodes.get(id), this.middle);
    pen.stroke();
  }

  drawNodes(focus) {
    const { pen } = this;
    const near = this.neighbours.get(focus);
    for (const node of this.nodes.values()) {
      const gone = isGone(node.member);
      const alpha = gone ? 0.6 : !focus || node.id === focus || near?.has(node.id) ? 1 : 0.35;
      pen.globalAlpha = 1;
      pen.fillStyle = colors.card; // no edge shines through
      pen.beginPath();
      pen.arc(node.x, node.y, node.radius, 0, 2 * Math.PI);
      if (alpha < 1) pen.fill();
      pen.globalAlpha = alpha;
      pen.fillStyle = colors[node.state];
      pen.fill();
      if (node.radius > 5 && !gone) this.drawShine(node);
      if (node.id !== focus && !(near?.has(node.id) && this.bunches.length > 0)) continue;
      pen.strokeStyle = colors.ink;
      pen.lineWidth = node.id === focus ? 2 : 1;
      pen.stroke();
    }
  }

  drawShine(node) {
    const { pen } = this;
    pen.fillStyle = '#ffffff38';
    pen.beginPath();
    pen.arc(node.x - node.radius * 0.3, node.y - node.radius * 0.35, node.radius * 0.36, 0, 2 * Math.PI);
    pen.fill();
    pen.beginPath();
    pen.arc(node.x, node.y, node.radius, 0, 2 * Math.PI);
  }

  drawNames() {
    const { pen } = this;
    pen.font = '12px system-ui, sans-serif';
    pen.fillStyle = colors.faint;
    pen.globalAlpha = 1;
    pen.textBaseline = 'middle';
    for (const node of this.nodes.values()) {
      const way = node.side === undefined ? 0 : node.x < this.middle.x ? -1 : 1;
      pen.textAlign = { '-1': 'right', 0: 'center', 1: 'left' }[way];
      const name = node.member.pod.replace(`${this.job.name}-`, '');
      pen.fillText(name, node.x + way * (node.radius + 7), node.y - (way === 0 ? node.radius + 9 : 0));
    }
  }

  // The member's id at the pointer.
  at({ offsetX, offsetY }) {
    let [nearest, least] = [undefined, 8];
    for (const node of this.nodes.values()) {
      const far = Math.hypot(node.x - offsetX, node.y - offsetY) - node.radius;
      if (far < least) [nearest, least] = [node.id, far];
    }
    return nearest;
  }

  look(id) {
    const before = this.focus;
    this.looked = this.nodes.has(id) ? id : undefined;
    this.canvas.classList.toggle('over', this.looked !== undefined);
    this.show(before);
  }

  choose(id) {
    const before = this.focus;
    this.chosen = id === this.chosen ? undefined : id;
    this.onChoice();
    this.show(before);
  }

  show(before) {
    const node = this.nodes.get(this.focus);
    this.tip.hidden = node === undefined;
    if (node) this.tell(node);
    if (this.focus !== before) this.wake();
  }

  tell(node) {
    const { member } = node;
    const facts = { state: stateText(member) };
    if (isIn(member)) {
      facts.side = `${member.side}, ${counted(this.neighbours.get(node.id)?.size ?? 0, 'neighbour')}`;
      facts['samples/s'] = figure(member.samplesPerSecond);
      facts.step = whole(member.steps);
      facts.loss = figure(member.loss);
      facts.staleness = figure(member.staleness);
    }
    Object.assign(facts, { device: member.device, address: member.address });
    const list = make('dl');
    for (const [name, value] of Object.entries(facts)) {
      if (value) list.append(make('dt', name), make('dd', value));
    }
    this.tip.replaceChildren(make('strong', member.pod), list);
    const x = node.x < this.middle.x ? node.x + 22 : node.x - 22 - this.tip.offsetWidth;
    const y = Math.min(Math.max(0, node.y - 30), this.height - this.tip.offsetHeight);
    this.tip.style.transform = `translate(${Math.max(0, Math.min(x, this.width - this.tip.offsetWidth))}px, ${Math.max(0, y)}px)`;
  }

  step(event) {
    const way = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 }[event.key];
    const ids = SIDES.flatMap((side) => this.membersOn(side)).map((node) => node.id);
    if (way && ids.length > 0) {
      event.preventDefault();
      this.look(ids[(ids.indexOf(this.looked) + way + ids.length) % ids.length]);
    }
    if (event.key === 'Enter') this.choose(this.looked);
    if (event.key === 'Escape') {
      this.look(undefined);
      this.choose(undefined);
    }
  }
}
