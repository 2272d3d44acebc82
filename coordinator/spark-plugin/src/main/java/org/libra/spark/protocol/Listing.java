package org.libra.spark.protocol;

import java.util.List;

/**
 * A request for a list, from Thrift, Flight SQL, MCP or the console. Patterns are those of {@code
 * java.sql.DatabaseMetaData}. Null or an empty list selects everything.
 *
 * @param what the kind of objects, such as {@code tables}
 * @param catalog the name of a catalog
 * @param schema a pattern for schemas. Without {@code catalog}, it may begin with a catalog and a
 *     dot
 * @param name a pattern for tables or functions
 * @param column a pattern for columns
 * @param types {@code TABLE}, {@code VIEW} or both
 */
public record Listing(
    String what,
    @MayBeAbsent String catalog,
    @MayBeAbsent String schema,
    @MayBeAbsent String name,
    @MayBeAbsent String column,
    @MayBeAbsent List<String> types) {}
