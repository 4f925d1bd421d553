import { mount } from "svelte";
import App from "./App.svelte";
import "./app.css";
import "./kit/kit.css";
import { parsePaneHash } from "./control/pane";
import { isRenewalReturn, RENEWAL_CHANNEL } from "./net/sign-in";
import { isFramed } from "./net/token";
import { strings } from "./strings";

const target = document.getElementById("app");
if (!target) throw new Error("index.html has no #app element");

const link = isFramed ? null : parsePaneHash(location.hash);
if (isRenewalReturn()) {
  new BroadcastChannel(RENEWAL_CHANNEL).postMessage(location.search);
  target.className = "view-empty";
  target.textContent = strings.renewalWindow;
} else if (link) {
  void import("./control/PaneWindow.svelte").then(({ default: PaneWindow }) =>
    mount(PaneWindow, { target, props: { link } }),
  );
} else {
  mount(App, { target });
}
