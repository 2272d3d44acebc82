package org.libra.spark.catalog.objects;

/** What a grant allows. */
public enum Privilege {
  /** Read a table, view or schema. */
  SELECT,
  /** Add, change and delete rows. */
  MODIFY,
  /** Create tables, views and functions in a schema, or schemas in a catalog. */
  CREATE,
  /**
   * Do everything with the object, including altering it, dropping it and granting privileges on
   * it.
   */
  OWN,
  /** Read and write the files below a path, or use an external data source such as JDBC. */
  PATH,
  /** Run Python functions in the sandbox. */
  PYTHON,
  /** Run any user code inside Spark: Python, jars, scripts. It includes {@link #PYTHON}. */
  CODE
}
