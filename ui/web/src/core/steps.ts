/**
 * An update of a large map takes longer than a frame. So long computations are generators, which yield after each short step. The
 * browser draws frames and handles input between the steps.
 */

/** A computation that can pause at each `yield`, and returns a `T`. */
export type Steps<T = void> = Generator<typeof NEW_SLICE | undefined, T>;

/** Number of items in one step. */
const STEP_ITEMS = 128;

/** Time after which a job pauses. A frame has 16 ms, and drawing needs the rest. */
const SLICE_MS = 4;

/** Yield this before a long step that cannot be divided. The step then starts a new slice. */
export const NEW_SLICE = true;

/** Calls `visit` for each item and its index. */
export function* each<T>(items: Iterable<T>, visit: (item: T, index: number) => void): Steps {
  let index = 0;
  for (const item of items) {
    visit(item, index);
    if (++index % STEP_ITEMS === 0) yield;
  }
}

function* withResult<T>(job: Steps<T>, onResult: (result: T) => void): Steps {
  onResult(yield* job);
}

/** Runs jobs one after another, in the order in which they were added. No job starts before the one before it has ended. */
export class JobQueue {
  private readonly jobs: Steps[] = [];
  /** Browsers delay timers in hidden tabs by up to a minute. They do not delay messages. */
  private readonly channel = new MessageChannel();

  constructor() {
    this.channel.port1.onmessage = () => this.runSlice();
  }

  /** Each job starts in a new task, so the page has already reacted to the result of the job before it. */
  add(job: Steps): void {
    if (this.jobs.push(job) === 1) this.channel.port2.postMessage(0);
  }

  /** Adds a job, and returns its result. */
  run<T>(job: Steps<T>): Promise<T> {
    return new Promise((resolve) => this.add(withResult(job, resolve)));
  }

  private runSlice(): void {
    const endMs = performance.now() + SLICE_MS;
    try {
      let step: IteratorResult<unknown> | undefined;
      do step = this.jobs[0]?.next();
      while (step?.done === false && step.value !== NEW_SLICE && performance.now() < endMs);
      if (step?.done) this.jobs.shift();
    } finally {
      // A generator that has thrown an error returns `done` at its next call, so the queue continues.
      if (this.jobs.length > 0) this.channel.port2.postMessage(0);
    }
  }
}
