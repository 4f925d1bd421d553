/** The sites that the peers check, as `GET api/sites` sends them. Their texts come from other hosts. */
import { CONTAINER, HOST } from "../../core/protocol/ids";
import type { View } from "../../core/model/url";
import { parseParty, type SymptomEndpoint } from "../../core/protocol/problems";
import {
  fields,
  list,
  nonEmptyText,
  quantity,
  shownText,
  text,
  timestamp,
  wholeNumber,
  withId,
  type Fields,
} from "../../core/protocol/parse";
import { parseOrigins } from "../settings/origins";
import type { CheckOptions } from "../settings/settings";

const STATES = ["down", "partial", "unknown", "up", "not checked", "paused"] as const;
const DAY_SECONDS = 86_400;
/** The smallest part of a bar that is still visible, in percent. */
const PART_MIN = 15;

export type Site = NonNullable<ReturnType<typeof parseSite>>;
/** A period of 24 hours. The time that is neither up nor down was not checked. */
export type SiteDay = ReturnType<typeof parseDay>;

export const parseSites = (raw: unknown): Site[] => list(fields<"Sites">(raw)?.sites, parseSite);

/** Rounds down, so that only a site without a failure has 100 %. */
export function formatUptime(share: number): string {
  // Without the small addition, 0.57 would be 56.99 %.
  return share >= 1 ? "100 %" : `${Math.min(9999, Math.floor(share * 10_000 + 1e-6)) / 100} %`;
}

/** The heights of the parts of a bar, in percent. A short time is magnified. */
export function barOf({ upSeconds, downSeconds }: SiteDay): { up: number; down: number } {
  const percent = (seconds: number): number => Math.min(100, (100 * seconds) / DAY_SECONDS);
  const down = downSeconds > 0 ? Math.max(PART_MIN, percent(downSeconds)) : 0;
  const checked = upSeconds > 0 ? Math.max(PART_MIN, percent(upSeconds + downSeconds)) : 0;
  return { up: Math.max(0, checked - down), down };
}

/** The view that shows a workload. A program and a Kubernetes object come without an id, so a search finds them. */
export function viewOf({ name, host, container }: SymptomEndpoint): Partial<View> {
  const details = (topologyId: string, id: string): Partial<View> => ({
    topologyId,
    cards: [{ topologyId, id }],
  });
  if (container !== "") return details("containers", container + CONTAINER);
  if (host !== "" && !name.includes("/")) return details("hosts", host + HOST);
  return {
    topologyId: host === "" ? "workloads" : "processes",
    query: `"${name.replace(/^[^/]*\/|"/g, "")}"`,
  };
}

const parseSite = withId("url", (f: Fields<"SiteRow">) => ({
  url: shownText(f.url),
  state: STATES.find((state) => state === f.state) ?? "unknown",
  reason: shownText(f.reason),
  status: quantity(f.status),
  responseMicros: quantity(f.responseMicros),
  uptimeDay: quantity(f.uptimeDay),
  uptimeMonth: quantity(f.uptimeMonth),
  days: list(f.days, parseDay),
  certificateEndMs: timestamp(f.certificateEnd),
  workload: parseParty(f.workload),
  hosts: list(f.hosts, shownText),
  name: shownText(f.name),
  origins: parseOrigins(f.origins),
  options: parseOptions(f.options, text(f.name)),
  found: parseFound(f.found),
}));

function parseOptions(raw: unknown, name: string): CheckOptions | null {
  const f = fields<"SiteOptions">(raw);
  if (!f) return null;
  const [status, maxTimeMs] = [quantity(f.status), quantity(f.maxTimeMs)];
  return { name, status, text: text(f.text), maxTimeMs, checkedBy: text(f.checkedBy) };
}

const parseFound = withId("route", (f: Fields<"FoundSite">, route: string) => ({
  route,
  hosts: list(f.hosts, nonEmptyText),
  isOff: f.isOff === true,
  path: text(f.path),
}));

function parseDay(raw: unknown): { upSeconds: number; downSeconds: number } {
  const f = fields<"SiteDay">(raw);
  return { upSeconds: wholeNumber(f?.upSeconds), downSeconds: wholeNumber(f?.downSeconds) };
}
