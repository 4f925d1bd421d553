import { copyText } from "../clipboard";
import { isLocal } from "../account/login";
import { viewStrings } from "../views/strings";
import { notice } from "../kit/notice.svelte";

/** Copies the address of the page, which contains the whole view. */
export async function copyLink(): Promise<void> {
  if (!(await copyText(location.href))) notice.show(viewStrings.linkNotCopied, "problem");
  else notice.show(isLocal(location.href) ? viewStrings.linkCopiedLocal : viewStrings.linkCopied, "done");
}
