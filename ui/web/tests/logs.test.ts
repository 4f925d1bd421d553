import { expect, test } from "vitest";
import { parseAnsi } from "../src/features/control/logs/ansi";
import { FrameReader, type Channel } from "../src/features/control/logs/frames";
import { LINE_CHARS_MAX, LineReader, type LogLine } from "../src/features/control/logs/lines";
import { Resume } from "../src/features/control/logs/resume";
import { parseStructured } from "../src/features/control/logs/structured";

const AT = "2026-12-21T10:00:00.000000001Z";

/** A piece as `ui/src/host_api/logs.rs` sends it. */
function frame(channel: Channel, text: string): number[] {
  const bytes = new TextEncoder().encode(text);
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, bytes.length);
  return [channel === "stdout" ? 1 : 2, 0, 0, 0, ...length, ...bytes];
}

/** Reads a stream that arrives in parts of `size` bytes. */
function read(stream: readonly number[], size: number): LogLine[] {
  const [frames, lines] = [new FrameReader(), new LineReader()];
  const found: LogLine[] = [];
  for (let at = 0; at < stream.length; at += size)
    for (const piece of frames.read(Uint8Array.from(stream.slice(at, at + size))))
      found.push(...lines.read(piece));
  return [...found, ...lines.finish()];
}

test("lines are joined again, wherever the network or the other channel has split them", () => {
  const stream = [
    ...frame("stdout", `${AT} first\n${AT} a lo`),
    ...frame("stderr", `${AT} écht\r\n`),
    ...frame("stdout", `ng line\n${AT} 2026-12-21T10:00:00Z is part of the text\nwithout a time`),
  ];
  const line = (channel: Channel, text: string, time = AT): LogLine => ({
    channel,
    time,
    text,
    omitted: 0,
    level: "",
    isFrame: false,
  });
  const want = [
    line("stdout", "first"),
    line("stderr", "écht"),
    line("stdout", "a long line"),
    line("stdout", "2026-12-21T10:00:00Z is part of the text"),
    line("stdout", "without a time", ""),
  ];
  for (const size of [1, 7, 64, stream.length]) expect(read(stream, size), `${size} bytes`).toEqual(want);
});

test("the rest of a line without an end is only counted", () => {
  const [line] = read(frame("stdout", "x".repeat(LINE_CHARS_MAX + 5)), 1000);
  expect([line?.text.length, line?.omitted]).toEqual([LINE_CHARS_MAX, 5]);
});

test("a structured line begins with its level and its message, and keeps long numbers", () => {
  const shown = (line: string, level: string): string | undefined =>
    parseStructured(line, level)
      ?.spans.map((span) => span.text)
      .join("");
  expect(shown('{"id":12345678901234567890,"level":40,"msg":"a\\u202e"}', "warning")).toBe(
    "WARNING a\\u202e id=12345678901234567890",
  );
  expect(shown('ts=1 level=info msg="a \\"b\\"" n=2', "info")).toBe('INFO a "b" n=2');
  for (const plain of ["a=1", "sets a=1 b=2", "a=1 b=2 and more", "{not json}"])
    expect(shown(plain, "")).toBeUndefined();
});

test("another stream is refused", () => {
  expect(() => read([1, 0, 0, 9, 0, 0, 0, 1, 65], 9)).toThrow("malformed log stream");
});

test("after an interruption, known lines are left out", () => {
  const at = (fraction: string, text: string): LogLine => ({
    channel: "stdout",
    time: `2026-12-21T10:00:00.${fraction}Z`,
    text,
    omitted: 0,
    level: "",
    isFrame: false,
  });
  const log = [at("1", "a"), at("2", "b"), at("2", "c"), at("2", "d"), at("3", "e")];
  for (let known = 1; known <= log.length; known++) {
    const resume = new Resume();
    const before = log.slice(0, known).filter((line) => resume.accept(line));
    expect(resume.sinceSeconds).toBe(Date.parse("2026-12-21T10:00:00Z") / 1000);
    resume.restart();
    const after = log.filter((line) => resume.accept(line));
    expect([...before, ...after], `after ${known} lines`).toEqual(log);
  }
});

test("colours become styles, and all other sequences disappear", () => {
  const cases: [string, [string, string][]][] = [
    ["plain", [["plain", ""]]],
    [
      "\x1b[31mred \x1b[1mbold\x1b[0m",
      [
        ["red ", "ansi-1"],
        ["bold", "ansi-1 bold"],
      ],
    ],
    [
      "\x1b[38;5;9mx\x1b[38;2;1;2;3my\x1b[39m",
      [
        ["x", ""],
        ["y", ""],
      ],
    ],
    [
      "\x1b]0;title\x07\x1b[2Ja\x1b]8;;http://a\x1b\\b",
      [
        ["a", ""],
        ["b", ""],
      ],
    ],
    ["a\tb\u202ec\r", [["a\tb\\u202ec\\u000d", ""]]],
  ];
  for (const [line, want] of cases)
    expect(
      parseAnsi(line).map(({ text, style }) => [text, style]),
      line,
    ).toEqual(want);
});
