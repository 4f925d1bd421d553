import { mount } from "svelte";
import App from "./App.svelte";
import "./app.css";
import "./kit/kit.css";
import { parsePaneHash } from "./control/pane";
import { isFramed } from "./net/token";

const target = document.getElementById("app");
if (!target) throw new Error("index.html has no #app element");

const link = isFramed ? null : parsePaneHash(location.hash);
if (link) {
  void import("./control/PaneWindow.svelte").then(({ default: PaneWindow }) =>
    mount(PaneWindow, { target, props: { link } }),
  );
} else {
  mount(App, { target });
}
