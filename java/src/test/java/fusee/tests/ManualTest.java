package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ManualTest extends Scripts {
    /** What the examples of the Javadoc may use without declaring it. */
    private static final String SCOPE = """
            import fusee.*; import fusee.errors.*; import java.nio.file.*; import java.time.*; import java.util.*;
            import org.slf4j.MDC; import static org.junit.jupiter.api.Assertions.*;
            record Order(String item, long cents) {}
            interface Bank { String charge(long cents, String key); }
            interface Shop {
                String checkout(Context ctx, Order order); String charge(long cents); void refund(String payment);
            }
            class Examples {
                Workflow<Order, String> CHECKOUT; Order order; Shop shop; Bank bank;
                Engine.Builder builder; Client client; Context ctx; String token;
            """;

    @Test
    void theExamplesOfTheJavadocCompile(@TempDir Path folder) throws Exception {
        var source = new StringBuilder(SCOPE);
        try (var files = Files.list(Path.of("src/main/java/fusee"))) {
            for (Path file : files.toList()) {
                var examples = Pattern.compile("(?s)<pre>\\{@code(.*?)}</pre>").matcher(Files.readString(file));
                while (examples.find()) {
                    source.append("{" + examples.group(1).replaceAll("(?m)^ *\\*", "") + "}");
                }
            }
        }
        contains(source, "MdcPropagator", "TestEngine.open");
        compile(folder.resolve("Examples.java"), source + "}");
    }

    /** The second block of the page has the imports of the later ones, which are members of the first one's class. */
    @Test
    void theCodeOfThePageCompilesAndItsTestsPass(@TempDir Path folder) throws Exception {
        String page = Files.readString(Path.of("../docs/languages/java.md"));
        List<String> blocks = Pattern.compile("(?s)```java\n(.*?)```")
                .matcher(page)
                .results()
                .map(it -> it.group(1))
                .toList();
        String cart = """
                @Test void cart() {
                    try (var engine = TestEngine.open(Engine.builder().workflow(CART, (ctx, total) -> new Cart().run(ctx, total)))) {
                        assertEquals(250, shop(engine));
                    }
                }""";
        compile(
                folder.resolve("Shop.java"),
                blocks.get(1) + blocks.get(0).replaceFirst("}\\s*\\z", "")
                        + String.join("\n", blocks.subList(2, blocks.size())) + cart + "}");
        try (var loader = new URLClassLoader(
                new URL[] {folder.toUri().toURL()}, getClass().getClassLoader())) {
            Class<?> shop = loader.loadClass("Shop");
            List<Method> tests = Stream.of(shop.getDeclaredMethods())
                    .filter(method -> method.isAnnotationPresent(Test.class))
                    .toList();
            assertEquals(3, tests.size());
            for (Method test : tests) {
                test.setAccessible(true);
                test.invoke(shop.getConstructor().newInstance());
            }
        }
    }
}
