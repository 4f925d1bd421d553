import { expect, test } from "vitest";
import { LineInput } from "../src/features/control/terminal/line-input";
import { acknowledge, decodeMessage, resize, stdin } from "../src/features/control/terminal/messages";

const bytes = (text: string): Uint8Array<ArrayBuffer> => new TextEncoder().encode(text);

test("messages to the host have the form that it decodes", () => {
  // The tests in `ui/api/src/terminal.rs` decode the same bytes.
  const cases: [Uint8Array, string][] = [
    [stdin(bytes("ls\n")), "\0ls\n"],
    [resize(80, 24), '\x04{"Width":80,"Height":24}'],
    [acknowledge(1234), "\x051234"],
  ];
  for (const [message, want] of cases) expect(new TextDecoder().decode(message)).toBe(want);
});

test("messages of the host are decoded", () => {
  const exit = '{"status":"Failure","details":{"causes":[{"reason":"ExitCode","message":"3"}]}}';
  const cases: [string, ReturnType<typeof decodeMessage>][] = [
    ["\x01out", { type: "output", bytes: bytes("out") }],
    ["\x02error", { type: "output", bytes: bytes("error") }],
    ['\x03{"status":"Success"}', { type: "exited", code: 0 }],
    [`\x03${exit}`, { type: "exited", code: 3 }],
    [
      '\x03{"status":"Failure","message":"this container does not run"}',
      { type: "failed", reason: "this container does not run" },
    ],
    ["\x03{", { type: "failed", reason: "" }],
    ["\x09new", { type: "unknown" }],
    ["", { type: "unknown" }],
  ];
  for (const [message, want] of cases) expect(decodeMessage(bytes(message)), message).toEqual(want);
});

test("a program without a terminal gets whole lines, and the page shows what the user types", () => {
  let [shown, sent] = ["", ""];
  const input = new LineInput(
    (text) => (shown += text),
    (line) => (sent += line),
  );
  for (const text of ["\x7f", "l", "x", "\x7f", "\x1b[A", "s\r", "a\r\nb\nc", "\x03"]) input.type(text);
  expect([shown, sent]).toEqual(["lx\b \bs\r\na\r\nb\r\nc", "ls\na\nb\n"]);
});
