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
    /** The later blocks of the page are members of the first one's class. */
    @Test
    void theCodeOfThePageCompilesAndItsTestsPass(@TempDir Path folder) throws Exception {
        String page = Files.readString(Path.of("../docs/java.md"));
        List<String> blocks = Pattern.compile("(?s)```java\n(.*?)```")
                .matcher(page)
                .results()
                .map(it -> it.group(1))
                .toList();
        String imports =
                "import com.fasterxml.jackson.core.type.TypeReference; import fusee.errors.*; import java.util.*; import org.junit.jupiter.api.*; import static org.junit.jupiter.api.Assertions.*;";
        String cart = """
                @Test void cart() {
                    try (var engine = TestEngine.open(Engine.builder().workflow(CART, (ctx, total) -> new Cart().run(ctx, total)))) {
                        assertEquals(250, shop(engine));
                    }
                }""";
        compile(
                folder.resolve("Shop.java"),
                imports + blocks.get(0).replaceFirst("}\\s*\\z", "")
                        + String.join("\n", blocks.subList(1, blocks.size())) + cart + "}");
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
