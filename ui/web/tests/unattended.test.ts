import { afterEach, expect, test, vi } from "vitest";
import { keepAwake, RECOVER_INTERVAL_MS, reloadWhenAccepted } from "../src/features/screens/unattended";

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test("a broken screen is loaded again only when the peer accepts its token", async () => {
  vi.useFakeTimers();
  const reload = vi.fn();
  vi.stubGlobal("location", { reload });
  const responses = [
    () => Promise.reject(new TypeError("no peer")),
    () => Promise.resolve(new Response("{}", { status: 401 })),
    () => Promise.resolve(new Response("{}")),
  ];
  vi.stubGlobal("fetch", () => responses.shift()?.());
  reloadWhenAccepted("token");
  await vi.advanceTimersByTimeAsync(2 * RECOVER_INTERVAL_MS);
  expect([responses.length, reload.mock.calls.length]).toEqual([1, 0]);
  await vi.advanceTimersByTimeAsync(RECOVER_INTERVAL_MS);
  await vi.waitFor(() => expect(reload).toHaveBeenCalledOnce());
});

test("a wake lock that arrives after the end of the kiosk mode is released", async () => {
  const release = vi.fn();
  vi.stubGlobal("navigator", { wakeLock: { request: () => Promise.resolve({ release }) } });
  keepAwake()();
  await vi.waitFor(() => expect(release).toHaveBeenCalledOnce());
});
