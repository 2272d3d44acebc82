package org.libra.spark.compat;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import org.apache.commons.lang3.ClassUtils;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.commons.lang3.reflect.ConstructorUtils;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.util.Utils;

/**
 * Finds and uses members by name. Where a method declares no exception, a missing member causes an
 * {@link IllegalStateException}, and so fails the user's statement.
 */
public final class Reflection {
  private Reflection() {}

  /** Calls a chain of public no-argument methods, as in {@code object.a().b()}. */
  @SuppressWarnings("unchecked")
  public static <T> T callGetterChain(Object object, String... methods) {
    Object value = object;
    try {
      for (String method : methods) {
        Method getter = value.getClass().getMethod(method);
        // The class of a public method can be private, as in Iceberg's REST catalog.
        getter.trySetAccessible();
        value = invoke(getter, value);
      }
      return (T) value;
    } catch (NoSuchMethodException error) {
      throw unknownVersion(value.getClass(), error);
    }
  }

  /** Calls the public method that takes these arguments. */
  public static Object call(Object target, String name, Object... arguments) {
    Method method =
        MethodUtils.getMatchingAccessibleMethod(
            target.getClass(), name, ClassUtils.toClass(arguments));
    if (method == null) {
      throw unknownVersion(target.getClass(), new NoSuchMethodException(name));
    }
    return invoke(method, target, arguments);
  }

  /** Like {@link #call}, for a method that may be protected. */
  public static Object callProtected(Object target, String name, Object... arguments) {
    Method method =
        MethodUtils.getMatchingMethod(target.getClass(), name, ClassUtils.toClass(arguments));
    if (method == null) {
      throw unknownVersion(target.getClass(), new NoSuchMethodException(name));
    }
    method.setAccessible(true);
    return invoke(method, target, arguments);
  }

  /** Creates an object of a class that the plug-in's own class loader may not see. */
  @SuppressWarnings("unchecked")
  public static <T> T construct(String name, Object... arguments) {
    try {
      Class<?> type = Class.forName(name, true, Utils.getContextOrSparkClassLoader());
      return (T) ConstructorUtils.invokeConstructor(type, arguments);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("Libra's plug-in cannot create a " + name, error);
    }
  }

  /** Calls a method. Its exceptions pass unchanged, also checked ones. */
  public static Object invoke(Method method, Object target, Object... arguments) {
    try {
      return method.invoke(target, arguments);
    } catch (InvocationTargetException failed) {
      throw ExceptionUtils.asRuntimeException(failed.getCause());
    } catch (IllegalAccessException error) {
      throw unknownVersion(method.getDeclaringClass(), error);
    }
  }

  /** Returns the value of a field, which may be private. */
  @SuppressWarnings("unchecked")
  public static <T> T read(Object owner, String name) {
    try {
      return (T) field(owner.getClass(), name).get(owner);
    } catch (ReflectiveOperationException error) {
      throw unknownVersion(owner.getClass(), error);
    }
  }

  /** Sets a field, which may be private and final. */
  public static void write(Object owner, String name, Object value) {
    try {
      field(owner.getClass(), name).set(owner, value);
    } catch (ReflectiveOperationException error) {
      throw unknownVersion(owner.getClass(), error);
    }
  }

  /** Returns the objects in an object's fields, apart from the JDK's private ones. */
  public static List<Object> referencesOf(Object owner) {
    List<Object> values = new ArrayList<>();
    try {
      for (Field field : FieldUtils.getAllFields(owner.getClass())) {
        boolean isReadable = !Modifier.isStatic(field.getModifiers()) && field.trySetAccessible();
        Object value = isReadable ? field.get(owner) : null;
        if (value != null) {
          values.add(value);
        }
      }
    } catch (IllegalAccessException error) {
      throw unknownVersion(owner.getClass(), error);
    }
    return values;
  }

  /** Returns an accessible field of the class or of a superclass. */
  static Field field(Class<?> type, String name) throws NoSuchFieldException {
    for (Class<?> owner = type; owner != null; owner = owner.getSuperclass()) {
      for (Field field : owner.getDeclaredFields()) {
        if (field.getName().equals(name)) {
          field.setAccessible(true);
          return field;
        }
      }
    }
    throw new NoSuchFieldException(type.getName() + "." + name);
  }

  /** Returns an accessible method that the class itself declares. */
  static Method method(Class<?> type, String name, Class<?>... parameters)
      throws NoSuchMethodException {
    Method method = type.getDeclaredMethod(name, parameters);
    method.setAccessible(true);
    return method;
  }

  static IllegalStateException unknownVersion(Class<?> type, Exception cause) {
    return new IllegalStateException(
        "Libra's plug-in does not support this version of " + type.getName(), cause);
  }
}
