package org.libra.spark.compat;

import java.util.Set;

/**
 * Full protobuf names of the Spark Connect messages that need special privileges. A unit test
 * checks that each one exists in Spark.
 */
public final class ConnectMessages {
  /**
   * Messages that carry user code. Spark runs some of that code before there is a plan to check.
   */
  public static final Set<String> USER_CODE_MESSAGES =
      Set.of(
          "spark.connect.ApplyInPandasWithState",
          "spark.connect.ExecuteExternalCommand",
          "spark.connect.JavaUDF",
          "spark.connect.PythonDataSource",
          "spark.connect.PythonUDF",
          "spark.connect.PythonUDTF",
          "spark.connect.ScalarScalaUDF",
          "spark.connect.StreamingQueryManagerCommand.StreamingQueryListenerCommand",
          "spark.connect.TransformWithStateInfo");

  /** The protobuf name of Spark's command for declarative pipelines. */
  public static final String PIPELINE_COMMAND = "spark.connect.PipelineCommand";

  private ConnectMessages() {}
}
