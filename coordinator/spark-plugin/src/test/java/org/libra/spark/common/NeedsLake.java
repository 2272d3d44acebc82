package org.libra.spark.common;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.junit.jupiter.api.Tag;

/** Marks tests that need the jars of Delta Lake and Iceberg. {@code test.sh --lake} runs them. */
@Retention(RetentionPolicy.RUNTIME)
@Tag("lake")
public @interface NeedsLake {}
