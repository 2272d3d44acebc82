<?xml version="1.0"?>
<!--
  The pools that Libra starts with when spark.scheduler.allocation.file is not set.
  The form is Spark's, so the same file serves Spark's own FAIR scheduler; there minShare
  counts cores, here slots (coordinator/spark-plugin/README.md). Beyond Spark's form a pool may have
  <maxRunning>: the maximum number of its running statements in the whole cluster;
  <maxQueueSeconds>, <maxRunSeconds>, <maxReadBytes>, <maxScanBytes> and <maxScanPartitions>: limits of each statement;
  <reservedSlots>, <reservedCores> and <preemptAfterSeconds> (deploy/docs/reservations.md);
  <serverGroup>: `default`, or a group of spark.server-groups (deploy/docs/server-groups.md).

  The cluster keeps its pools: this file adds those that are missing, and a difference is one
  warning. PUT and DELETE /api/v1/pools/{name} change them while Libra runs.
-->
<allocations>
  <pool name="default">
    <schedulingMode>FAIR</schedulingMode>
    <weight>1</weight>
    <minShare>2</minShare>
  </pool>
  <pool name="high-priority">
    <schedulingMode>FAIR</schedulingMode>
    <weight>3</weight>
    <minShare>4</minShare>
  </pool>
  <pool name="low-priority">
    <schedulingMode>FAIR</schedulingMode>
    <weight>1</weight>
    <minShare>1</minShare>
  </pool>
  <pool name="interactive">
    <schedulingMode>FAIR</schedulingMode>
    <weight>2</weight>
    <minShare>2</minShare>
    <reservedSlots>1</reservedSlots>
    <reservedCores>1</reservedCores>
  </pool>
</allocations>
