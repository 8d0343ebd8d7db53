package manual;

/** Small steps that several pages call. Each prints the effect that a real one would have. */
class Services {
    static String charge(int cents) {
        System.out.println("charging " + cents);
        return "payment-" + cents;
    }

    static String chargeCard(int cents) {
        return charge(cents);
    }

    static void refund(String payment) {
        System.out.println("refunding " + payment);
    }

    static void reserve(String item) {
        System.out.println("reserving " + item);
    }

    static void release(String item) {
        System.out.println("releasing " + item);
    }

    static String ship(String item) {
        if (item.equals("piano")) {
            throw new IllegalArgumentException("too heavy");
        }
        return "shipped " + item;
    }

    static int price(String item) {
        return 100 * item.length();
    }

    static void send(String text) {
        System.out.println(text);
    }
}
