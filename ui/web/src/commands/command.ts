/** An action of the page. The command palette, the keyboard shortcuts and the help all use the same commands. */
import type { Account } from "../account.svelte";
import type { Panes } from "../control/panes.svelte";
import type { MapView } from "../scene/map";
import type { Session } from "../session";
import type { Theme } from "../theme.svelte";

export interface Command {
  /** Unique among all commands, and the same while the page is open. */
  id: string;
  /** What the command does, for example "Show the table". */
  title: string;
  /** Heading of similar commands, for example "View". */
  group: string;
  /** Keys that run the command, as values of `KeyboardEvent.key`. The palette and the help show the first one. */
  keys?: string[];
  /** Further words by which the palette finds the command. */
  words?: string;
  /** Whether the page already shows what the command chooses. The palette marks it. */
  isChosen?: boolean;
  /** Whether the command is not possible now. Its keys do nothing, and only the help lists it. */
  isDisabled?: boolean;
  /** Whether the command is hard to undo, for example because it stops a container. The palette lists it last. */
  isRisky?: boolean;
  /** `press` is the key press that runs the command, if any. */
  run(press?: { repeat: boolean }): void;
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

export function inGroup(group: string, commands: readonly Omit<Command, "group">[]): Command[] {
  return commands.map((command) => ({ ...command, group }));
}
