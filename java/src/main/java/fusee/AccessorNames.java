package fusee;

import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.cfg.MapperConfig;
import tools.jackson.databind.introspect.AccessorNamingStrategy;
import tools.jackson.databind.introspect.AnnotatedClass;
import tools.jackson.databind.introspect.AnnotatedField;
import tools.jackson.databind.introspect.AnnotatedMethod;
import tools.jackson.databind.introspect.DefaultAccessorNamingStrategy;

/** Names the property of a method as stored values have it: {@code getURL} gives "url", where Jackson 3 has "URL". */
final class AccessorNames extends AccessorNamingStrategy.Provider {
    private final AccessorNamingStrategy.Provider standard =
            new DefaultAccessorNamingStrategy.Provider().withFirstCharAcceptance(true, true);

    @Override
    public AccessorNamingStrategy forPOJO(MapperConfig<?> config, AnnotatedClass type) {
        return new Lowering(standard.forPOJO(config, type));
    }

    @Override
    public AccessorNamingStrategy forBuilder(MapperConfig<?> config, AnnotatedClass builder, BeanDescription built) {
        return new Lowering(standard.forBuilder(config, builder, built));
    }

    @Override
    public AccessorNamingStrategy forRecord(MapperConfig<?> config, AnnotatedClass type) {
        return new Lowering(standard.forRecord(config, type));
    }

    private static final class Lowering extends AccessorNamingStrategy {
        private final AccessorNamingStrategy standard;

        Lowering(AccessorNamingStrategy standard) {
            this.standard = standard;
        }

        @Override
        public String findNameForIsGetter(AnnotatedMethod method, String name) {
            return lowered(standard.findNameForIsGetter(method, name));
        }

        @Override
        public String findNameForRegularGetter(AnnotatedMethod method, String name) {
            String property = standard.findNameForRegularGetter(method, name);
            return name.equals(property) ? name : lowered(property); // A record's component keeps its name.
        }

        @Override
        public String findNameForMutator(AnnotatedMethod method, String name) {
            return lowered(standard.findNameForMutator(method, name));
        }

        @Override
        public String modifyFieldName(AnnotatedField field, String name) {
            return standard.modifyFieldName(field, name);
        }

        private static String lowered(String name) {
            if (name == null) {
                return null;
            }
            char[] letters = name.toCharArray();
            for (int i = 0; i < letters.length && Character.isUpperCase(letters[i]); i++) {
                letters[i] = Character.toLowerCase(letters[i]);
            }
            return new String(letters);
        }
    }
}
