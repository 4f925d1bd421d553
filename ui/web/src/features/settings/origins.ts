/** The origins of a check or an alert: the places that define it, such as a shared setting or the flag of a host. */
import { fields, list, shownText, text } from "../../core/protocol/parse";

export interface Origin {
  /** Only the settings of its host can change a flag. */
  isFlag: boolean;
  /** The peer ID of the only host for which it holds. Empty for all hosts. */
  host: string;
  hostName: string;
}

export function parseOrigins(raw: unknown): Origin[] {
  return list(raw, (entry) => {
    const f = fields<"Origin">(entry);
    return f && { isFlag: f.isFlag === true, host: text(f.host), hostName: shownText(f.hostName) };
  });
}

/** Whether the page can change it. */
export function isShared(origins: readonly Origin[]): boolean {
  return origins.some(({ isFlag }) => !isFlag);
}

/** The peer IDs of the hosts that have set it for themselves. */
export function writersOf(origins: readonly Origin[]): string[] {
  return origins.filter(({ isFlag, host }) => !isFlag && host !== "").map(({ host }) => host);
}

/** For example `Set for all hosts. Read-only: a flag of web1.` */
export function describeOrigins(origins: readonly Origin[]): string {
  const names = (isFlag: boolean): string =>
    origins
      .filter((origin) => origin.isFlag === isFlag)
      .map(({ host, hostName }) => (host === "" ? "all hosts" : hostName))
      .join(", ");
  const [shared, flags] = [names(false), names(true)];
  return [shared && `Set for ${shared}.`, flags && `Read-only: a flag of ${flags}.`].join(" ").trim();
}
