/** Saves a file from the menu "Share". `files.ts` is large, so it is loaded only when it is needed. */
import { notice } from "../../core/kit/notice.svelte";
import { strings } from "../../core/strings";
import type { Source } from "./files";
import type { Format } from "./formats";

/** Loads the code that creates files, and saves one. */
export function saveAs(format: Format, source: Source): void {
  import("./files").then(
    ({ save }) => save(format, source),
    () => notice.show(strings.scriptFailed, "problem"),
  );
}
