/** Sends settings to the hosts, and shows the result as a notice. */
import type { Account } from "../account/account.svelte";
import { includes } from "../../core/net/login";
import { notice } from "../../core/kit/notice.svelte";
import { sentence } from "../../core/format";
import { pathUrl, request } from "../../core/net/api";
import { fields } from "../../core/protocol/parse";
import type { Probe } from "../../core/protocol/protocol";
import type { Session } from "../../core/session/session";
import { hostsToAsk, parametersOf, type Setting } from "./settings";
import { settingStrings } from "./strings";

/** What a control for settings needs. */
export interface Writer {
  session: Session;
  account: Account;
}

type Recipient = Pick<Probe, "id" | "hostname">;

export function hasRole({ account }: Writer): boolean {
  return includes(account.status?.role ?? null, "lifecycle");
}

/** An open mesh has no operator key. */
function hasOperator({ account }: Writer): boolean {
  return account.status?.hasOperator === true;
}

/** Whether the page shows the controls. On a host, they also appear without the role, and say how to get it. */
export function offersSettings(writer: Writer): boolean {
  const { session, account } = writer;
  if (session.isPast || session.screen !== "") return false;
  return account.isHosted ? hasRole(writer) : recipients(writer, []).length > 0;
}

/** Whether the page can change checks and alerts. The hosted service sends no settings to hosts. */
export function offersMonitoring(writer: Writer): boolean {
  return !writer.account.isHosted && offersSettings(writer);
}

/** Returns whether the login has the role for settings, and otherwise says how to get it. */
export function checkRole(writer: Writer): boolean {
  if (!hasRole(writer)) notice.show(settingStrings.needsRole(hasOperator(writer)), "problem");
  return hasRole(writer);
}

export function peerNowMs({ session }: Writer): number {
  return Date.now() + session.state.clockOffsetMs;
}

/** Returns whether a host has taken the setting. `hosts` has the peer IDs of the hosts that the subject is on. */
export async function save(writer: Writer, setting: Setting, hosts: readonly string[]): Promise<boolean> {
  const parameters = parametersOf(setting, peerNowMs(writer));
  const isOnlyHost = writer.session.state.probes?.length === 1;
  const savedOn: Recipient[] = [];
  let error = "";
  for (const { id, hostname } of recipients(writer, hosts)) {
    const path = `api/hosts/${encodeURIComponent(id)}/settings`;
    const outcome = await request("POST", pathUrl(document.baseURI, path, parameters));
    if (!outcome.ok) {
      error = sentence(outcome.message);
      break;
    }
    if (isOnlyHost || fields<"NewSetting">(outcome.body)?.isForAllHosts === true) {
      notice.show(settingStrings.saved, "done");
      return true;
    }
    savedOn.push({ id, hostname });
  }
  if (savedOn.length === 0) {
    notice.show(error || settingStrings.failed, "problem");
    return false;
  }
  const names = savedOn.map(({ hostname }) => hostname);
  const isComplete = hosts.length > 0 && hosts.every((host) => savedOn.some(({ id }) => id === host));
  if (isComplete) notice.show(settingStrings.savedOn(names), "done");
  else notice.show(settingStrings.savedOnlyOn(names, hasOperator(writer)), "problem");
  return true;
}

/** The hosted service keeps the settings itself, so it takes them under any ID, also if all hosts are lost. */
function recipients({ session, account }: Writer, hosts: readonly string[]): Recipient[] {
  const { probes, peer } = session.state;
  if (account.isHosted) return peer ? [peer] : [];
  return hostsToAsk(probes ?? [], peer?.id ?? "", hosts);
}
