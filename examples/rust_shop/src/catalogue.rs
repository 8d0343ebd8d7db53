//! What the shop sells, and in which currencies.

use crate::checkout::Order;
use crate::payments::{Payment, Payments};
use fusee::{Result, Step};

/// Returns the price of an order in cents of its currency, before the exchange rate has moved.
pub fn list_price(order: &Order) -> Result<f64, &'static str> {
    let euro_cents = match order.sku.as_str() {
        "tea-assam-250g" => 990,
        "tea-gyokuro-100g" => 2450,
        "tea-rooibos-250g" => 720,
        "tea-sencha-200g" => 1380,
        "pot-cast-iron-1l" => 6400,
        "pot-glass-600ml" => 2990,
        "cup-double-wall-2" => 1800,
        "strainer-fine" => 650,
        _ => return Err("the sku is unknown"),
    };
    let rate = match order.currency.as_str() {
        "EUR" => 1.0,
        "CHF" => 0.94,
        "GBP" => 0.86,
        "SEK" => 11.2,
        "USD" => 1.09,
        _ => return Err("the currency is unknown"),
    };
    Ok(f64::from(euro_cents) * f64::from(order.qty) * rate)
}

/// This is a step because exchange rates move, so that two quotes for one order differ.
pub async fn price(_: Step<Payments>, order: Order) -> Result<Payment> {
    let cents = list_price(&order)? * (0.98 + 0.04 * fastrand::f64());
    Ok(Payment { order: order.id, cents: cents.round() as u64, currency: order.currency })
}
