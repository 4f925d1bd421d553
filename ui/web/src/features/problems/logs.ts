/** Fetches the log messages that a problem quotes. */
import { pathUrl, request } from "../../core/net/api";
import { list, shownText, text, withId, type Fields } from "../../core/protocol/parse";
import type { QuotedLog } from "../../core/protocol/problems";

export interface QuotedMessage {
  /** That of its line in the log. */
  time: string;
  headline: string;
  /** The headline without its time and its level. */
  gist: string;
  /** Its stack trace, if it has one. */
  lines: string[];
}

export interface Quote {
  /** The best one is first. Empty if the host has not given them. */
  messages: QuotedMessage[];
  /** Why not, in the words of the peer. They say how to log in. */
  refusal: string;
}

const parseMessage = withId("headline", (f: Fields<"QuotedMessage">): QuotedMessage => ({
  time: text(f.time),
  headline: shownText(f.headline),
  gist: shownText(f.gist),
  lines: list(f.lines, shownText),
}));

/** Fetches the messages from their host, with the rights of the reader. */
export async function readQuote({ host, container, quote }: QuotedLog): Promise<Quote> {
  const path = ["api", "hosts", host, "containers", container, "quotes", quote].map(encodeURIComponent);
  const outcome = await request("GET", pathUrl(document.baseURI, path.join("/")));
  return outcome.ok
    ? { messages: list(outcome.body, parseMessage), refusal: "" }
    : { messages: [], refusal: outcome.message };
}
