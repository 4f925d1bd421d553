/** The request of a device that has scanned a QR code. It survives a reload, because a phone reloads its tabs at any time. */
import { recall, remember } from "../../core/browser/storage";

const ENTRY = "device";

export interface DeviceRequest {
  readonly code: string;
  /** A secret of this tab. The peer accepts the code only with the first key that it has seen. */
  readonly key: string;
}

export function beginDeviceRequest(code: string): DeviceRequest {
  const key = pendingDeviceRequest()?.key ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
  remember(ENTRY, `${code} ${key}`, "sessionStorage");
  return { code, key };
}

export function pendingDeviceRequest(): DeviceRequest | null {
  const [code, key] = recall(ENTRY, "sessionStorage").split(" ");
  return code && key ? { code, key } : null;
}

export function endDeviceRequest(): void {
  remember(ENTRY, "", "sessionStorage");
}
