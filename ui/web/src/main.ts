import { mount } from "svelte";
import App from "./app/App.svelte";
import "./app/app.css";
import "./core/kit/kit.css";
import { parsePaneHash } from "./features/control/pane";
import { isRenewalReturn, RENEWAL_CHANNEL } from "./core/net/sign-in";
import { isFramed } from "./core/net/token";
import { strings } from "./core/strings";

const target = document.getElementById("app");
if (!target) throw new Error("index.html has no #app element");

const link = isFramed ? null : parsePaneHash(location.hash);
if (isRenewalReturn()) {
  new BroadcastChannel(RENEWAL_CHANNEL).postMessage(location.search);
  target.className = "view-empty";
  target.textContent = strings.renewalWindow;
} else if (link) {
  void import("./features/control/PaneWindow.svelte").then(({ default: PaneWindow }) =>
    mount(PaneWindow, { target, props: { link } }),
  );
} else {
  mount(App, { target });
}
