import { expect, test } from "vitest";
import { parseProblem, parseResult, parseSearchFields } from "../src/core/protocol/search";
import { suggest } from "../src/features/search/suggestions";

const FIELDS = parseSearchFields([
  { name: "image", example: "image:nginx", description: "image", values: ["nginx:1.27", "redis:7"] },
  { name: "is", example: "is:stale", description: "condition", values: ["stale", "trouble"] },
  {
    name: "project",
    example: "project:shop",
    description: "project",
    values: ["shop", "shop-dev", "my blog"],
  },
  { name: "port", example: "port:443", description: "port", values: [] },
  { name: "talks-to", example: "talks-to:redis", description: "server", values: ["redis"] },
]);

test("a search is continued with the names of fields and their values", () => {
  const cases: [string, string[]][] = [
    ["", ["image:", "is:", "project:", "port:", "talks-to:"]],
    ["i", ["image:", "is:"]],
    ["nginx -po", ["nginx -port:"]],
    ["(talk", ["(talks-to:"]],
    ["a or is:", ["a or is:stale ", "a or is:trouble "]],
    ["IS:tr", ["IS:trouble "]],
    ["image:1.27", ["image:nginx:1.27 "]],
    // Without quotes, this would also find shop-dev.
    ["project:sh", ['project:"shop" ', "project:shop-dev "]],
    ["project:my", ['project:"my blog" ']],
    ['project:"my b', ['project:"my blog" ']],
    ['"two words" im', ['"two words" image:']],
    ["port:44", []],
    ["unknown:i", []],
    ["nothing", []],
  ];
  for (const [query, want] of cases) {
    expect(
      suggest(query, FIELDS).map((one) => one.query),
      query,
    ).toEqual(want);
  }
});

test("a result has the reasons of each node", () => {
  const result = parseResult({ matches: { a: ["image: nginx"], b: [] }, hidden: 3 }, "nginx or -x");
  expect(result).toEqual({
    query: "nginx or -x",
    matches: new Map([
      ["a", ["image: nginx"]],
      ["b", []],
    ]),
    hidden: 3,
    incomplete: "",
    isCondition: false,
  });
  expect(parseResult("invalid", "x").matches.size).toBe(0);
});

test("an error is shown only if it is not at the end of the search", () => {
  const problem = (query: string, position: number) => parseProblem({ error: "wrong", position }, query);
  expect(problem("port:http", 6)).toBe("wrong");
  expect(problem("cpu > ", 7)).toBe("");
  expect(problem("größe 🐳 host:", 14)).toBe("");
});
