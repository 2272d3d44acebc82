"""Streams the numbers 0, 1, 2, … into a Delta table. A gap is a lost row."""

from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
spark.sparkContext.setLogLevel("ERROR")
numbers = spark.readStream.format("rate").option("rowsPerSecond", 5).option("numPartitions", 1).load().select("value")
stream = numbers.writeStream.queryName("ticks").trigger(processingTime="20 seconds")
stream.option("checkpointLocation", "s3a://lake/checkpoints/ticks").toTable("soak.ticks", format="delta").awaitTermination()
