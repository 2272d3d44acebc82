package org.libra.spark.compat.tasks;

import java.lang.invoke.SerializedLambda;
import java.util.Optional;
import java.util.Set;
import org.apache.spark.rdd.MapPartitionsRDD;
import org.apache.spark.rdd.RDD;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.util.IndylambdaScalaClosures;
import org.libra.spark.compat.Reflection;
import scala.jdk.javaapi.OptionConverters;

/** Recognizes some of Spark's own jobs by the lambdas that their tasks run. */
public final class JobFunctions {
  /** The classes whose lambdas read footers, or infer types from lines of text. */
  private static final Set<String> INFERRING_CLASSES =
      Set.of(
          "org/apache/spark/sql/execution/datasources/SchemaMergeUtils$",
          "org/apache/spark/sql/execution/datasources/csv/TextInputCSVDataSource$",
          "org/apache/spark/sql/catalyst/json/JsonInferSchema");

  private JobFunctions() {}

  /** Returns whether the last RDD of a job infers a schema from Parquet, ORC, CSV or JSON. */
  public static boolean infersSchema(JobSubmitted job) {
    return job.finalRDD() instanceof MapPartitionsRDD<?, ?> rdd
        && wrappedBy(Reflection.read(rdd, "f"))
            .filter(it -> INFERRING_CLASSES.contains(it.getImplClass()))
            .isPresent();
  }

  /** Returns whether a job only returns the elements of its RDD, as {@link RDD#collect} does. */
  public static boolean onlyCollects(JobSubmitted job) {
    return wrappedBy(job.func())
        .filter(it -> it.getImplClass().equals("org/apache/spark/rdd/RDD"))
        .filter(it -> it.getImplMethodName().startsWith("$anonfun$collect$"))
        .isPresent();
  }

  /** Spark wraps the lambda of a caller in one of its own, which has more parameters. */
  private static Optional<SerializedLambda> wrappedBy(Object wrapper) {
    return describe(wrapper)
        .filter(it -> it.getCapturedArgCount() == 1)
        .map(it -> it.getCapturedArg(0))
        .flatMap(JobFunctions::describe);
  }

  private static Optional<SerializedLambda> describe(Object lambda) {
    return OptionConverters.toJava(IndylambdaScalaClosures.getSerializationProxy(lambda));
  }
}
