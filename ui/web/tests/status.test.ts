import { expect, test } from "vitest";
import { statusOf } from "../src/core/model/status";
import { node } from "./fixtures";

test("containers that do not run show their state", () => {
  const cases: [string, string, string][] = [
    ["", "running", ""],
    ["Running", "running", ""],
    ["Restarting", "running", ""],
    ["Up 2 hours", "running", ""],
    ["Paused", "paused", "paused"],
    ["Up 2 hours (Paused)", "paused", "up 2 hours (paused)"],
    ["Exited (1)", "stopped", "exited (1)"],
    ["Created", "stopped", "created"],
    ["Dead", "stopped", "dead"],
  ];
  for (const [value, runState, stateText] of cases) {
    const metadata = [{ id: "docker_container_state_human", value }];
    const status = statusOf(node("a", { labelMinor: "tokyo", metadata }), 0);
    expect([status.runState, status.stateText], value).toEqual([runState, stateText]);
    expect(status.minor, value).toBe(stateText || "tokyo");
  }
  expect(statusOf(node("a"), 0).runState).toBe("running");
});

test("a group with one member is not a stack", () => {
  const cases: [boolean, string, boolean][] = [
    [true, "1 container", false],
    [true, "1 process", false],
    [true, "2 containers", true],
    [true, "11 processes", true],
    [true, "tokyo", true],
    [false, "2 containers", false],
  ];
  for (const [stack, labelMinor, want] of cases)
    expect(statusOf(node("a", { stack, labelMinor }), 0).stack, labelMinor).toBe(want);
});

test("the label of a stale node has its age", () => {
  const since = "2026-11-22T09:30:00Z";
  const at = Date.parse(since);
  const cases: [number, string][] = [
    [-5000, "0 s"],
    [0, "0 s"],
    [59_900, "59 s"],
    [180_000, "3 min"],
    [7_200_000, "2 h"],
    [200_000_000, "2 d"],
  ];
  for (const [passedMs, age] of cases) {
    const status = statusOf(
      node("a", { labelMinor: "tokyo", stale: { state: "gone", since } }),
      at + passedMs,
    );
    expect([status.stale, status.age, status.minor], age).toEqual(["gone", age, `${age} ago`]);
  }
  expect(statusOf(node("a", { labelMinor: "tokyo" }), at)).toMatchObject({
    stale: null,
    age: "",
    minor: "tokyo",
  });
});
