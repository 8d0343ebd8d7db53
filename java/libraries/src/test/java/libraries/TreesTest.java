package libraries;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import java.math.BigDecimal;
import java.util.Arrays;
import java.util.Map;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.ObjectNode;

class TreesTest {
    record Event(ObjectNode body, ArrayNode none, JsonNode missing, Map<String, Object> untyped) {}

    @Test
    void theTreesOfJackson3KeepTheirDigits() {
        ObjectNode tree = new ObjectMapper().createObjectNode().put("id", 5L).put("total", new BigDecimal("19.90"));
        tree.putArray("items").add(0.1).add("é\n").addNull().add(Long.MAX_VALUE);
        String text = Runs.textOf(Engine.builder(), ctx -> {
            JsonNode copy = ctx.step("echo", (JsonNode given) -> given, tree);
            Event event = ctx.step("wrap", () -> new Event(tree, null, tree.path("no"), Map.of("id", tree.get("id"))));
            return Arrays.asList(copy, event.body, event.none, event.missing.isNull(), event.untyped);
        });
        assertEquals(Arrays.asList(tree, tree, null, true, Map.of("id", 5)).toString(), text);
    }
}
