/** What components get: the state to read, and the two ways to change it. */
import { Navigation } from "./navigation";
import { Requests } from "./requests.svelte";
import { Store } from "./store.svelte";

export class Session extends Store {
  readonly go = new Navigation(this);
  readonly requests = new Requests(this, this.go);
}
