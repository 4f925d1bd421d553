/** The order of rows and boxes. It does not follow the values, because these change every few seconds. */
import type { Usage } from "./usage";

/** Maximum number of remembered values. When there are more, the order starts again. */
const VALUES_MAX = 100_000;

/** Sorts by the first value that each node had, the largest first. */
export class FirstOrder {
  private readonly values = new Map<string, number>();

  /** What is outside of containers is always last. Nodes without a value come before it, and move once when they get one. */
  sorted(usages: readonly Usage[]): Usage[] {
    if (this.values.size > VALUES_MAX) this.values.clear();
    return usages
      .map((usage) => ({ usage, first: this.firstValueOf(usage) }))
      .sort((a, b) => b.first - a.first || (a.usage.id < b.usage.id ? -1 : 1))
      .map(({ usage }) => usage);
  }

  /** Sorts the parts on all levels. */
  withSortedParts(usage: Usage): Usage {
    return { ...usage, parts: this.sorted(usage.parts).map((part) => this.withSortedParts(part)) };
  }

  private firstValueOf({ id, kind, value }: Usage): number {
    if (kind === "outside") return -2;
    if (value !== null && !this.values.has(id)) this.values.set(id, value);
    return this.values.get(id) ?? -1;
  }
}
