import { expect, test, vi } from "vitest";
import { UpdateQueue } from "../src/net/update-queue";

test("updates wait for a pause in a gesture, but at most three seconds", () => {
  vi.useFakeTimers();
  const queue = new UpdateQueue();
  let applied = "";
  const receive = (name: string): void => queue.run(() => (applied += name));
  const moveFor = (ms: number): void => {
    for (let passed = 0; passed < ms; passed += 20) {
      queue.delay();
      vi.advanceTimersByTime(20);
    }
  };
  receive("a");
  moveFor(20);
  receive("b");
  receive("c");
  moveFor(2900);
  expect(applied).toBe("a");
  moveFor(200);
  receive("d");
  expect(applied).toBe("abc");
  vi.advanceTimersByTime(150);
  expect(applied).toBe("abcd");
});
