//! The value that the runs of the request `orders` pass from step to step.

use serde::{Deserialize, Serialize};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// An order has about 1 KB of JSON for every ten lines.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    id: String,
    /// Always null, because real values have nulls, and those can cost a decoder more.
    coupon: Option<String>,
    note: String,
    /// The steps that its run has left.
    pub left: u32,
    lines: Vec<Line>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Line {
    sku: String,
    title: String,
    quantity: u32,
    price: f64,
}

impl Order {
    /// Returns the first order of a run.
    pub fn new(steps: u32, lines: u32) -> Self {
        let line = |quantity| Line {
            sku: format!("SKU-{}", 100_000 + quantity),
            title: "A product with a fair name".into(),
            quantity,
            price: 9.95,
        };
        let note = "n".repeat(12 * lines as usize);
        Self { id: "order-7".into(), coupon: None, note, left: steps, lines: (0..lines).map(line).collect() }
    }

    /// The step function for orders. No two results are equal, so that no cache can serve them.
    pub fn advance(self) -> Self {
        static IDS: AtomicU64 = AtomicU64::new(1);
        let id = format!("order-{}", IDS.fetch_add(1, Relaxed));
        Self { id, left: crate::count_down(self.left), ..self }
    }

    /// Returns the result of a run: its number of steps, or 0 if the order came back wrong.
    pub fn result(&self, steps: u32, lines: u32) -> u32 {
        if self.lines.len() == lines as usize && self.coupon.is_none() { steps } else { 0 }
    }
}
