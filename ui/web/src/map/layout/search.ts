/** Finds the cheapest way on the routing grid, with the A* search. */
import { at, type StepCounter } from "./geometry";
import { STEP_COST, type RoutingGrid } from "./routing-grid";

/** A point of the grid where a way can begin or end, and the cost of using it. */
export interface Gate {
  point: number;
  /** The axis along which the way passes the gate: 0 is horizontal, 1 is vertical. */
  axis: number;
  cost: number;
}

const BEND_COST = 35;

/** Maximum number of states that all searches on a map visit together. This takes about half a second. */
const VISITS_MAX = 4_000_000;

/** The costs of a state that is not reached yet, and of a state that is finished. */
const UNREACHED = 1e9;
const VISITED = -1;

/** A state of the search is a point and the axis along which the way reached it: `2 * point + axis`. */
export class Search {
  /** The lowest known cost of each state, and the state before it. */
  private readonly costs: Int32Array;
  private readonly before: Int32Array;
  /** The states to visit, by the estimated cost of their whole way in steps. This bucket queue is faster than a heap. */
  private buckets: (number[] | undefined)[] = [];
  private lowest = 0;
  /** The states that the last search has reached. Only these are reset, so a short way is fast on a large map too. */
  private reached: number[] = [];
  private visits = 0;
  /** The place of the goal. */
  private column = 0;
  private row = 0;

  /** `greed` is the weight of the remaining distance. Above 1, the search is faster but may miss the cheapest way. */
  constructor(
    private readonly grid: RoutingGrid,
    private readonly greed: number,
    private readonly counter: StepCounter,
  ) {
    this.costs = new Int32Array(2 * grid.size).fill(UNREACHED);
    this.before = new Int32Array(2 * grid.size);
  }

  /** The points of a way for the selected edge of the grid. `goals` are around `target`. Empty if no way is found. */
  find(starts: readonly Gate[], goals: readonly Gate[], target: number): number[] {
    this.reset(target);
    for (const { point, axis, cost } of starts) this.reach(2 * point + axis, cost, -1);
    const ends = goals.map(({ point }) => point);
    while (this.visits++ < VISITS_MAX) {
      const state = this.next();
      if (state === undefined) break;
      if (state < 0) return this.wayTo(~state);
      const cost = this.costs[state] ?? VISITED;
      if (cost === VISITED) continue;
      if (ends.includes(state >> 1)) this.finish(state, cost, at(goals, ends.indexOf(state >> 1)));
      this.visit(state, cost);
    }
    return [];
  }

  private reset(target: number): void {
    for (const state of this.reached) this.costs[state] = UNREACHED;
    this.reached = [];
    this.buckets = [];
    this.column = target % this.grid.columns;
    this.row = Math.floor(target / this.grid.columns);
  }

  private visit(state: number, cost: number): void {
    this.counter.steps += 1;
    this.costs[state] = VISITED;
    for (let direction = 0; direction < 4; direction++) {
      const axis = direction & 1;
      const point = (state >> 1) + (axis ? this.grid.columns : 1) * (direction < 2 ? 1 : -1);
      const known = this.costs[2 * point + axis] ?? VISITED;
      const turned = axis === (state & 1) ? cost : cost + BEND_COST;
      if (known <= turned || !this.grid.isOpen(point)) continue;
      const total = turned + this.grid.costOf(point);
      if (total < known) this.reach(2 * point + axis, total, state);
    }
  }

  private reach(state: number, cost: number, previous: number): void {
    this.reached.push(state);
    this.costs[state] = cost;
    this.before[state] = previous;
    this.enqueue(state, cost, state >> 1);
  }

  /** Adds a complete way to the queue. The queue stores it as the negative number `~state`. */
  private finish(state: number, cost: number, goal: Gate): void {
    this.enqueue(~state, cost + goal.cost + (goal.axis === (state & 1) ? 0 : BEND_COST), goal.point);
  }

  private enqueue(entry: number, cost: number, point: number): void {
    const { columns } = this.grid;
    const rest = Math.abs((point % columns) - this.column) + Math.abs(((point / columns) | 0) - this.row);
    const bucket = (cost / STEP_COST + this.greed * rest) | 0;
    (this.buckets[bucket] ??= []).push(entry);
    if (bucket < this.lowest) this.lowest = bucket;
  }

  private next(): number | undefined {
    while (this.lowest < this.buckets.length && !this.buckets[this.lowest]?.length) this.lowest += 1;
    return this.buckets[this.lowest]?.pop();
  }

  private wayTo(last: number): number[] {
    const way: number[] = [];
    for (let state = last; state >= 0; state = this.before[state] ?? -1) way.push(state >> 1);
    return way.reverse();
  }
}
