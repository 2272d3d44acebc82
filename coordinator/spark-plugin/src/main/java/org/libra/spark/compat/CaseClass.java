package org.libra.spark.compat;

import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import scala.Product;

/**
 * Creates and copies Spark's case classes by reflection, because their constructors differ between
 * Spark versions. A name that is no field of the class causes an {@link IllegalStateException}.
 */
public final class CaseClass {
  private CaseClass() {}

  /** Returns a copy of an instance, with one field set to a new value. */
  public static <T extends Product> T copy(T original, String field, Object value) {
    return copy(original, Collections.singletonMap(field, value));
  }

  /** Returns a copy of an instance, with these fields set to new values. */
  @SuppressWarnings("unchecked")
  public static <T extends Product> T copy(T original, Map<String, Object> changes) {
    Map<String, Object> fields = new HashMap<>();
    for (int i = 0; i < original.productArity(); i++) {
      fields.put(original.productElementName(i), original.productElement(i));
    }
    fields.putAll(changes);
    return create((Class<T>) original.getClass(), fields);
  }

  /** Creates an instance with these fields. All others get their default values. */
  public static <T> T create(Class<T> type, Map<String, Object> fields) {
    Constructor<?> constructor =
        Arrays.stream(type.getConstructors())
            .max(Comparator.comparingInt(Constructor::getParameterCount))
            .orElseThrow();
    // Scala declares one final field for each constructor parameter, in order, before all other
    // fields.
    List<String> names =
        Arrays.stream(type.getDeclaredFields())
            .filter(
                field ->
                    Modifier.isFinal(field.getModifiers())
                        && !Modifier.isStatic(field.getModifiers()))
            .map(Field::getName)
            .toList();
    Object[] arguments = new Object[constructor.getParameterCount()];
    // A renamed field would otherwise keep its old value, or get its default value.
    for (String field : fields.keySet()) {
      if (!names.subList(0, arguments.length).contains(field)) {
        throw Reflection.unknownVersion(type, new NoSuchFieldException(field));
      }
    }
    try {
      for (int i = 0; i < arguments.length; i++) {
        arguments[i] =
            fields.containsKey(names.get(i))
                ? fields.get(names.get(i))
                : type.getMethod("$lessinit$greater$default$" + (i + 1)).invoke(null);
      }
      return type.cast(constructor.newInstance(arguments));
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(type, error);
    }
  }
}
