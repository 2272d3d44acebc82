# Alerts for a cluster of Libra that is scraped as job `libra` (deploy/METRICS.md). `severity: page`
# wants somebody now, `ticket` in working hours. Each rule is tried out in alerts_test.yml.
groups:
  - name: libra-cluster
    rules:
      - alert: LibraNoLeader
        expr: max by (job) (libra_raft_leader_known) == 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: No node of Libra has a leader
          description: A majority of the coordinators is down or unreachable. Requests get 503; running statements continue in Spark.
      - alert: LibraNodeCutOff
        expr: libra_raft_leader_known == 0 and on (job) max by (job) (libra_raft_leader_known) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} hears no leader"
          description: Other nodes do. It answers 503, and its sessions have moved; check its network to the other nodes.
      - alert: LibraNodeDown
        expr: max by (job) (libra_cluster_nodes{state="down"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} node(s) of Libra are down"
          description: Their leases have expired, and their sessions have moved to other nodes. One more failure may cost the majority.
      - alert: LibraNotScraped
        expr: up{job="libra"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
      - alert: LibraElections
        expr: max by (job) (increase(libra_raft_leader_changes_total[15m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: Leadership of Libra changes often
          description: Check fsync times, CPU and the network between the nodes; slow disks and paused processes cause this.
      - alert: LibraMemberLags
        expr: max by (job, node) (libra_raft_member_lag_entries) > 5000
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.node }} lags behind the leader by {{ $value }} entries"
      - alert: LibraApplyLags
        expr: libra_raft_last_log_index - libra_raft_applied_index > 2000
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} applies its log late"
      - alert: LibraLeaseExpired
        expr: increase(libra_lease_expirations_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} lost its lease"
          description: It was paused, its disk hung, or no leader answered in time; its sessions were paused or have moved.
      - alert: LibraLeaseNotHeld
        expr: libra_lease_held == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no lease"
          description: It runs no statements. Check its disk and its network to the leader.
      - alert: LibraClockBehind
        expr: libra_clock_behind_seconds > 2
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value }} s behind the cluster's fastest"
          description: Above 5 s, idle sessions are not closed and old statements are not deleted. Check NTP on all nodes.
      - alert: LibraVersionsDiffer
        expr: count by (job) (count by (job, version) (libra_build_info)) > 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: Nodes of Libra run different versions

  - name: libra-disk
    rules:
      - alert: LibraFsyncSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(libra_raft_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "fsync of {{ $labels.instance }} takes {{ $value | humanizeDuration }} at p99"
          description: Every write waits for it. Beyond the lease (1.2 s) the node loses its sessions.
      - alert: LibraDiskNearlyFull
        expr: libra_disk_free_bytes / libra_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value | humanizePercentage }} left on the disk of {{ $labels.instance }}"
          description: Lower libra.results.retention-minutes or results.max-bytes, or give it more room.
      - alert: LibraDiskFull
        expr: libra_raft_disk_full == 1
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: It refuses writes, has given up leadership and does not renew its lease. It recovers by itself when there is free space.
      - alert: LibraAuditFails
        expr: libra_health_up{component="audit"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log"
          description: It serves, and loses the lines. `libra admin doctor` names the file and the error.

  - name: libra-load
    rules:
      - alert: LibraNearMaxSessions
        expr: max by (job) (libra_cluster_sessions) / max by (job) (libra_sessions_max) >= 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value | humanizePercentage }} of libra.session.max-sessions are in use"
          description: At the limit new sessions are refused with 429. Raise it, or lower libra.session.timeout-minutes.
      - alert: LibraLimitRejections
        expr: sum by (job, limit) (increase(libra_limit_rejections_total[5m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Requests are refused by {{ $labels.limit }}"
      - alert: LibraQueueWaits
        expr: histogram_quantile(0.95, sum by (job, pool, le) (rate(libra_pool_queue_time_seconds_bucket[15m]))) > 300
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Statements of pool {{ $labels.pool }} wait {{ $value | humanizeDuration }} (p95)"
      - alert: LibraQueueStuck
        expr: >-
          max by (job, pool) (libra_pool_queued) > 0
          and max by (job, pool) (libra_pool_running) == 0
          and sum by (job, pool) (increase(libra_pool_started_total[10m])) == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "Pool {{ $labels.pool }} has a queue and starts nothing"
      - alert: LibraBudgetLow
        expr: max by (job, pool) (libra_pool_budget_used_core_seconds / (libra_pool_budget_core_seconds > 0)) >= 0.8
        labels: {severity: ticket}
        annotations:
          summary: "Pool {{ $labels.pool }} has used {{ $value | humanizePercentage }} of its daily budget"
          description: At 100% the pool refuses new statements and batches until 00:00 UTC.
      - alert: LibraRequestsFail
        expr: >-
          sum by (job) (rate(http_server_requests_seconds_count{status=~"5.."}[5m]))
          / sum by (job) (rate(http_server_requests_seconds_count[5m])) > 0.05
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of Libra's answers are 5xx"
      - alert: LibraFileDescriptors
        expr: process_open_fds{job="libra"} / (process_max_fds{job="libra"} > 0) > 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"

  - name: libra-spark
    rules:
      - alert: LibraSparkUnreachable
        expr: max by (job, server) (libra_spark_server_up) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "No node of Libra reaches {{ $labels.server }}"
          description: Statements queue; those that ran are `reconnecting`, or end LIBRA_OUTCOME_UNKNOWN.
      - alert: LibraSparkUnreachableFromNode
        expr: libra_spark_server_up == 0 and on (job, server) max by (job, server) (libra_spark_server_up) == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not reach {{ $labels.server }}, others do"
      - alert: LibraServerStartsFail
        expr: max by (job, server_group) (libra_server_group_failed_starts) >= 3
        labels: {severity: page}
        annotations:
          summary: "Spark servers of the server group {{ $labels.server_group }} fail to start"
          description: "`libra admin doctor` shows why. Without any server, statements of the group fail."
      - alert: LibraLockStuck
        expr: max by (job) (libra_table_locks{state="stuck"}) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: A Spark process has stopped answering during a commit
          description: Writes to its tables wait, and queries of plain files there fail. `libra admin doctor` names the process and the remedy.
      - alert: LibraTableIncomplete
        expr: max by (job) (libra_table_locks{state="incomplete"}) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A commit has left a table incomplete
          description: Its queries fail. `libra admin doctor` names the table and the remedy.
      - alert: LibraStreamStalled
        expr: max by (job, pool, stream) (libra_stream_stalled_seconds) > 600
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The stream {{ $labels.stream }} in the pool {{ $labels.pool }} makes no progress"
          description: It is more than 10 minutes overdue. The console names its statement or batch, under Statements, Streaming queries.
      - alert: LibraStreamLags
        expr: max by (job, pool, stream) (libra_stream_lag_seconds) > 900
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The stream {{ $labels.stream }} in the pool {{ $labels.pool }} is more than 15 minutes behind its input"
          description: It may need more cores. The console names its statement or batch, under Statements, Streaming queries.
      - alert: LibraStreamFailed
        expr: max by (job, pool, stream) (libra_stream_recent_failures) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The stream {{ $labels.stream }} in the pool {{ $labels.pool }} has failed"
          description: Nothing starts it again. Its statement or batch has the error.
      - alert: LibraBatchesRestartOften
        expr: sum by (job) (increase(libra_batch_restarts_total[1h])) > 10
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Batches have restarted more than 10 times in an hour
          description: "`libra batches show` has the cause of the last restart."
      - alert: LibraBatchCannotRestart
        expr: max by (job) (libra_batches_awaiting_termination) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A batch cannot restart until the termination of its program is confirmed
          description: "Make sure that it has ended. Then cancel the batch, and submit it again."
      - alert: LibraMetastoreDown
        expr: max by (job) (libra_health_up{component="metastore"}) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Spark cannot use its metastore
          description: Statements on its tables fail. `libra admin doctor` names the servers and the error.
      - alert: LibraSparkCallsFail
        expr: >-
          sum by (job, instance) (rate(libra_spark_calls_total{code=~"UNAVAILABLE|DEADLINE_EXCEEDED|INTERNAL"}[5m]))
          / sum by (job, instance) (rate(libra_spark_calls_total[5m])) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.instance }} to Spark fail"
      - alert: LibraOutcomesUnknown
        expr: sum by (job) (increase(libra_statements_failed_total{error_class="LIBRA_OUTCOME_UNKNOWN"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: Statements ended with an unknown outcome
          description: The Spark process died, or no longer knows them. They may have had an effect; Libra does not run them again.
      - alert: LibraSessionsReset
        expr: sum by (job) (increase(libra_session_events_total{event="reset"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: Spark sessions were lost
      - alert: LibraOrphanedOperationsRemain
        expr: max by (job) (libra_scheduler_orphaned_operations) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} slot(s) are held by operations that Spark could not be told to stop"

  - name: libra-ranger
    rules:
      - alert: LibraRangerCopyMissing
        expr: max by (job) (libra_ranger_copy_missing) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Libra has no copy of Ranger's policies, so it denies all access to tables
          description: "`libra admin doctor` shows the last error."
      - alert: LibraRangerCopyOld
        expr: min by (job) (libra_ranger_poll_age_seconds) > 900
        labels: {severity: ticket}
        annotations:
          summary: No poll of Ranger has succeeded for 15 minutes
          description: "The last copy still decides, so changes in Ranger do not count. `libra admin doctor` shows the last error."

  - name: libra-lineage
    rules:
      - alert: LibraLineageNotSent
        expr: max by (job) (libra_lineage_failing) > 0 or min by (job) (libra_lineage_unsent_runs) > 10000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The receiver of lineage is down, or too slow
          description: "`libra admin doctor` shows the last error. The runs wait in the history, up to a limit."
      - alert: LibraLineageDropped
        expr: max by (job) (increase(libra_lineage_dropped_runs_total[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: Runs have left the history before their lineage was sent
      - alert: LibraLineageRejected
        expr: max by (job) (increase(libra_lineage_rejected_runs_total[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: The receiver of lineage has rejected runs
          description: The leader's log names their statements and batches.

  - name: libra-results
    rules:
      - alert: LibraResultsLost
        expr: sum by (job) (increase(libra_statements_failed_total{error_class="LIBRA_RESULT_LOST"}[15m])) > 0
        labels: {severity: page}
        annotations:
          summary: Results of statements were lost
          description: They finished in Spark, but their results could not be stored, or are on no running node.
      - alert: LibraResultsUnderReplicated
        expr: max by (job) (libra_results_under_replicated) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} result(s) are on fewer nodes than libra.results.replicas"
      - alert: LibraReplicaRepairsFail
        expr: sum by (job) (increase(libra_results_replicas_repaired_total{outcome="failed"}[15m])) > 10
        labels: {severity: ticket}
        annotations:
          summary: Lost replicas of results cannot be replaced
