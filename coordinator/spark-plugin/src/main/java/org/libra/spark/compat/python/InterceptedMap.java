package org.libra.spark.compat.python;

import java.lang.invoke.MethodHandles;
import java.util.function.BiFunction;
import org.apache.xbean.asm9.ClassWriter;
import org.apache.xbean.asm9.Opcodes;
import org.apache.xbean.asm9.Type;
import org.apache.xbean.asm9.commons.GeneratorAdapter;
import org.apache.xbean.asm9.commons.Method;
import org.libra.spark.compat.Reflection;
import scala.Function0;
import scala.collection.mutable.HashMap;

/**
 * Creates a Scala HashMap whose {@code getOrElseUpdate} only calls a function. The subclass is
 * generated, because javac rejects the signatures that it would inherit.
 */
public final class InterceptedMap {
  private static final String NAME = InterceptedMap.class.getName() + "Generated";
  private static final String FIELD = "getOrElseUpdate";

  private static Class<?> generated;

  private InterceptedMap() {}

  /** Also recognizes a map that the plug-in has created in another class loader. */
  public static boolean isInstance(Object map) {
    return map.getClass().getName().equals(NAME);
  }

  /** Returns an empty map. */
  @SuppressWarnings("unchecked")
  public static synchronized <K, V> HashMap<K, V> create(
      BiFunction<K, Function0<V>, V> getOrElseUpdate) {
    try {
      if (generated == null) {
        generated = MethodHandles.lookup().defineClass(bytecode());
      }
      Object map = generated.getConstructor().newInstance();
      Reflection.write(map, FIELD, getOrElseUpdate);
      return (HashMap<K, V>) map;
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("Libra's plug-in cannot extend Scala's HashMap", error);
    }
  }

  private static byte[] bytecode() {
    Type self = Type.getObjectType(NAME.replace('.', '/'));
    Type parent = Type.getType(HashMap.class);
    Type function = Type.getType(BiFunction.class);
    ClassWriter type = new ClassWriter(ClassWriter.COMPUTE_MAXS);
    type.visit(
        Opcodes.V17,
        Opcodes.ACC_PUBLIC,
        self.getInternalName(),
        null,
        parent.getInternalName(),
        null);
    type.visitField(Opcodes.ACC_PRIVATE, FIELD, function.getDescriptor(), null, null);

    Method constructor = Method.getMethod("void <init> ()");
    GeneratorAdapter code = new GeneratorAdapter(Opcodes.ACC_PUBLIC, constructor, null, null, type);
    code.loadThis();
    code.invokeConstructor(parent, constructor);
    code.returnValue();
    code.endMethod();

    Method lookup = Method.getMethod("Object getOrElseUpdate (Object, scala.Function0)");
    code = new GeneratorAdapter(Opcodes.ACC_PUBLIC, lookup, null, null, type);
    code.loadThis();
    code.getField(self, FIELD, function);
    code.loadArgs();
    code.invokeInterface(function, Method.getMethod("Object apply (Object, Object)"));
    code.returnValue();
    code.endMethod();
    return type.toByteArray();
  }
}
