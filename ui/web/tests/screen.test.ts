import { expect, test } from "vitest";
import { HOSTS_MAX, largestHosts } from "../src/map/metrics/screen";
import { finish, node } from "./fixtures";

test("the hosts with the most nodes are the largest ones", () => {
  const hosts = Array.from({ length: 100 }, (_, i) => node(`h${i};<host>`));
  const web = node("web", { parents: [{ id: "nginx;<container_image>" }, { id: "h99;<host>" }] });
  const largest = finish(largestHosts([...hosts, web, node("in-theinternet")]));
  expect([largest.length, ...largest.slice(0, 2)]).toEqual([HOSTS_MAX, "h99", "h0"]);
});
