package fusee;

import java.lang.reflect.Type;

/** Finds out whether the application has Jackson 2. Only then may the two classes load that are compiled against it. */
final class Jackson2 {
    private static final Class<?> TREE = treeClass();

    static final boolean IS_PRESENT = TREE != null;

    private Jackson2() {}

    private static Class<?> treeClass() {
        try {
            return Class.forName("com.fasterxml.jackson.databind.JsonNode");
        } catch (ClassNotFoundException e) {
            return null;
        }
    }

    static boolean isTreeType(Type type) {
        return type.equals(TREE);
    }

    static boolean isTree(Object value) {
        return IS_PRESENT && TREE.isInstance(value);
    }
}
