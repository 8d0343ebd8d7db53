// Runs the step of the pool "typescript". The argument is the URL of the engine's HTTP API.
import { StepWorker, step } from "fusee";

/** A parcel as Python sends it. An integer arrives as a bigint only if a number would round it. */
interface Parcel {
  serial: bigint | number;
  value: string;
  due: string;
  seal: string;
}

const DAY_MS = 86_400_000;

const stamp = step(
  "stamp",
  (parcel: Parcel) => {
    // JavaScript has no decimal type, so this computes in cents.
    if (!/^\d+\.\d\d$/.test(parcel.value)) throw new RangeError(`${parcel.value} is not a price`);
    const cents = BigInt(parcel.value.replace(".", "")) + 10n;
    return {
      serial: BigInt(parcel.serial) * 3n,
      value: `${cents / 100n}.${String(cents % 100n).padStart(2, "0")}`,
      due: new Date(Date.parse(parcel.due) + DAY_MS + 1),
      seal: Buffer.concat([Buffer.from(parcel.seal, "base64").reverse(), Buffer.from("T")]),
    };
  },
  { pool: "typescript" },
);

await StepWorker.start({ url: process.argv.slice(2), pool: "typescript", steps: [stamp] }).stopped;
