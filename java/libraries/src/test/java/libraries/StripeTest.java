package libraries;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.stripe.Stripe;
import com.stripe.StripeClient;
import com.stripe.exception.CardException;
import com.stripe.model.PaymentIntent;
import com.stripe.net.ApiResource;
import com.stripe.net.RequestOptions;
import com.stripe.param.PaymentIntentCreateParams;
import com.sun.net.httpserver.HttpServer;
import fusee.ApplicationException;
import fusee.Engine;
import fusee.Step;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.module.SimpleModule;

class StripeTest {
    private static final String PAID = """
            {"id": "pi_1", "object": "payment_intent", "amount": 990, "customer": "cus_1", "metadata": {"order": "7"},
             "latest_charge": {"id": "ch_1", "object": "charge", "paid": true}}""";
    private static final String DECLINED = """
            {"error": {"type": "card_error", "code": "card_declined", "decline_code": "lost_card", "message": "no"}}""";

    private static final SimpleModule INTENTS = new SimpleModule()
            .addSerializer(PaymentIntent.class, new ValueSerializer<>() {
                @Override
                public void serialize(PaymentIntent value, JsonGenerator out, SerializationContext context) {
                    out.writeRawValue(value.toJson());
                }
            })
            .addDeserializer(PaymentIntent.class, new ValueDeserializer<>() {
                @Override
                public PaymentIntent deserialize(JsonParser in, DeserializationContext context) {
                    return ApiResource.GSON.fromJson(context.readTree(in).toString(), PaymentIntent.class);
                }
            });

    @Test
    void aPaymentAndARefusalReachTheWorkflow() throws IOException {
        List<String> keys = new CopyOnWriteArrayList<>();
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/v1/payment_intents", exchange -> {
            try (exchange) {
                keys.add(exchange.getRequestHeaders().getFirst("Idempotency-Key"));
                exchange.sendResponseHeaders(keys.size() == 1 ? 200 : 402, 0);
                exchange.getResponseBody().write((keys.size() == 1 ? PAID : DECLINED).getBytes(UTF_8));
            }
        });
        Stripe.enableTelemetry = false;
        var stripe = StripeClient.builder()
                .setApiKey("sk_test_dummy")
                .setApiBase("http://127.0.0.1:" + server.getAddress().getPort())
                .build();
        Step.Function<Long, PaymentIntent> charge = cents -> stripe.v1()
                .paymentIntents()
                .create(
                        PaymentIntentCreateParams.builder()
                                .setAmount(cents)
                                .setCurrency("eur")
                                .build(),
                        RequestOptions.builder()
                                .setIdempotencyKey(Step.current().key())
                                .build());
        server.start();
        try {
            String text = Runs.textOf(Engine.builder().mapper(mapper -> mapper.addModule(INTENTS)), ctx -> {
                PaymentIntent paid = ctx.step("charge", charge, 990L);
                try {
                    return ctx.step("charge", charge, 5L);
                } catch (ApplicationException e) {
                    return List.of(
                            paid.getAmount(),
                            paid.getCustomer(),
                            paid.getMetadata(),
                            paid.getLatestChargeObject().getPaid(),
                            ((CardException) e.getCause()).getDeclineCode());
                }
            });
            assertEquals("[990, cus_1, {order=7}, true, lost_card]", text);
            assertEquals(List.of("run/1/1", "run/1/2"), keys);
        } finally {
            server.stop(0);
        }
    }
}
