import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { registerConverter, step, workflow } from "fusee";

// begin values/types
interface Invoice {
  items: string[];
  cents: number;
  due: Date;
}

const extend = step("extend", (invoice: Invoice): Invoice => {
  const due = new Date(invoice.due.getTime() + 7 * 24 * 3_600_000);
  return { ...invoice, cents: invoice.cents + 250, due };
});

export const overdue = workflow("overdue", (ctx, invoice: Invoice) => ctx.step(extend, invoice));
// end values/types

/** Stands for a class of a library. */
export class Fraction {
  readonly #terms: number[];

  constructor(text: string) {
    this.#terms = text.split("/").map(Number);
  }

  toString(): string {
    return this.#terms.join("/");
  }
}

// begin values/converter
registerConverter(Fraction, "Fraction", { encode: String, decode: (text) => new Fraction(text) });
// end values/converter

// begin values/field
export interface Customer {
  name: string;
  phone?: string; // Older runs have stored no phone.
}
// end values/field

// begin values/large
const render = step("render", async (folder: string) => {
  const path = join(folder, "export.csv");
  await writeFile(path, "tea,990\n".repeat(1_000_000));
  return path;
});

export const exportSales = workflow("export", (ctx, folder: string) => ctx.step(render, folder));
// end values/large
