/** An action that a key runs. The help lists the same commands. */
import type { Account } from "../account/account.svelte";
import type { Panes } from "../control/panes.svelte";
import type { MapView } from "../../map/view/map-view";
import type { Session } from "../../core/session/session";
import type { Theme } from "../../map/appearance/theme.svelte";

export interface Command {
  /** What the command does, for example "Show the table". */
  title: string;
  /** Keys that run the command, as values of `KeyboardEvent.key`. The help shows the first one. */
  keys: string[];
  /** Whether the command is not possible now. Its keys do nothing, but the help lists it. */
  isDisabled?: boolean;
  run(press: { repeat: boolean }): void;
}

/** The parts of the page on which commands act. */
export interface CommandContext {
  session: Session;
  /** The map. It also exists while the page shows another view. */
  map: MapView | undefined;
  theme: Theme;
  account: Account;
  panes: Panes;
}

/** Lists the commands of one part of the page. It runs for each key press, so it must not visit all nodes. */
export type CommandSource = (context: CommandContext) => Command[];
