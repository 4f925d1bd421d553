/** Commands that also work without access to the map: the settings of this browser, the token and the help. */
import { openPopover } from "../kit/open-popover";
import type { Preference } from "../preference.svelte";
import { strings } from "../strings";
import { viewStrings } from "../views/strings";
import { inGroup, type Command, type CommandContext } from "./command";
import type { Keyboard } from "./keyboard.svelte";
import { commandStrings as texts } from "./strings";

/** Each of these commands switches a setting on or off. */
export function settingCommands({ theme }: CommandContext, singleKeys: Preference): Command[] {
  const settings = [
    ["dark", theme.darkness],
    ["contrast", theme.contrast],
    ["motion", theme.stillness],
    ["keys", singleKeys],
  ] as const;
  return settings.map(([name, preference]) => ({
    id: `setting-${name}`,
    group: texts.groups.settings,
    ...texts.settings[name],
    isChosen: preference.isOn,
    run: () => preference.toggle(),
  }));
}

export function pageCommands({ session, account }: CommandContext, keyboard: Keyboard): Command[] {
  return inGroup(texts.groups.page, [
    {
      id: "login",
      title: account.isLoggedIn ? texts.showLogin : strings.loginButton,
      words: "login token account",
      isDisabled: account.status === null || account.isShutOut || session.screen !== "",
      run: () => openPopover("menu"),
    },
    {
      id: "logout",
      title: viewStrings.logout,
      words: "logout",
      isDisabled: !account.status?.id,
      isRisky: true,
      run: () => void account.logOut(),
    },
    {
      id: "help",
      title: viewStrings.help,
      words: "keys legend",
      keys: ["?"],
      run: () => keyboard.open("help"),
    },
  ]);
}
