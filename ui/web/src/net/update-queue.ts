/**
 * An update of a large map takes longer than a frame, so the map would stutter while the user moves it. This queue keeps updates until
 * the gesture pauses.
 */

/** Time without a movement after which a gesture counts as paused. */
const PAUSE_MS = 150;

/** Longest delay of an update, so that the map stays live during a long gesture. */
const DELAY_MAX_MS = 3000;

export class UpdateQueue {
  private readonly waiting: { update: () => void; sinceMs: number }[] = [];
  private timer: ReturnType<typeof setTimeout> | undefined;

  /** Runs an update now, or later if the user moves the map. Updates keep their order. */
  run(update: () => void): void {
    if (this.timer === undefined) update();
    else this.waiting.push({ update, sinceMs: performance.now() });
  }

  /** Call this for each movement. */
  delay(): void {
    clearTimeout(this.timer);
    if (performance.now() - (this.waiting[0]?.sinceMs ?? Infinity) > DELAY_MAX_MS) this.flush();
    this.timer = setTimeout(() => this.flush(), PAUSE_MS);
  }

  /** Drops the waiting updates. */
  clear(): void {
    this.waiting.length = 0;
  }

  private flush(): void {
    this.timer = undefined;
    for (const { update } of this.waiting.splice(0)) update();
  }
}
