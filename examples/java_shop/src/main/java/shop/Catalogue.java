package shop;

import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/** What the shop sells, and in which currencies. */
final class Catalogue {
    private static final Map<String, Integer> EURO_CENTS = Map.of(
            "tea-assam-250g", 990,
            "tea-gyokuro-100g", 2450,
            "tea-rooibos-250g", 720,
            "tea-sencha-200g", 1380,
            "pot-cast-iron-1l", 6400,
            "pot-glass-600ml", 2990,
            "cup-double-wall-2", 1800,
            "strainer-fine", 650);
    private static final Map<String, Double> RATES =
            Map.of("EUR", 1.0, "CHF", 0.94, "GBP", 0.86, "SEK", 11.2, "USD", 1.09);

    private Catalogue() {}

    static boolean offers(String sku, String currency) {
        return sku != null && currency != null && EURO_CENTS.containsKey(sku) && RATES.containsKey(currency);
    }

    /** This is a step because exchange rates move, so that two quotes for one order differ. */
    static Payments.Payment price(Checkout.Order order) {
        double rate = RATES.get(order.currency()) * ThreadLocalRandom.current().nextDouble(0.98, 1.02);
        long cents = Math.round(rate * EURO_CENTS.get(order.sku()) * order.qty());
        return new Payments.Payment(order.id(), cents, order.currency());
    }
}
