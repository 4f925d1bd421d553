import { beforeEach, expect, test } from "vitest";
import { parseUnwatched } from "../src/features/unwatched/machines";
import { UnwatchedMachines } from "../src/features/unwatched/watch.svelte";

/** The machines in a new tab of the browser. The peer knows five, and lists two. */
function openTab(): UnwatchedMachines {
  const tab = new UnwatchedMachines();
  tab.response = parseUnwatched({ total: 5, machines: [{ address: "10.0.0.1" }, { address: "10.0.0.2" }] });
  return tab;
}

beforeEach(() => localStorage.clear());

test("a dismissed machine is not counted until it is restored", () => {
  openTab().setDismissed("10.0.0.1", true);
  const later = openTab();
  expect([later.count, later.listed.map(({ address }) => address)]).toEqual([4, ["10.0.0.2"]]);
  later.setDismissed("10.0.0.1", false);
  expect(openTab().count).toBe(5);
});

test("two tabs keep what the other one has dismissed", () => {
  const [first, second] = [openTab(), openTab()];
  first.setDismissed("10.0.0.1", true);
  second.setDismissed("10.0.0.2", true);
  expect(openTab().listed).toEqual([]);
});

test("the command has no hidden characters, and invalid machines are dropped", () => {
  const response = parseUnwatched({
    command: "scope\nreboot",
    machines: [{}, { address: "a", uses: [80, "x"] }],
  });
  expect(response).toMatchObject({ command: "scope\\u000areboot", total: 1, machines: [{ uses: [80] }] });
});
