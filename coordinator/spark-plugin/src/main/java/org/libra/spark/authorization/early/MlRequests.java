package org.libra.spark.authorization.early;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.connect.proto.Fetch;
import org.apache.spark.connect.proto.MlCommand;
import org.apache.spark.connect.proto.MlOperator;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.request.Caller;
import org.sparkproject.connect.protobuf.Message;

/**
 * Checks what a request of {@code pyspark.ml} does outside of plans. The DataFrames that an
 * algorithm reads, and the SQL of a {@code SQLTransformer}, are checked like any other query.
 */
record MlRequests(RequiredPrivileges needs, Caller caller) {
  /** Matches Spark's own algorithms. None of their parameters names a path or a class. */
  private static final Pattern OF_SPARK =
      Pattern.compile(
          "org\\.apache\\.spark\\.ml\\."
              + "(classification|clustering|evaluation|feature|fpm|recommendation|regression)"
              + "\\.\\w+");

  /**
   * Matches Spark's algorithms whose saved files name the classes and directories of further
   * stages. PySpark loads pipelines and tuned models stage by stage, so each stage is a request of
   * its own.
   */
  private static final Pattern WITH_STAGES = Pattern.compile(".*\\.(RFormulaModel|OneVsRest\\w*)");

  /** Matches plain names, such as the uids that PySpark generates. */
  private static final Pattern UID = Pattern.compile("(?U)[\\w .-]*");

  /** Some models read their files through Hadoop, which takes a path as a list of patterns. */
  private static final String PATTERN_CHARACTERS = ",*?[]{}\\";

  /** The object on which clients call the methods that belong to no model. */
  private static final String HELPER = "______ML_CONNECT_HELPER______";

  /** The helper's method that deletes the directory of a pipeline before it is saved again. */
  private static final String OVERWRITE = "handleOverwrite";

  private static final Set<String> HARMLESS_HELPER_METHODS =
      Set.of(
          "chiSquareTest",
          "correlation",
          "countVectorizerModelFromVocabulary",
          "kolmogorovSmirnovTest",
          "powerIterationClusteringAssignClusters",
          "prefixSpanFindFrequentSequentialPatterns",
          "stopWordsRemoverGetDefaultOrUS",
          "stopWordsRemoverLoadDefaultStopWords",
          "stringIndexerModelFromLabels",
          "stringIndexerModelFromLabelsArray");

  static boolean isChecked(Message message) {
    return message instanceof MlOperator
        || message instanceof MlCommand.Read
        || message instanceof MlCommand.Write
        || message instanceof Fetch;
  }

  /** Adds the privileges for one message, without its parts. */
  void add(Message message) {
    if (message instanceof MlOperator operator) {
      addOperator(operator);
    } else if (message instanceof MlCommand.Write write) {
      addDirectory(write.getPath());
    } else if (message instanceof MlCommand.Read read) {
      addDirectory(read.getPath());
      String name = read.getOperator().getName();
      if (WITH_STAGES.matcher(name).matches()) {
        needs.needCodeTo(
            "load a saved " + name, "Its files name other classes and directories", caller);
      }
    } else if (message instanceof Fetch fetch) {
      fetch.getMethodsList().forEach(it -> addCall(fetch.getObjRef().getId(), it));
    }
  }

  private void addOperator(MlOperator operator) {
    if (!OF_SPARK.matcher(operator.getName()).matches()) {
      needs.needCodeTo(
          "use the ML algorithm '" + operator.getName() + "', which is not one of Spark's",
          "Its parameters could name files or classes",
          caller);
    }
    if (!UID.matcher(operator.getUid()).matches()) {
      needs.needCodeTo(
          "use the uid '" + operator.getUid() + "' for an ML algorithm",
          "It has characters other than letters, digits, spaces and _.-",
          caller);
    }
  }

  private void addCall(String object, Fetch.Method method) {
    String name = method.getMethodBytes().toStringUtf8();
    if (name.equals(OVERWRITE)) {
      addDirectory(method.getArgsCount() == 0 ? "" : method.getArgs(0).getParam().getString());
    } else if (object.equals(HELPER) && !HARMLESS_HELPER_METHODS.contains(name)) {
      needs.refuse("call the ML method " + name + ", which Libra does not know", caller);
    }
  }

  private void addDirectory(String path) {
    if (path.isEmpty() || StringUtils.containsAny(path, PATTERN_CHARACTERS)) {
      needs.refuse(
          "use the path '%s' for a model, because it is empty or has one of the characters %s"
              .formatted(path, PATTERN_CHARACTERS),
          caller);
    } else {
      // A model consists of plain files, and needs the same privilege for reading and writing.
      needs.paths().addWrite("parquet", List.of(path), Map.of(), caller);
    }
  }
}
