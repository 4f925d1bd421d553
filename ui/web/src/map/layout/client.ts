/**
 * Sends the requests of the page to the layout worker, one at a time. Of the waiting requests, only the newest is kept.
 */
import { storedLayout, storeLayout } from "./memory";
import type { LayoutReply, LayoutRequest } from "./messages";

export class LayoutClient {
  private readonly worker = new Worker(new URL("./worker.ts", import.meta.url), {
    type: "module",
    name: "layout",
  });
  private running: LayoutRequest | null = null;
  private waiting: LayoutRequest | null = null;
  private lastLayout = "";

  /** `onReply` gets each reply together with its request. */
  constructor(onReply: (request: LayoutRequest, reply: LayoutReply) => void) {
    this.worker.onmessage = (event: MessageEvent<LayoutReply>) => {
      const request = this.running;
      this.running = null;
      if (request) storeLayout(request, event.data);
      if (request) onReply(request, event.data);
      const next = this.waiting;
      this.waiting = null;
      if (next && !this.running) this.send(next);
    };
  }

  request(request: LayoutRequest): void {
    if (!this.running) return this.send(request);
    const unanswered = this.waiting?.layout === request.layout ? this.waiting : null;
    this.waiting = {
      ...request,
      tidy: request.tidy || (unanswered?.tidy ?? false),
      dragged: request.dragged ?? unanswered?.dragged,
    };
  }

  close(): void {
    this.worker.terminate();
  }

  private send(request: LayoutRequest): void {
    this.running = request;
    const isOther = request.layout !== this.lastLayout;
    this.lastLayout = request.layout;
    this.worker.postMessage({ ...request, stored: isOther ? storedLayout(request) : undefined });
  }
}
