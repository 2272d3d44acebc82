package org.libra.spark.authorization.privileges;

import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import org.apache.commons.lang3.ObjectUtils;
import org.apache.spark.sql.catalyst.expressions.ScalaUDF;
import org.apache.spark.sql.catalyst.plans.logical.AppendColumns;
import org.apache.spark.sql.catalyst.plans.logical.AppendColumnsWithObject;
import org.apache.spark.sql.catalyst.plans.logical.CoGroup;
import org.apache.spark.sql.catalyst.plans.logical.MapElements;
import org.apache.spark.sql.catalyst.plans.logical.MapGroups;
import org.apache.spark.sql.catalyst.plans.logical.MapPartitions;
import org.apache.spark.sql.catalyst.plans.logical.TypedFilter;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.aggregate.ScalaAggregator;
import org.apache.spark.sql.execution.aggregate.ScalaUDAF;
import org.apache.spark.sql.execution.aggregate.TypedAggregateExpression;
import org.apache.spark.sql.expressions.Aggregator;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;

/**
 * Where the function of a plan node comes from, from most to least trusted. Spark uses the same
 * nodes, such as {@code ScalaUDF}, for its own functions and for those of users.
 *
 * <p>A request that brings a function or a jar needs CODE by itself. The origin decides who may use
 * the function later: after a REVOKE, with a read-only token, or through a shared view.
 */
enum FunctionOrigin {
  /** Part of Spark or Iceberg. It has no side effects. */
  BUILT_IN,

  /** From another jar with which the server was started. */
  OPERATOR,

  /** From an upload or from ADD JAR, or no Java object at all. */
  USER;

  /** Takes a node for which {@link SparkClasses#isUserCode} is true. */
  static FunctionOrigin of(Object node, SparkSession session) {
    Object function = functionOf(node);
    if (function == null) {
      return USER;
    }
    FunctionOrigin origin = BUILT_IN;
    Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
    Deque<Object> open = new ArrayDeque<>(List.of(function));
    while (origin != USER && !open.isEmpty()) {
      Object part = open.pop();
      origin = ObjectUtils.max(origin, ofClassOf(part, session));
      if (origin != USER && (part == function || mayWrapFunction(part)) && seen.add(part)) {
        open.addAll(Reflection.referencesOf(part));
      }
    }
    return origin;
  }

  private static Object functionOf(Object node) {
    if (node instanceof ScalaUDF it) {
      return it.function();
    } else if (node instanceof ScalaAggregator<?, ?, ?> it) {
      return it.agg();
    } else if (node instanceof ScalaUDAF it) {
      return it.udaf();
    } else if (node instanceof TypedAggregateExpression it) {
      return it.aggregator();
    } else if (node instanceof TypedFilter it) {
      return it.func();
    } else if (node instanceof MapElements it) {
      return it.func();
    } else if (node instanceof MapPartitions it) {
      return it.func();
    } else if (node instanceof MapGroups it) {
      return it.func();
    } else if (node instanceof CoGroup it) {
      return it.func();
    } else if (node instanceof AppendColumns it) {
      return it.func();
    }
    return node instanceof AppendColumnsWithObject it ? it.func() : null;
  }

  /** Spark wraps a user's function in lambdas and aggregators. A captured model can be huge. */
  private static boolean mayWrapFunction(Object part) {
    return part.getClass().isSynthetic()
        || part.getClass().isAnonymousClass()
        || part instanceof Aggregator;
  }

  private static FunctionOrigin ofClassOf(Object part, SparkSession session) {
    ClassLoader loader = part.getClass().getClassLoader();
    if (loader == null) {
      return BUILT_IN;
    }
    // ADD JAR extends the shared loader itself. Its parent has the jars of spark.jars.
    if (!delegatesTo(session.sharedState().jarClassLoader().getParent(), loader)
        && !delegatesTo(SparkSession.class.getClassLoader(), loader)) {
      return USER;
    }
    return SparkClasses.isBuiltIn(part.getClass()) || TableFormats.isIcebergObject(part)
        ? BUILT_IN
        : OPERATOR;
  }

  private static boolean delegatesTo(ClassLoader child, ClassLoader loader) {
    return child != null && (child == loader || delegatesTo(child.getParent(), loader));
  }
}
