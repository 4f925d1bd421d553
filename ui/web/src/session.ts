/** What components get: the state to read, and the two ways to change it. */
import { Navigation } from "./session/navigation";
import { Requests } from "./session/requests.svelte";
import { Store } from "./session/store.svelte";

export class Session extends Store {
  readonly go = new Navigation(this);
  readonly requests = new Requests(this, this.go);
}
