package manual;

// begin replicas/program
import fusee.*;

public class Replica {
    static final Signal<Boolean> APPROVED = Signal.of("approved", Boolean.class);
    static final Workflow<Void, String> CHECKOUT =
            Workflow.of("checkout", Void.class, String.class);

    static String charge(int cents) {
        System.out.println("charging " + cents);
        return "payment-1";
    }

    static String checkout(Context ctx, Void none) {
        String payment = ctx.step("charge", Replica::charge, 990);
        return ctx.waitFor(APPROVED) ? payment : "rejected";
    }

    public static void main(String[] args) {
        Engine engine = Engine.builder().workflow(CHECKOUT, Replica::checkout).open();
        Runtime.getRuntime().addShutdownHook(new Thread(engine::close));
        engine.onExit().join(); // A real application serves its requests meanwhile.
    }
}
// end replicas/program
