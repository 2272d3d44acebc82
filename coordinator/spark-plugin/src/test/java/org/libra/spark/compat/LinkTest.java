package org.libra.spark.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.xbean.asm9.ClassReader;
import org.apache.xbean.asm9.ClassVisitor;
import org.apache.xbean.asm9.Handle;
import org.apache.xbean.asm9.MethodVisitor;
import org.apache.xbean.asm9.Opcodes;
import org.apache.xbean.asm9.Type;
import org.apache.xbean.asm9.tree.ClassNode;
import org.junit.jupiter.api.Test;

/**
 * Resolves each class and member that the plug-in's code refers to, in the Spark under test. The
 * JVM does that only at the first use, so a jar that does not fit could fail after days. This test
 * matters when the jar was built with another patch release: see {@code test.sh}.
 */
class LinkTest {
  private final Set<String> problems = new TreeSet<>();
  private final Map<String, Declared> classes = new HashMap<>();
  private int references;

  @Test
  void thePluginIsBinaryCompatibleWithTheSparkUnderTest() throws Exception {
    Path code =
        Path.of(SparkVersion.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    try (FileSystem jar = Files.isDirectory(code) ? null : FileSystems.newFileSystem(code);
        Stream<Path> files = Files.walk(jar == null ? code : jar.getPath("/"))) {
      for (Path file : files.filter(it -> it.toString().endsWith(".class")).toList()) {
        checkClass(new ClassReader(Files.readAllBytes(file)));
      }
    }
    assertEquals(Set.of(), problems);
    assertTrue(references > 1000, references + " references");
  }

  @Test
  void missingClassesAndIncompatibleMethodsAreDetected() {
    checkMember("java/util/Gone", "size", "()I", false, false);
    checkMember("java/util/List", "size", "()J", false, true);
    checkMember("java/util/List", "size", "()I", false, false);
    checkMember("java/util/List", "size", "()I", true, true);
    assertEquals(4, problems.size(), problems.toString());
  }

  private void checkClass(ClassReader reader) throws ClassNotFoundException {
    // The JVM verifies the class when it lists the methods, but runs none of its code.
    Class<?> type =
        Class.forName(
            reader.getClassName().replace('/', '.'), false, LinkTest.class.getClassLoader());
    Method[] methods = type.getMethods();
    if (!Modifier.isAbstract(type.getModifiers())) {
      for (Method method : methods) {
        if (Modifier.isAbstract(method.getModifiers())) {
          problems.add(type.getName() + " does not implement " + method);
        }
      }
    }
    reader.accept(
        new ClassVisitor(Opcodes.ASM9) {
          @Override
          public MethodVisitor visitMethod(
              int access, String name, String descriptor, String signature, String[] errors) {
            return new Instructions();
          }
        },
        ClassReader.SKIP_DEBUG);
  }

  /**
   * @param isInterface whether the owner must be an interface; null for a field, where both will do
   */
  private void checkMember(
      String owner, String name, String descriptor, boolean isStatic, Boolean isInterface) {
    references++;
    Declared type = load(owner);
    if (type == null) {
      return;
    }
    String member = owner + "." + name + descriptor;
    Integer modifiers = type.members().get(name + descriptor);
    if (isInterface != null && isInterface != type.isInterface()) {
      problems.add(owner + (isInterface ? " is no longer an interface" : " is now an interface"));
    } else if (modifiers == null) {
      problems.add(member + " is missing");
    } else if (Modifier.isStatic(modifiers) != isStatic) {
      problems.add(member + (isStatic ? " is no longer static" : " is now static"));
    } else if (!owner.startsWith("org/libra/")
        && (modifiers & (Modifier.PUBLIC | Modifier.PROTECTED)) == 0) {
      problems.add(member + " is no longer public");
    }
  }

  /**
   * Reads a class from its file. Reflection would not do: it fails if any member has a type that is
   * not on the class path. Returns null, and records a problem, if there is no such class.
   */
  private Declared load(String name) {
    // Arrays have the members of Object.
    if (name.startsWith("[")) {
      Type element = Type.getType(name).getElementType();
      return element.getSort() == Type.OBJECT && load(element.getInternalName()) == null
          ? null
          : load("java/lang/Object");
    }
    if (classes.containsKey(name)) {
      return classes.get(name);
    }
    ClassNode node = new ClassNode();
    try {
      new ClassReader(name).accept(node, ClassReader.SKIP_CODE);
    } catch (IOException missing) {
      problems.add(name + " is missing");
      return null;
    }
    Map<String, Integer> members = new HashMap<>();
    Stream.concat(node.interfaces.stream(), Stream.ofNullable(node.superName))
        .map(this::load)
        .filter(Objects::nonNull)
        .forEach(parent -> members.putAll(parent.members()));
    members.keySet().removeIf(member -> member.startsWith("<init>"));
    node.methods.forEach(method -> members.put(method.name + method.desc, method.access));
    node.fields.forEach(field -> members.put(field.name + field.desc, field.access));
    Declared declared = new Declared(Modifier.isInterface(node.access), members);
    classes.put(name, declared);
    return declared;
  }

  /**
   * @param members the modifiers of the class's own and inherited members, by name and descriptor
   */
  private record Declared(boolean isInterface, Map<String, Integer> members) {}

  private final class Instructions extends MethodVisitor {
    Instructions() {
      super(Opcodes.ASM9);
    }

    @Override
    public void visitMethodInsn(
        int opcode, String owner, String name, String descriptor, boolean isInterface) {
      checkMember(owner, name, descriptor, opcode == Opcodes.INVOKESTATIC, isInterface);
    }

    @Override
    public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
      checkMember(
          owner,
          name,
          descriptor,
          opcode == Opcodes.GETSTATIC || opcode == Opcodes.PUTSTATIC,
          null);
    }

    @Override
    public void visitTypeInsn(int opcode, String type) {
      load(type);
    }

    @Override
    public void visitLdcInsn(Object value) {
      if (value instanceof Type type && type.getSort() == Type.OBJECT) {
        load(type.getInternalName());
      }
    }

    /**
     * A lambda or a method reference implements a method of an interface, and calls another method.
     */
    @Override
    public void visitInvokeDynamicInsn(
        String name, String descriptor, Handle bootstrap, Object... arguments) {
      if (bootstrap.getOwner().endsWith("/LambdaMetafactory")) {
        String function = Type.getReturnType(descriptor).getInternalName();
        checkMember(function, name, ((Type) arguments[0]).getDescriptor(), false, true);
        Handle body = (Handle) arguments[1];
        checkMember(
            body.getOwner(),
            body.getName(),
            body.getDesc(),
            body.getTag() == Opcodes.H_INVOKESTATIC,
            body.isInterface());
      }
    }
  }
}
