import { expect, test } from "vitest";
import { Account } from "../src/features/account/account.svelte";
import { allCommands } from "../src/app/shortcuts/all";
import type { Command } from "../src/features/commands/command";
import { Keyboard } from "../src/app/shortcuts/keyboard.svelte";
import { commandOfKey, keyLabel } from "../src/app/shortcuts/keys";
import { Panes } from "../src/features/control/panes.svelte";
import { Session } from "../src/core/session/session";
import { Theme } from "../src/map/appearance/theme.svelte";

function command(title: string, more: Partial<Command> = {}): Command {
  return { title, keys: [], run: () => undefined, ...more };
}

function press(key: string, more: KeyboardEventInit = {}): KeyboardEvent {
  return new KeyboardEvent("keydown", { key, cancelable: true, ...more });
}

test("symbols work with Shift, AltGr and Option, and shortcuts of the browser are left alone", () => {
  const commands = ["<", "/", "+", "t"].map((key) => command(key, { keys: [key] }));
  const cases: [string, KeyboardEventInit, boolean][] = [
    ["/", { shiftKey: true }, true],
    ["<", { ctrlKey: true, altKey: true }, true],
    ["<", { altKey: true }, true],
    ["+", { ctrlKey: true }, false],
    ["+", { metaKey: true }, false],
    ["t", { altKey: true }, false],
    ["t", { ctrlKey: true, altKey: true }, false],
  ];
  for (const [key, modifiers, runs] of cases)
    expect(commandOfKey(commands, press(key, modifiers), true)?.title, JSON.stringify([key, modifiers])).toBe(
      runs ? key : undefined,
    );
});

test("a letter of another script runs the command of the Latin letter at its place", () => {
  const commands = ["t", "l", "L"].map((key) => command(key, { keys: [key] }));
  const cases: [string, KeyboardEventInit, string | undefined][] = [
    ["е", { code: "KeyT" }, "t"],
    ["Λ", { code: "KeyL", shiftKey: true }, "L"],
    ["е", { code: "KeyT", altKey: true }, undefined],
    // Dvorak and Turkish F have Latin letters at other places.
    ["t", { code: "KeyK" }, "t"],
    ["ı", { code: "KeyT" }, undefined],
  ];
  for (const [key, more, want] of cases)
    expect(commandOfKey(commands, press(key, more), true)?.title, key).toBe(want);
});

test("without single keys, only keys that write no character work and are shown", () => {
  const commands = ["L", "Escape"].map((key) => command(key, { keys: [key] }));
  expect(["L", "Escape"].map((key) => commandOfKey(commands, press(key), false)?.title)).toEqual([
    undefined,
    "Escape",
  ]);
  expect(commands.map((one) => keyLabel(one, false))).toEqual(["", "esc"]);
  expect(commands.map((one) => keyLabel(one, true))).toEqual(["shift+l", "esc"]);
});

test("keys wait for the code of the commands, and then for the code of the help", () => {
  const keyboard = new Keyboard();
  const handled: string[] = [];
  const handle = (event: KeyboardEvent): void => {
    handled.push(event.key);
    if (event.key === "?") keyboard.openHelp();
  };
  for (const event of [press("t"), press("?"), press("d")]) keyboard.press(event);
  keyboard.connect({
    press: handle,
    replay(next) {
      for (let event = next(); event; event = next()) handle(event);
    },
  });
  keyboard.press(press("b"));
  expect(handled).toEqual(["t", "?"]);
  keyboard.resume();
  expect(handled).toEqual(["t", "?", "d", "b"]);
});

test("no two commands have the same key", () => {
  const commands = allCommands({
    session: new Session(),
    map: undefined,
    theme: new Theme(),
    account: new Account(),
    panes: new Panes(),
  });
  const keys = commands.flatMap(({ keys }) => keys);
  expect(keys).toEqual(expect.arrayContaining(["g", "t", "r", "<", ">", "q", "/", "Escape"]));
  expect(keys).toEqual([...new Set(keys)]);
});
