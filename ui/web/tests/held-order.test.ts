import { expect, test } from "vitest";
import { HeldOrder } from "../src/features/table/held-order";

test("rows keep their places while somebody points at them", () => {
  const order = new HeldOrder();
  const apply = (ids: string, isHeld: boolean, query = ""): string =>
    order.apply([...ids], (id) => id, isHeld, query).join("");
  expect(apply("abc", false)).toBe("abc");
  expect(apply("cba", true), "the order is held").toBe("abc");
  expect(apply("dcb", true), "a is gone, and d is new").toBe("bcd");
  expect(apply("dcb", true, "by name"), "the user chose another order").toBe("dcb");
  expect(apply("bcd", true, "by name")).toBe("dcb");
  expect(apply("bcd", false, "by name"), "nobody points at the rows").toBe("bcd");
});
