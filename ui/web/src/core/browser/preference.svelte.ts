/**
 * A choice between two values that is stored in the browser. It is not in the URL, so that a shared link does not change the
 * page of other users. It follows a setting of the system until the user chooses.
 */
export class Preference {
  /** A value from the address. It is not stored, and has priority until the user chooses. */
  linked = $state<string | null>(null);
  private chosen = $state<string | null>(null);
  private isOnInSystem = $state(false);

  /** `values` are the stored texts. `media` is the media query that turns the preference on. */
  constructor(
    private readonly key: string,
    private readonly values: readonly [off: string, on: string],
    media = "not all",
  ) {
    const system = matchMedia(media);
    this.isOnInSystem = system.matches;
    system.addEventListener("change", (event) => (this.isOnInSystem = event.matches));
    try {
      this.chosen = values.find((value) => value === localStorage.getItem(key)) ?? null;
    } catch {
      // The browser may block the storage.
    }
  }

  get value(): string {
    return this.linked ?? this.chosen ?? this.values[this.isOnInSystem ? 1 : 0];
  }

  get isOn(): boolean {
    return this.value === this.values[1];
  }

  toggle(): void {
    this.chosen = this.values[this.isOn ? 0 : 1];
    this.linked = null;
    try {
      localStorage.setItem(this.key, this.chosen);
    } catch {
      // Without storage, the choice is lost when the page is closed.
    }
  }
}
