/** The value that the runs of the request `orders` pass from step to step. */

let lastId = 0;

/** Returns the step function for orders. No two results are equal. */
export const advanceWith = (countDown) => async (order) => ({
  ...order,
  id: `order-${++lastId}`,
  left: await countDown(order.left),
});

/**
 * Passes a new order through an engine's steps. Returns their number, or 0 if it came back wrong.
 * An order has about 1 KB of JSON for every ten lines. Its coupon is always null, because real
 * values have nulls, and those can cost a decoder more.
 */
export async function passOrder(size, step) {
  const lines = Array.from({ length: size.lines }, (_, quantity) => ({
    sku: `SKU-${100_000 + quantity}`,
    title: "A product with a fair name",
    quantity,
    price: 9.95,
  }));
  const note = "n".repeat(12 * size.lines);
  let order = { id: "order-7", coupon: null, note, left: size.steps, lines };
  let steps = 0;
  for (; order.left > 0; steps++) order = await step(order);
  return order.lines.length === size.lines && order.coupon === null ? steps : 0;
}
