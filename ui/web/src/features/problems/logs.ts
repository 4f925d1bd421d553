/** Fetches the log message that a difference refers to. */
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
  /** `null` if the host has not given it. */
  message: QuotedMessage | null;
  /** Why not, in the words of the peer. They say how to log in. */
  refusal: string;
}

const parseMessage = withId("headline", (f: Fields<"QuotedMessage">): QuotedMessage => ({
  time: text(f.time),
  headline: shownText(f.headline),
  gist: shownText(f.gist),
  lines: list(f.lines, shownText),
}));

/** Fetches the message from its host, with the rights of the reader. */
export async function readQuote({ host, container, quote }: QuotedLog): Promise<Quote> {
  const path = ["api", "hosts", host, "containers", container, "quotes", quote].map(encodeURIComponent);
  const outcome = await request("GET", pathUrl(document.baseURI, path.join("/")));
  return outcome.ok
    ? { message: parseMessage(outcome.body), refusal: "" }
    : { message: null, refusal: outcome.message };
}

/** Identifies a message among those of all hosts. */
export function keyOf({ host, container, quote }: QuotedLog): string {
  return [host, container, quote].join();
}
