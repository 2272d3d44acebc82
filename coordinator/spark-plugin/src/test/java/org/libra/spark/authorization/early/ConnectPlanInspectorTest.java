package org.libra.spark.authorization.early;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.github.luben.zstd.Zstd;
import java.util.stream.Collectors;
import org.apache.spark.connect.proto.Plan;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.request.Caller;
import org.sparkproject.connect.protobuf.ByteString;
import org.sparkproject.connect.protobuf.TextFormat;

/**
 * Each row is a plan as a client sends it, and the privileges that it needs before Spark analyzes
 * it.
 */
class ConnectPlanInspectorTest {
  private static String privilegesOf(Plan plan) {
    String privileges =
        ConnectPlanInspector.needs(plan, Caller.ANONYMOUS, () -> null).stream()
            .map(privilege -> (privilege.privilege() + " " + privilege.object()).strip())
            .collect(Collectors.joining(", "));
    return privileges.isEmpty() ? "-" : privileges;
  }

  private static Plan compressed(Plan plan) {
    Plan.Builder packed = Plan.newBuilder();
    byte[] bytes = plan.hasRoot() ? plan.getRoot().toByteArray() : plan.getCommand().toByteArray();
    packed
        .getCompressedOperationBuilder()
        .setData(ByteString.copyFrom(Zstd.compress(bytes)))
        .setOpType(
            plan.hasRoot()
                ? Plan.CompressedOperation.OpType.OP_TYPE_RELATION
                : Plan.CompressedOperation.OpType.OP_TYPE_COMMAND);
    return packed.build();
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          root { sql { query: 'SELECT 1' } }                                   | -
          root { limit { input { range { end: 1 } } } }                        | -
          root { map_partitions { func { python_udf {} } } }                   | CODE
          root { limit { input { map_partitions { func { scalar_scala_udf {} } } } } } | CODE
          root { project { expressions { common_inline_user_defined_function { java_udf {} } } } } | CODE
          command { register_function { python_udf {} } }                      | CODE
          command { register_table_function { python_udtf {} } }               | CODE
          command { register_data_source { python_data_source {} } }           | CODE
          command { streaming_query_manager_command { add_listener {} } }      | CODE
          command { extension { type_url: 'types/delta.connect.DeltaCommand' } } | CODE
          command { pipeline_command { start_run {} } }                        | -
          command { pipeline_command { extension {} } }                        | OWN send a PipelineCommand of the kind extension, which Libra does not know
          root { unknown {} }                                                  | OWN send a Relation of the kind unknown, which Libra does not know
          root { extension { type_url: 'types/other.Relation' } }              | CODE
          root { filter { condition { extension {} } } }                       | CODE
          """)
  void aPlanRequiresTheSamePrivilegesWhenCompressed(String text, String expected) throws Exception {
    Plan plan = TextFormat.parse(text, Plan.class);
    assertEquals(expected, privilegesOf(plan), text);
    assertEquals(expected, privilegesOf(compressed(plan)), text);
  }
}
