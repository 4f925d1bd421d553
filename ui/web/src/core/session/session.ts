/** The session that components get as a prop: the store with the state, the navigation, and the requests to the peer. */
import { Navigation } from "./navigation";
import { Requests } from "./requests.svelte";
import { Store } from "./store.svelte";

export class Session extends Store {
  readonly go = new Navigation(this);
  readonly requests = new Requests(this, this.go);
}
