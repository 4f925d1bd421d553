/** Finds the target for the logs and controls of a container that a problem or a link names. */
import type { Account } from "../account/account.svelte";
import type { SymptomEndpoint } from "../../core/protocol/problems";
import type { Session } from "../../core/session/session";
import type { Target } from "../../core/model/control";

/** The container of a subject, if the page can control it. */
export function containerOf(subject: SymptomEndpoint, session: Session, account: Account): Target | null {
  const { host, container: id, name } = subject;
  const probe = session.state.probes?.find((probe) => probe.id === host);
  if (!probe || probe.stale || session.isPast || account.isHosted) return null;
  const run = { state: "", uptimeSeconds: null };
  return { kind: "container", host, hostName: probe.hostname, id, name, run };
}
