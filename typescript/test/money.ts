/** A class with a converter, and steps that use it in threads. */

import { RetryAfter, registerConverter, step } from "fusee";

export class Money {
  readonly #cents: bigint;

  constructor(cents: bigint | string) {
    this.#cents = BigInt(cents);
  }

  plus(other: Money): Money {
    return new Money(this.#cents + other.#cents);
  }

  toString(): string {
    return String(this.#cents);
  }
}
registerConverter(Money, "Money", { encode: String, decode: (text) => new Money(text) });

export class Receipt {
  constructor(readonly key: string) {}
}

const thread = import.meta.url;

export const double = step(
  "double",
  (money: Money, s) => {
    if (s.details) return money.plus(s.details as Money);
    s.heartbeat(money);
    throw new RetryAfter("1ms");
  },
  { thread, retry: { attempts: 2 } },
);
export const print = step("print", (_: void, s) => new Receipt(s.key), { thread });
