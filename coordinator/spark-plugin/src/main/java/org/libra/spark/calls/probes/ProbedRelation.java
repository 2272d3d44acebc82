package org.libra.spark.calls.probes;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import org.apache.spark.connect.proto.Aggregate;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.Expression;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.Read;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.connect.proto.SQL;
import org.apache.spark.connect.proto.SqlCommand;
import org.apache.spark.connect.proto.WithRelations;
import org.sparkproject.connect.protobuf.Message;

/**
 * The part of a request that a probe gives to Spark Connect's planner. That planner runs many kinds
 * of relations, deserializes functions or creates views while it builds a plan. So only the listed
 * kinds reach it.
 *
 * @param isOnlyAnalyzed whether the statement would not run the relation
 * @param shownRows the number of rows that {@code show()} would fetch from the relation
 */
record ProbedRelation(Relation relation, boolean isOnlyAnalyzed, OptionalInt shownRows) {
  private static final Set<String> RELATIONS =
      names(
          """
          AGGREGATE AS_OF_JOIN CORR COV DEDUPLICATE DESCRIBE DROP DROP_NA FILL_NA FILTER HINT JOIN
          LATERAL_JOIN LIMIT LOCAL_RELATION OFFSET PROJECT RANGE READ REPARTITION
          REPARTITION_BY_EXPRESSION REPLACE SET_OP SORT SQL SUBQUERY_ALIAS SUMMARY TAIL TO_DF
          TO_SCHEMA UNPIVOT UNRESOLVED_TABLE_VALUED_FUNCTION WITH_COLUMNS WITH_COLUMNS_RENAMED
          WITH_RELATIONS
          """);

  private static final Set<String> EXPRESSIONS =
      names(
          """
          ALIAS CALL_FUNCTION CAST EXPRESSION_STRING LAMBDA_FUNCTION LITERAL
          NAMED_ARGUMENT_EXPRESSION SORT_ORDER SUBQUERY_EXPRESSION UNRESOLVED_ATTRIBUTE
          UNRESOLVED_EXTRACT_VALUE UNRESOLVED_FUNCTION UNRESOLVED_NAMED_LAMBDA_VARIABLE
          UNRESOLVED_REGEX UNRESOLVED_STAR UPDATE_FIELDS WINDOW
          """);

  private static Set<String> names(String text) {
    return Set.of(text.strip().split("\\s+"));
  }

  /** Returns empty if a plan has any part that a probe must not give to Spark. */
  static Optional<ProbedRelation> of(Plan plan, boolean isAnalysis) {
    return Optional.of(unwrap(plan, isAnalysis)).filter(it -> hasOnlyListedParts(it.relation));
  }

  /** Any other command gives an empty relation, whose kind is not listed. */
  private static ProbedRelation unwrap(Plan plan, boolean isAnalysis) {
    Command command = plan.getCommand();
    Relation root = plan.getRoot();
    if (command.hasSqlCommand()) {
      // For a query, this command only returns a relation, which the client executes later.
      return new ProbedRelation(inputOf(command.getSqlCommand()), true, OptionalInt.empty());
    } else if (command.hasCreateDataframeView()) {
      Relation input = command.getCreateDataframeView().getInput();
      return new ProbedRelation(input, true, OptionalInt.empty());
    } else if (root.hasShowString()) {
      return shown(root.getShowString().getInput(), root.getShowString().getNumRows());
    } else if (root.hasHtmlString()) {
      return shown(root.getHtmlString().getInput(), root.getHtmlString().getNumRows());
    }
    return new ProbedRelation(root, isAnalysis, OptionalInt.empty());
  }

  /** Spark fetches one row more than it shows. */
  private static ProbedRelation shown(Relation input, int rows) {
    int fetched = Math.min(Math.max(rows, 0), Integer.MAX_VALUE - 1) + 1;
    return new ProbedRelation(input, false, OptionalInt.of(fetched));
  }

  /** Spark's JDBC driver and older clients still use the deprecated fields. */
  @SuppressWarnings("deprecation")
  private static Relation inputOf(SqlCommand command) {
    if (command.hasInput()) {
      return command.getInput();
    }
    SQL.Builder sql =
        SQL.newBuilder()
            .setQuery(command.getSql())
            .putAllArgs(command.getArgsMap())
            .putAllNamedArguments(command.getNamedArgumentsMap())
            .addAllPosArgs(command.getPosArgsList())
            .addAllPosArguments(command.getPosArgumentsList());
    return Relation.newBuilder().setSql(sql).build();
  }

  private static boolean hasOnlyListedParts(Relation root) {
    Deque<Message> open = new ArrayDeque<>(List.of(root));
    while (!open.isEmpty()) {
      Message message = open.pop();
      if (!isListed(message)) {
        return false;
      }
      for (Object value : message.getAllFields().values()) {
        for (Object part : value instanceof List<?> parts ? parts : List.of(value)) {
          if (part instanceof Message inner) {
            open.push(inner);
          }
        }
      }
    }
    return true;
  }

  private static boolean isListed(Message message) {
    if (message instanceof Relation relation) {
      return RELATIONS.contains(relation.getRelTypeCase().name());
    } else if (message instanceof Expression expression) {
      return EXPRESSIONS.contains(expression.getExprTypeCase().name());
    } else if (message instanceof Read read) {
      // With predicates, the planner itself connects to a database.
      return !read.getIsStreaming() && read.getDataSource().getPredicatesCount() == 0;
    } else if (message instanceof Aggregate.Pivot pivot) {
      // Without values, the planner runs a query to find them.
      return pivot.getValuesCount() > 0;
    } else if (message instanceof WithRelations references) {
      // For SQL, the planner replaces temporary views, and runs commands.
      return !references.getRoot().hasSql();
    }
    return true;
  }
}
