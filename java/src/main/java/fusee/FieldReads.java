package fusee;

import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.SerializedLambda;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Finds the fields that a step's function reads. A lambda captures all of {@code this}, and workflow code may change the
 * fields that the step does not use, so only the bytecode can tell a mistake from correct code.
 *
 * <p>It follows calls only within the class that has made the lambda. It leaves out what threads share on purpose: volatile
 * fields, fields that the step assigns, and methods that take a lock. Chapters 4 and 6 of the JVM's specification define
 * the format.
 */
final class FieldReads {
    private static final int GETFIELD = 180;
    private static final int PUTFIELD = 181;
    private static final int INVOKEVIRTUAL = 182;
    private static final int INVOKEINTERFACE = 185;
    private static final int MONITORENTER = 194;

    private record Member(String owner, String name, String descriptor) {}

    /** An entry is a text, one index, or two indexes in the halves of an int. */
    private final Object[] constants;

    private final Map<Member, ByteBuffer> unvisited = new HashMap<>();
    private final Set<Member> read = new HashSet<>();
    private final Set<Member> assigned = new HashSet<>();

    /** Returns no fields if the class file is missing or has an unknown form. */
    static List<Field> of(SerializedLambda lambda, ClassLoader loader) {
        String owner = lambda.getCapturingClass();
        try (InputStream file = loader.getResourceAsStream(owner + ".class")) {
            if (file == null) {
                return List.of();
            }
            var reads = new FieldReads(owner, new DataInputStream(new ByteArrayInputStream(file.readAllBytes())));
            reads.visit(new Member(lambda.getImplClass(), lambda.getImplMethodName(), lambda.getImplMethodSignature()));
            reads.read.removeAll(reads.assigned);
            var fields = new ArrayList<Field>();
            for (Member member : reads.read) {
                Differences.FIELDS.get(Class.forName(member.owner.replace('/', '.'), false, loader)).stream()
                        .filter(field -> field.getName().equals(member.name))
                        .findFirst()
                        .filter(field -> !Modifier.isVolatile(field.getModifiers()) && field.trySetAccessible())
                        .ifPresent(fields::add);
            }
            return fields;
        } catch (IOException | ClassNotFoundException | LinkageError | RuntimeException e) {
            return List.of();
        }
    }

    private FieldReads(String owner, DataInputStream in) throws IOException {
        in.skipNBytes(8); // The magic number and the version.
        constants = new Object[in.readUnsignedShort()];
        for (int i = 1; i < constants.length; i++) {
            switch (in.readUnsignedByte()) {
                case 1 -> constants[i] = in.readUTF();
                case 7, 8, 16, 19, 20 -> constants[i] = in.readUnsignedShort();
                case 3, 4, 9, 10, 11, 12, 17, 18 -> constants[i] = in.readInt();
                case 5, 6 -> constants[i++] = in.readLong(); // It takes two entries.
                case 15 -> in.skipNBytes(3);
                default -> throw new IOException("an unknown kind of constant");
            }
        }
        in.skipNBytes(6); // The flags, the class and its superclass.
        in.skipNBytes(2L * in.readUnsignedShort()); // The interfaces.
        readMembers(owner, in); // The fields.
        readMembers(owner, in); // The methods.
    }

    private void readMembers(String owner, DataInputStream in) throws IOException {
        for (int left = in.readUnsignedShort(); left > 0; left--) {
            boolean locks = Modifier.isSynchronized(in.readUnsignedShort());
            var member = new Member(owner, textAt(in.readUnsignedShort()), textAt(in.readUnsignedShort()));
            for (int attributes = in.readUnsignedShort(); attributes > 0; attributes--) {
                String name = textAt(in.readUnsignedShort());
                var content = ByteBuffer.wrap(in.readNBytes(in.readInt()));
                if (name.equals("Code") && !locks) {
                    unvisited.put(member, content.slice(8, content.getInt(4)));
                }
            }
        }
    }

    private void visit(Member method) {
        ByteBuffer code = unvisited.remove(method);
        var fields = new ArrayList<Member>();
        var callees = new ArrayList<Member>();
        boolean locks = false;
        for (int at = 0; code != null && at < code.limit(); at = endOfInstruction(code, at)) {
            int opcode = Byte.toUnsignedInt(code.get(at));
            locks |= opcode == MONITORENTER;
            if (opcode == GETFIELD) {
                fields.add(memberAt(code.getChar(at + 1)));
            } else if (opcode == PUTFIELD) {
                assigned.add(memberAt(code.getChar(at + 1)));
            } else if (opcode >= INVOKEVIRTUAL && opcode <= INVOKEINTERFACE) {
                callees.add(memberAt(code.getChar(at + 1)));
            }
        }
        if (!locks && callees.stream().noneMatch(callee -> callee.owner.startsWith("java/util/concurrent/locks/"))) {
            read.addAll(fields);
            callees.forEach(this::visit);
        }
    }

    private static int endOfInstruction(ByteBuffer code, int at) {
        int opcode = Byte.toUnsignedInt(code.get(at));
        int table = (at + 4) & ~3;
        return switch (opcode) {
            case 170 -> table + 16 + 4 * (code.getInt(table + 8) - code.getInt(table + 4)); // tableswitch
            case 171 -> table + 8 + 8 * code.getInt(table + 4); // lookupswitch
            case 196 -> at + (code.get(at + 1) == (byte) 132 ? 6 : 4); // wide, perhaps with iinc
            case 16, 18, 21, 22, 23, 24, 25, 54, 55, 56, 57, 58, 169, 188 -> at + 2;
            case 17, 19, 20, 132, 178, 179, 180, 181, 182, 183, 184, 187, 189, 192, 193, 198, 199 -> at + 3;
            case 197 -> at + 4;
            case 185, 186, 200, 201 -> at + 5;
            default -> at + (opcode >= 153 && opcode <= 168 ? 3 : 1); // A branch, or one without operands.
        };
    }

    private Member memberAt(int index) {
        int reference = (int) constants[index];
        int nameAndType = (int) constants[reference & 0xffff];
        return new Member(
                textAt((int) constants[reference >>> 16]), textAt(nameAndType >>> 16), textAt(nameAndType & 0xffff));
    }

    private String textAt(int index) {
        return (String) constants[index];
    }
}
