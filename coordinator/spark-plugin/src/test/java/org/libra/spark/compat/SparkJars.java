package org.libra.spark.compat;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.stream.IntStream;
import org.apache.xbean.asm9.ClassReader;
import org.apache.xbean.asm9.ClassVisitor;
import org.apache.xbean.asm9.MethodVisitor;
import org.apache.xbean.asm9.Opcodes;
import org.apache.xbean.asm9.Type;
import org.apache.xbean.asm9.signature.SignatureReader;
import org.apache.xbean.asm9.signature.SignatureVisitor;

/**
 * The classes in the jars of Spark, or of Delta Lake and Iceberg. They are read as bytes, because
 * some cannot be loaded without optional libraries, and a test must not skip those.
 */
public final class SparkJars {
  /** The variable that {@code tests/lake.sh} sets. Its jars are for Spark 4.1. */
  public static final String LAKE_VARIABLE = "LIBRA_TEST_LAKE";

  private static final String PACKAGES =
      "(org/apache/spark/(sql|ml)|org/apache/iceberg/spark|io/delta)/.*\\.class";

  public static final SparkJars SPARK =
      new SparkJars(System.getProperty("java.class.path"), "spark-.*\\.jar");

  private static SparkJars lake;

  /**
   * A parameter of a case class.
   *
   * @param type has no package names, as in {@code Option<LogicalPlan>}
   */
  public record Field(String name, String type) {
    @Override
    public String toString() {
      return name + ":" + type;
    }
  }

  /** A class that is not abstract, with the parameters of its longest constructor. */
  public record Node(String className, List<Field> fields) {
    /** Returns the name without package and outer class, as {@code commands.txt} has it. */
    public String name() {
      return simpleName(className);
    }
  }

  private final Map<String, byte[]> concrete = new TreeMap<>();
  private final Map<String, List<String>> parents = new TreeMap<>();

  private SparkJars(String classPath, String jarNames) {
    for (String path : classPath.split(File.pathSeparator)) {
      if (new File(path).getName().matches(jarNames)) {
        try (JarFile jar = new JarFile(path)) {
          for (JarEntry entry :
              jar.stream().filter(it -> it.getName().matches(PACKAGES)).toList()) {
            try (InputStream file = jar.getInputStream(entry)) {
              add(file.readAllBytes());
            }
          }
        } catch (IOException error) {
          throw new UncheckedIOException(error);
        }
      }
    }
  }

  private void add(byte[] bytes) {
    ClassReader type = new ClassReader(bytes);
    List<String> all = new ArrayList<>(Arrays.asList(type.getInterfaces()));
    all.add(type.getSuperName());
    parents.put(type.getClassName(), all);
    // Plan nodes and expressions extend a class of Spark. So the other bytes need no memory.
    if ((type.getAccess() & Opcodes.ACC_ABSTRACT) == 0
        && !type.getSuperName().matches("(java|scala)/.*|org/sparkproject/.*")) {
      concrete.put(type.getClassName(), bytes);
    }
  }

  /** Returns the classes of Delta Lake and Iceberg. Needs {@link #LAKE_VARIABLE}. */
  public static synchronized SparkJars lake() {
    if (lake == null) {
      lake = new SparkJars(System.getenv(LAKE_VARIABLE), "(delta|iceberg)-spark.*\\.jar");
    }
    return lake;
  }

  /** Returns the plan nodes or expressions of a type, ordered by their full names. */
  public List<Node> subclassesOf(Class<?> type) {
    return concrete.keySet().stream()
        .filter(name -> isA(name, type))
        .map(name -> new Node(name, fieldsOf(concrete.get(name))))
        .toList();
  }

  public boolean isA(Node node, Class<?> type) {
    return isA(node.className(), type);
  }

  private boolean isA(String name, Class<?> type) {
    return name.equals(type.getName().replace('.', '/'))
        || parents.getOrDefault(name, SPARK.parents.getOrDefault(name, List.of())).stream()
            .anyMatch(parent -> isA(parent, type));
  }

  private static List<Field> fieldsOf(byte[] bytes) {
    List<Field> longest = new ArrayList<>();
    ClassVisitor constructors =
        new ClassVisitor(Opcodes.ASM9) {
          @Override
          public MethodVisitor visitMethod(
              int access, String method, String descriptor, String signature, String[] errors) {
            if (!method.equals("<init>")) {
              return null;
            }
            List<String> types = parameterTypes(signature == null ? descriptor : signature);
            List<String> names = new ArrayList<>();
            return new MethodVisitor(Opcodes.ASM9) {
              @Override
              public void visitParameter(String name, int parameterAccess) {
                names.add(name);
              }

              @Override
              public void visitEnd() {
                // A generic signature omits the outer object, which comes first.
                int skipped = names.size() - types.size();
                if (skipped >= 0 && types.size() > longest.size()) {
                  longest.clear();
                  IntStream.range(0, types.size())
                      .forEach(i -> longest.add(new Field(names.get(skipped + i), types.get(i))));
                }
              }
            };
          }
        };
    new ClassReader(bytes).accept(constructors, ClassReader.SKIP_CODE);
    return longest;
  }

  private static List<String> parameterTypes(String signature) {
    List<StringBuilder> types = new ArrayList<>();
    new SignatureReader(signature)
        .accept(
            new SignatureVisitor(Opcodes.ASM9) {
              @Override
              public SignatureVisitor visitParameterType() {
                types.add(new StringBuilder());
                return new TypePrinter(types.get(types.size() - 1));
              }
            });
    return types.stream().map(StringBuilder::toString).toList();
  }

  private static String simpleName(String className) {
    return className.replaceFirst("\\$$", "").replaceFirst(".*[/$]", "");
  }

  /** Prints one type. An array is printed as in Scala, such as {@code Array<byte>}. */
  private static final class TypePrinter extends SignatureVisitor {
    private final StringBuilder text;
    private String end = "";
    private boolean hasArguments;

    TypePrinter(StringBuilder text) {
      super(Opcodes.ASM9);
      this.text = text;
    }

    @Override
    public void visitBaseType(char descriptor) {
      text.append(Type.getType(String.valueOf(descriptor)).getClassName());
      text.append(end);
    }

    @Override
    public void visitTypeVariable(String name) {
      text.append(name).append(end);
    }

    @Override
    public SignatureVisitor visitArrayType() {
      text.append("Array<");
      end += ">";
      return this;
    }

    @Override
    public void visitClassType(String name) {
      text.append(simpleName(name));
    }

    @Override
    public void visitTypeArgument() {
      visitTypeArgument(INSTANCEOF);
      text.append('?');
    }

    @Override
    public SignatureVisitor visitTypeArgument(char wildcard) {
      text.append(hasArguments ? ',' : '<');
      hasArguments = true;
      return new TypePrinter(text);
    }

    @Override
    public void visitEnd() {
      text.append(hasArguments ? ">" : "").append(end);
    }
  }
}
