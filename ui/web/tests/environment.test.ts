import { render, screen } from "@testing-library/svelte";
import { afterEach, expect, test, vi } from "vitest";
import Environment from "../src/features/panels/Environment.svelte";

afterEach(() => vi.unstubAllGlobals());

function table(value = "***") {
  const rows = [{ id: "mode", entries: { label: "MODE", value } }];
  return { id: "docker_env_", label: "", rows, truncationCount: 0 };
}

function show(status: number, body: unknown, value?: string) {
  const fetch = vi.fn(() => Promise.resolve(new Response(JSON.stringify(body), { status })));
  vi.stubGlobal("fetch", fetch);
  return { fetch, ...render(Environment, { table: table(value), url: "/values", obstacle: "", nowMs: 0 }) };
}

test("values are fetched once, and disappear when the page may no longer show them", async () => {
  const { fetch, rerender } = show(200, { variables: { MODE: "fast" } });
  await screen.findByText("fast");
  await rerender({ table: table() });
  await rerender({ obstacle: "Log in." });
  await screen.findByText("Log in.");
  expect(screen.queryByText("fast")).toBeNull();
  expect(fetch).toHaveBeenCalledOnce();
});

test("values that the map has are not fetched", async () => {
  const { fetch } = show(200, {}, "slow");
  await screen.findByText("slow");
  expect(fetch).not.toHaveBeenCalled();
});

test("a refusal is explained", async () => {
  show(409, { error: "this host hides them" });
  await screen.findByText(/This host hides them/);
});
