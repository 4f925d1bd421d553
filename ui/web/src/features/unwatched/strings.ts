/** The texts about machines that run no peer. */
import { formatNumber, plural } from "../../core/format";
import type { Machine } from "./machines";

/** Maximum number of ports or hosts in one list. */
const LISTED_MAX = 4;

function some(all: readonly (string | number)[]): string {
  return (
    all.slice(0, LISTED_MAX).join(", ") +
    (all.length > LISTED_MAX ? ` and ${all.length - LISTED_MAX} more` : "")
  );
}

const ports = (all: readonly number[]): string => `${all.length === 1 ? "port" : "ports"} ${some(all)}`;

export const unwatchedStrings = {
  title: "Add a host",
  sentence: (count: number): string =>
    count === 0
      ? "You have dismissed all machines that talk to these hosts but are not watched."
      : count === 1
        ? "1 machine of your networks talks to these hosts but is not watched."
        : `${formatNumber(count)} machines of your networks talk to these hosts but are not watched.`,
  unknown: "The host has not responded yet.",
  none: "All machines of your networks that talk to these hosts are watched.",
  howToAdd: "To add a machine, install scope on it and run this command.",
  howToAddUnknown:
    "No host has an address that another machine can dial. Otherwise, the command is “sudo scope launch HOST”.",
  theCommand: "the command",
  activity: ({ serves, uses, hosts, mayBeRouter }: Machine): string =>
    [
      serves.length > 0 && `serves ${ports(serves)}`,
      uses.length > 0 && `uses ${ports(uses)}`,
      hosts.length > 0 && `talks to ${some(hosts)}`,
      mayBeRouter && "may be a router",
    ]
      .filter(Boolean)
      .join(" · "),
  dismiss: "Dismiss",
  dismissHint: "Do not count this machine in this browser, for example because it is a printer or a phone",
  restore: "Restore",
  dismissed: (count: number): string => `Dismissed in this browser (${formatNumber(count)})`,
  more: (count: number): string =>
    `The host does not list ${plural(count, "further machine", "further machines")}.`,
} as const;
