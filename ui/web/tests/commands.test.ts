import { expect, test } from "vitest";
import { Account } from "../src/account.svelte";
import { allCommands } from "../src/commands/all";
import type { Command } from "../src/commands/command";
import { Keyboard, opensPalette } from "../src/commands/keyboard.svelte";
import { commandOfKey, keyLabel } from "../src/commands/keys";
import { entryOf, rank } from "../src/commands/ranking";
import { Panes } from "../src/control/panes.svelte";
import { Session } from "../src/session";
import { Theme } from "../src/theme.svelte";

function command(title: string, more: Partial<Command> = {}): Command {
  return { id: title, title, group: "", run: () => undefined, ...more };
}

function press(key: string, more: KeyboardEventInit = {}): KeyboardEvent {
  return new KeyboardEvent("keydown", { key, cancelable: true, ...more });
}

test("the best match comes first, and a risky command last", () => {
  const entries = [
    command("Restart: web", { isRisky: true }),
    command("Logs: web"),
    command("Show the resources"),
    command("Show the table"),
    command("Boxes: by host", { words: "group" }),
    command("Save the map as SVG", { words: "export download" }),
    ...["exporter", "cobweb", "webhook", "web-2", "web", "postgres"].map((name) => command(name)),
  ].map(entryOf);
  const cases: [string, string[]][] = [
    ["web", ["web", "web-2", "Logs: web", "webhook", "cobweb", "Restart: web"]],
    ["res", ["Show the resources", "postgres", "Restart: web"]],
    [" WEB  rest", ["Restart: web"]],
    ["start", []],
    ["group host", ["Boxes: by host"]],
    ["export", ["Save the map as SVG", "exporter"]],
    ["exporter", ["exporter"]],
    ["tbl", ["Show the table"]],
    ["(.*", []],
  ];
  for (const [typed, want] of cases)
    expect(
      rank(entries, typed).map(({ title }) => title),
      typed,
    ).toEqual(want);
});

test("an exact name is first among 10,000 similar nodes", () => {
  const entries = Array.from({ length: 10_000 }, (_, i) => entryOf(command(`worker-${9999 - i}`)));
  expect(rank(entries, "worker-42")[0]?.title).toBe("worker-42");
});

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
    expect(commandOfKey(commands, press(key, modifiers), true)?.id, JSON.stringify([key, modifiers])).toBe(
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
    expect(commandOfKey(commands, press(key, more), true)?.id, key).toBe(want);
});

test("without single keys, only keys that write no character work and are shown", () => {
  const commands = ["L", "Escape"].map((key) => command(key, { keys: [key] }));
  expect(["L", "Escape"].map((key) => commandOfKey(commands, press(key), false)?.id)).toEqual([
    undefined,
    "Escape",
  ]);
  expect(commands.map((one) => keyLabel(one, false))).toEqual(["", "esc"]);
  expect(commands.map((one) => keyLabel(one, true))).toEqual(["shift+l", "esc"]);
});

test("ctrl+k opens the palette on a Cyrillic layout too, but not in a terminal", () => {
  expect(opensPalette(press("л", { code: "KeyK", ctrlKey: true }))).toBe(true);
  expect(opensPalette(press("t", { code: "KeyK", ctrlKey: true }))).toBe(false);
  const terminal = Object.assign(document.createElement("div"), { className: "xterm" });
  const opened: boolean[] = [];
  terminal.addEventListener("keydown", (event) => opened.push(opensPalette(event)));
  for (const modifier of ["ctrlKey", "metaKey"]) terminal.dispatchEvent(press("k", { [modifier]: true }));
  expect(opened).toEqual([false, true]);
});

test("keys wait for the code of the commands, and then for the code of the dialog that they open", () => {
  const keyboard = new Keyboard();
  const handled: string[] = [];
  const handle = (event: KeyboardEvent): void => {
    handled.push(event.key);
    if (opensPalette(event)) keyboard.open("palette");
  };
  for (const event of [press("t"), press("k", { ctrlKey: true }), press("d")]) keyboard.press(event);
  keyboard.connect({
    press: handle,
    replay(next) {
      for (let event = next(); event; event = next()) handle(event);
    },
  });
  keyboard.press(press("b"));
  expect(handled).toEqual(["t", "k"]);
  keyboard.resume();
  expect(handled).toEqual(["t", "k", "d", "b"]);
});

test("no two commands have the same id or the same key", () => {
  const commands = allCommands({
    session: new Session(),
    map: undefined,
    theme: new Theme(),
    account: new Account(),
    panes: new Panes(),
  });
  const keys = commands.flatMap(({ keys }) => keys ?? []);
  expect(keys).toEqual(expect.arrayContaining(["g", "t", "r", "<", ">", "q", "/", "Escape"]));
  for (const values of [keys, commands.map(({ id }) => id)]) expect(values).toEqual([...new Set(values)]);
});
