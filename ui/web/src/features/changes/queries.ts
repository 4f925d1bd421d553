/** The queries that the panel asks, one for each tab, and their periods. */

export const TABS = ["changes", "outside"] as const;

export type Tab = (typeof TABS)[number];

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** Length of each period. The keys are durations as the peer reads them. */
export const PERIOD_MS = {
  "10m": 10 * MINUTE_MS,
  "1h": 60 * MINUTE_MS,
  "1d": DAY_MS,
  "7d": 7 * DAY_MS,
  "30d": 30 * DAY_MS,
} as const;

export type Period = keyof typeof PERIOD_MS;

interface Query {
  periods: readonly Period[];
  defaultPeriod: Period;
  /** Time between two requests while the tab is open. Each request goes to all hosts. */
  everyMs: number;
  path(period: Period): string;
}

export const QUERIES: Readonly<Record<Tab, Query>> = {
  changes: {
    periods: ["10m", "1h", "1d", "7d"],
    defaultPeriod: "1h",
    everyMs: 10_000,
    path: (period) => `api/changes?since=${period}`,
  },
  outside: {
    periods: ["1h", "1d", "7d", "30d"],
    defaultPeriod: "1d",
    everyMs: 20_000,
    path: (period) => `api/changes?only=new-outside&since=${period}`,
  },
};

/** The tab and the period in the address of the page. Unknown values become the defaults. */
export function choiceOf(view: { tab: string; period: string }): { tab: Tab; period: Period } {
  const tab = TABS.find((one) => one === view.tab) ?? "changes";
  const { periods, defaultPeriod } = QUERIES[tab];
  return { tab, period: periods.find((one) => one === view.period) ?? defaultPeriod };
}

/** The address of a query. The rows of its response name their nodes in `topology`. With `host`, only this host is asked. */
export function queryUrl(
  page: string,
  tab: Tab,
  period: Period,
  scope: { topology: string; host?: string | undefined },
): string {
  const url = new URL(QUERIES[tab].path(period), page);
  for (const [name, value] of Object.entries(scope)) if (value) url.searchParams.set(name, value);
  return url.href;
}
