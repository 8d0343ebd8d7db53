/**
 * Durable workflows, which go on after a crash without repeating their finished steps.
 *
 * <p>Begin with {@link fusee.Engine}, which runs the workflows and is their {@link fusee.Client}. Workflow code acts
 * through its {@link fusee.Context}, and a step's function through {@link fusee.Step}. Tests use a
 * {@link fusee.TestEngine}.
 *
 * <pre>{@code
 * Workflow<Order, String> checkout = Workflow.of("checkout", Order.class, String.class);
 * Engine.Builder builder = Engine.builder().directory(Path.of("data")).workflow(checkout, (ctx, order) -> {
 *     String payment = ctx.step("charge", shop::charge, order.cents(), Retry.attempts(5));
 *     ctx.sleep(Duration.ofSeconds(3));
 *     return order.item() + " is paid by " + payment;
 * });
 * try (Engine engine = builder.open()) {
 *     System.out.println(engine.start(checkout, "order-7", new Order("tea", 990)).result());
 * }
 * }</pre>
 */
package fusee;
