/** Changes that were started on this page, such as stopping a container, and their results. */
import { isComplete, type Action, type Change, type Run, type Target } from "../../core/model/control";
import { targetKey } from "./pane";
import { sentence } from "../../core/format";
import { fields, text } from "../../core/protocol/parse";
import { request } from "../../core/net/api";
import { changeUrl, type ChangeOptions } from "../../core/net/control";
import { actionStrings } from "./action-strings";

export interface Job {
  change: Change;
  /**
   * `slow`: the host has responded, but still works on the change. The user can start other changes, for example kill a container
   * that does not stop.
   */
  status: "running" | "slow" | "done" | "failed";
  /** A sentence for the user. */
  message: string;
  /** The container before the change. */
  before: Run;
}

/** Maximum number of targets whose results are kept. The oldest result is removed first. */
const JOBS_MAX = 50;

/** The message about a success disappears after this time, because somebody else may have changed the container again. */
const DONE_MS = 10_000;

/** After this time a host gives up a slow change. The host does not report this to the page. */
const SLOW_MS = 600_000;

/** HTTP status of the response if a change needs longer than 15 seconds. */
const ACCEPTED = 202;

export class Jobs {
  /** The last change of each target, with its {@link targetKey}. The newest change is the last. */
  private all = $state.raw<readonly (readonly [string, Job])[]>([]);

  of(target: Target): Job | undefined {
    const key = targetKey(target);
    return this.all.find(([other]) => other === key)?.[1];
  }

  /** Asks the host to make a change, and waits for the result. */
  async run(target: Target, action: Action & { id: Change }, options: ChangeOptions = {}): Promise<void> {
    const change = action.id;
    const job: Job = {
      change,
      status: "running",
      message: actionStrings.running[change],
      before: target.run,
    };
    this.set(target, job);
    const send = (replica: Target) =>
      request("POST", changeUrl(document.baseURI, replica, change, { ...options, started: action.started }));
    // Replicas change one after another, so that the others go on serving.
    const [first = target, ...others] = target.replicas ?? [];
    let outcome = await send(first);
    for (const replica of others) {
      if (!outcome.ok) break;
      if (outcome.status === ACCEPTED) {
        const message = actionStrings.actionFailed(action.label, actionStrings.slowReplica(replica.name));
        return this.set(target, { ...job, status: "failed", message });
      }
      outcome = await send(replica);
    }
    if (!outcome.ok) {
      const message = actionStrings.actionFailed(action.label, outcome.message);
      this.set(target, { ...job, status: "failed", message });
    } else if (outcome.status === ACCEPTED) {
      const message = sentence(text(fields<"StillWorking">(outcome.body)?.message)) || job.message;
      const slow: Job = { ...job, status: "slow", message };
      this.set(target, slow);
      this.forget(slow, SLOW_MS);
    } else this.complete(target, job);
  }

  /** Completes a slow change if the new state of the container shows it. */
  update(target: Target): void {
    const job = this.of(target);
    if (job?.status === "slow" && isComplete(job.change, job.before, target.run)) this.complete(target, job);
  }

  private complete(target: Target, job: Job): void {
    const done: Job = { ...job, status: "done", message: actionStrings.done[job.change] };
    this.set(target, done);
    this.forget(done, DONE_MS);
  }

  private forget(job: Job, afterMs: number): void {
    setTimeout(() => (this.all = this.all.filter(([, other]) => other !== job)), afterMs);
  }

  private set(target: Target, job: Job): void {
    const key = targetKey(target);
    const others = this.all.filter(([other]) => other !== key);
    this.all = [...others.slice(1 - JOBS_MAX), [key, job]];
  }
}

/** The jobs of this page. They continue when the component that started them is closed. */
export const jobs = new Jobs();
