import { copyText } from "../../core/browser/clipboard";
import { isLocal } from "../../core/net/login";
import { viewStrings } from "../../core/view-strings";
import { notice } from "../../core/kit/notice.svelte";

/** Copies the address of the page, which contains the whole view. */
export async function copyLink(): Promise<void> {
  if (!(await copyText(location.href))) notice.show(viewStrings.linkNotCopied, "problem");
  else notice.show(isLocal(location.href) ? viewStrings.linkCopiedLocal : viewStrings.linkCopied, "done");
}
