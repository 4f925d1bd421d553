import { afterEach, expect, test, vi } from "vitest";
import { Account } from "../src/features/account/account.svelte";
import { edgeUrl, get, searchUrl } from "../src/core/net/api";
import { currentToken, setToken } from "../src/core/net/token";

const PAGE = "http://peer/tools/#/containers";
const SIGNAL = new AbortController().signal;

afterEach(() => {
  vi.unstubAllGlobals();
  setToken("");
});

test("an id with special characters is a single path segment", () => {
  const card = { topologyId: "containers", source: "a/b;<container>", target: "in-theinternet" };
  expect(edgeUrl(PAGE, card, { system: "all" })).toBe(
    "http://peer/tools/api/edge/a%2Fb%3B%3Ccontainer%3E/in-theinternet?system=all&topology=containers",
  );
  expect(searchUrl(PAGE, "containers", { stopped: "both" }, "cpu > 5% & x")).toBe(
    "http://peer/tools/api/search/containers?t=2s&q=cpu+%3E+5%25+%26+x&stopped=both",
  );
});

test("a request with an ETag gets no body if nothing has changed", async () => {
  const asked: (string | undefined)[] = [];
  vi.stubGlobal("fetch", (_url: string, { headers }: { headers: Record<string, string> }) => {
    asked.push(headers["If-None-Match"]);
    return Promise.resolve(
      headers["If-None-Match"] === '"1"'
        ? new Response(null, { status: 304 })
        : new Response('{"edges":[]}', { headers: { etag: '"1"' } }),
    );
  });
  const first = await get("http://peer/", SIGNAL);
  expect(first).toEqual({ type: "ok", body: { edges: [] }, etag: '"1"' });
  expect(await get("http://peer/", SIGNAL, '"1"')).toEqual({ type: "same" });
  expect(asked).toEqual([undefined, '"1"']);
});

test("every response or network error becomes a result", async () => {
  const cases: [() => Response, string][] = [
    [() => new Response("{}"), "ok"],
    [() => new Response("no JSON"), "failed"],
    [() => new Response("", { status: 404 }), "missing"],
    [() => new Response("", { status: 503 }), "failed"],
    [
      () => {
        throw new TypeError("no route");
      },
      "unreachable",
    ],
  ];
  for (const [response, want] of cases) {
    vi.stubGlobal("fetch", () => Promise.resolve().then(response));
    expect((await get("http://peer/", SIGNAL)).type).toBe(want);
  }
});

test("a response about an older token does not end a newer one", async () => {
  const responses: ((response: Response) => void)[] = [];
  vi.stubGlobal("fetch", () => new Promise<Response>((done) => responses.push(done)));
  setToken("old");
  const refreshed = new Account().refresh();
  setToken("new");
  responses[0]?.(new Response('{"error":"this token was revoked"}', { status: 401 }));
  await refreshed;
  expect(currentToken()).toBe("new");
});

test("other tabs never see a refused token", async () => {
  const stored: string[] = [];
  vi.stubGlobal("fetch", () => {
    stored.push(currentToken());
    return Promise.resolve(new Response('{"error":"the token is invalid"}', { status: 401 }));
  });
  setToken("good");
  const account = new Account();
  await account.logIn("v4.public.forged");
  expect([...stored, currentToken()]).toEqual(["good", "good"]);
  expect(account.problem).toBe("the token is invalid");
});
