# Each alert of alerts.yml fires on what it is for, and on nothing else: `promtool test rules` on this
# file. A healthy cluster (the last case) fires none.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: LibraNoLeader
    interval: 15s
    input_series:
      - {series: 'libra_raft_leader_known{job="libra",instance="a"}', values: '0x4'}
      - {series: 'libra_raft_leader_known{job="libra",instance="b"}', values: '0x4'}
    alert_rule_test:
      - eval_time: 1m
        alertname: LibraNoLeader
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: 'No node of Libra has a leader'
              description: 'A majority of the coordinators is down or unreachable. Requests get 503; running statements continue in Spark.'
  - name: LibraNodeCutOff
    interval: 15s
    input_series:
      - {series: 'libra_raft_leader_known{job="libra",instance="a"}', values: '0x12'}
      - {series: 'libra_raft_leader_known{job="libra",instance="b"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraNodeCutOff
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "page"}
            exp_annotations:
              summary: 'a hears no leader'
              description: 'Other nodes do. It answers 503, and its sessions have moved; check its network to the other nodes.'
  - name: LibraNodeDown
    interval: 15s
    input_series:
      - {series: 'libra_cluster_nodes{job="libra",instance="a",state="down"}', values: '1x12'}
      - {series: 'libra_cluster_nodes{job="libra",instance="a",state="up"}', values: '2x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraNodeDown
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: '1 node(s) of Libra are down'
              description: 'Their leases have expired, and their sessions have moved to other nodes. One more failure may cost the majority.'
  - name: LibraNotScraped
    interval: 15s
    input_series:
      - {series: 'up{job="libra",instance="a"}', values: '0x12'}
      - {series: 'up{job="libra",instance="b"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraNotScraped
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "page"}
            exp_annotations:
              summary: 'a does not answer Prometheus'
  - name: LibraElections
    interval: 15s
    input_series:
      - {series: 'libra_raft_leader_changes_total{job="libra",instance="a"}', values: '0+1x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraElections
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Leadership of Libra changes often'
              description: 'Check fsync times, CPU and the network between the nodes; slow disks and paused processes cause this.'
  - name: LibraMemberLags
    interval: 15s
    input_series:
      - {series: 'libra_raft_member_lag_entries{job="libra",instance="a",node="2"}', values: '9000x20'}
      - {series: 'libra_raft_member_lag_entries{job="libra",instance="a",node="3"}', values: '3x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: LibraMemberLags
        exp_alerts:
          - exp_labels: {job: "libra", node: "2", severity: "ticket"}
            exp_annotations:
              summary: 'Node 2 lags behind the leader by 9000 entries'
  - name: LibraApplyLags
    interval: 15s
    input_series:
      - {series: 'libra_raft_last_log_index{job="libra",instance="a"}', values: '9000x12'}
      - {series: 'libra_raft_applied_index{job="libra",instance="a"}', values: '100x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraApplyLags
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: 'a applies its log late'
  - name: LibraLeaseExpired
    interval: 15s
    input_series:
      - {series: 'libra_lease_expirations_total{job="libra",instance="a"}', values: '0x30 1x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraLeaseExpired
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: 'a lost its lease'
              description: 'It was paused, its disk hung, or no leader answered in time; its sessions were paused or have moved.'
  - name: LibraLeaseNotHeld
    interval: 15s
    input_series:
      - {series: 'libra_lease_held{job="libra",instance="a"}', values: '0x12'}
      - {series: 'libra_lease_held{job="libra",instance="b"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraLeaseNotHeld
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "page"}
            exp_annotations:
              summary: 'a has no lease'
              description: 'It runs no statements. Check its disk and its network to the leader.'
  - name: LibraClockBehind
    interval: 15s
    input_series:
      - {series: 'libra_clock_behind_seconds{job="libra",instance="a"}', values: '7x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: LibraClockBehind
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: 'The clock of a is 7 s behind the cluster''s fastest'
              description: 'Above 5 s, idle sessions are not closed and old statements are not deleted. Check NTP on all nodes.'
  - name: LibraVersionsDiffer
    interval: 15s
    input_series:
      - {series: 'libra_build_info{job="libra",instance="a",version="1.0.0"}', values: '1x360'}
      - {series: 'libra_build_info{job="libra",instance="b",version="0.2.0"}', values: '1x360'}
    alert_rule_test:
      - eval_time: 90m
        alertname: LibraVersionsDiffer
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Nodes of Libra run different versions'
  - name: LibraFsyncSlow
    interval: 15s
    input_series:
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="0.1"}', values: '0+1x60'}
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="0.25"}', values: '0+5x60'}
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="+Inf"}', values: '0+5x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraFsyncSlow
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: 'fsync of a takes 248.1ms at p99'
              description: 'Every write waits for it. Beyond the lease (1.2 s) the node loses its sessions.'
  - name: LibraDiskNearlyFull
    interval: 15s
    input_series:
      - {series: 'libra_disk_free_bytes{job="libra",instance="a"}', values: '5x40'}
      - {series: 'libra_disk_total_bytes{job="libra",instance="a"}', values: '100x40'}
      - {series: 'libra_disk_free_bytes{job="libra",instance="b"}', values: '50x40'}
      - {series: 'libra_disk_total_bytes{job="libra",instance="b"}', values: '100x40'}
    alert_rule_test:
      - eval_time: 10m
        alertname: LibraDiskNearlyFull
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: '5% left on the disk of a'
              description: 'Lower libra.results.retention-minutes or results.max-bytes, or give it more room.'
  - name: LibraDiskFull
    interval: 15s
    input_series:
      - {series: 'libra_raft_disk_full{job="libra",instance="a"}', values: '1x4'}
    alert_rule_test:
      - eval_time: 1m
        alertname: LibraDiskFull
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "page"}
            exp_annotations:
              summary: 'The disk of a is full'
              description: 'It refuses writes, has given up leadership and does not renew its lease. It recovers by itself when there is free space.'
  - name: LibraNearMaxSessions
    interval: 15s
    input_series:
      - {series: 'libra_cluster_sessions{job="libra",instance="a"}', values: '8x40'}
      - {series: 'libra_sessions_max{job="libra",instance="a"}', values: '10x40'}
    alert_rule_test:
      - eval_time: 10m
        alertname: LibraNearMaxSessions
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: '80% of libra.session.max-sessions are in use'
              description: 'At the limit new sessions are refused with 429. Raise it, or lower libra.session.timeout-minutes.'
  - name: LibraLimitRejections
    interval: 15s
    input_series:
      - {series: 'libra_limit_rejections_total{job="libra",instance="a",limit="libra.session.max-sessions"}', values: '0+1x60'}
      - {series: 'libra_limit_rejections_total{job="libra",instance="a",limit="libra.scheduler.max-queued"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraLimitRejections
        exp_alerts:
          - exp_labels: {job: "libra", limit: "libra.session.max-sessions", severity: "ticket"}
            exp_annotations:
              summary: 'Requests are refused by libra.session.max-sessions'
  - name: LibraQueueWaits
    interval: 15s
    input_series:
      - {series: 'libra_pool_queue_time_seconds_bucket{job="libra",instance="a",pool="p",le="300"}', values: '0x120'}
      - {series: 'libra_pool_queue_time_seconds_bucket{job="libra",instance="a",pool="p",le="1800"}', values: '0+1x120'}
      - {series: 'libra_pool_queue_time_seconds_bucket{job="libra",instance="a",pool="p",le="+Inf"}', values: '0+1x120'}
    alert_rule_test:
      - eval_time: 30m
        alertname: LibraQueueWaits
        exp_alerts:
          - exp_labels: {job: "libra", pool: "p", severity: "ticket"}
            exp_annotations:
              summary: 'Statements of pool p wait 28m 44s (p95)'
  - name: LibraQueueStuck
    interval: 15s
    input_series:
      - {series: 'libra_pool_queued{job="libra",instance="a",pool="p"}', values: '3x120'}
      - {series: 'libra_pool_running{job="libra",instance="a",pool="p"}', values: '0x120'}
      - {series: 'libra_pool_started_total{job="libra",instance="a",pool="p"}', values: '9x120'}
    alert_rule_test:
      - eval_time: 30m
        alertname: LibraQueueStuck
        exp_alerts:
          - exp_labels: {job: "libra", pool: "p", severity: "page"}
            exp_annotations:
              summary: 'Pool p has a queue and starts nothing'
  - name: LibraBudgetLow
    interval: 15s
    input_series:
      - {series: 'libra_pool_budget_core_seconds{job="libra",instance="a",pool="p"}', values: '100x4'}
      - {series: 'libra_pool_budget_used_core_seconds{job="libra",instance="a",pool="p"}', values: '80x4'}
      - {series: 'libra_pool_budget_core_seconds{job="libra",instance="a",pool="below"}', values: '100x4'}
      - {series: 'libra_pool_budget_used_core_seconds{job="libra",instance="a",pool="below"}', values: '79x4'}
      - {series: 'libra_pool_budget_core_seconds{job="libra",instance="a",pool="unlimited"}', values: '0x4'}
      - {series: 'libra_pool_budget_used_core_seconds{job="libra",instance="a",pool="unlimited"}', values: '80x4'}
    alert_rule_test:
      - eval_time: 1m
        alertname: LibraBudgetLow
        exp_alerts:
          - exp_labels: {job: "libra", pool: "p", severity: "ticket"}
            exp_annotations:
              summary: 'Pool p has used 80% of its daily budget'
              description: 'At 100% the pool refuses new statements and batches until 00:00 UTC.'
  - name: LibraRequestsFail
    interval: 15s
    input_series:
      - {series: 'http_server_requests_seconds_count{job="libra",instance="a",status="503"}', values: '0+1x60'}
      - {series: 'http_server_requests_seconds_count{job="libra",instance="a",status="200"}', values: '0+9x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraRequestsFail
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: '10% of Libra''s answers are 5xx'
  - name: LibraFileDescriptors
    interval: 15s
    input_series:
      - {series: 'process_open_fds{job="libra",instance="a"}', values: '900x40'}
      - {series: 'process_max_fds{job="libra",instance="a"}', values: '1000x40'}
    alert_rule_test:
      - eval_time: 10m
        alertname: LibraFileDescriptors
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: 'a has 90% of its file descriptors open'
  - name: LibraSparkUnreachable
    interval: 15s
    input_series:
      - {series: 'libra_spark_server_up{job="libra",instance="a",server="sc://s:15002"}', values: '0x12'}
      - {series: 'libra_spark_server_up{job="libra",instance="b",server="sc://s:15002"}', values: '0x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraSparkUnreachable
        exp_alerts:
          - exp_labels: {job: "libra", server: "sc://s:15002", severity: "page"}
            exp_annotations:
              summary: 'No node of Libra reaches sc://s:15002'
              description: 'Statements queue; those that ran are `reconnecting`, or end LIBRA_OUTCOME_UNKNOWN.'
  - name: LibraSparkUnreachableFromNode
    interval: 15s
    input_series:
      - {series: 'libra_spark_server_up{job="libra",instance="a",server="sc://s:15002"}', values: '0x20'}
      - {series: 'libra_spark_server_up{job="libra",instance="b",server="sc://s:15002"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: LibraSparkUnreachableFromNode
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", server: "sc://s:15002", severity: "ticket"}
            exp_annotations:
              summary: 'a does not reach sc://s:15002, others do'
  - name: LibraServerStartsFail
    interval: 15s
    input_series:
      - {series: 'libra_server_group_failed_starts{job="libra",instance="a",server_group="bi"}', values: '2x8 3x8'}
    alert_rule_test:
      - {eval_time: 2m, alertname: LibraServerStartsFail, exp_alerts: []}
      - eval_time: 3m
        alertname: LibraServerStartsFail
        exp_alerts:
          - exp_labels: {job: "libra", server_group: "bi", severity: "page"}
            exp_annotations:
              summary: 'Spark servers of the server group bi fail to start'
              description: '`libra admin doctor` shows why. Without any server, statements of the group fail.'
  - name: LibraLockStuck
    interval: 15s
    input_series:
      - {series: 'libra_table_locks{job="libra",instance="a",state="stuck"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraLockStuck
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: 'A Spark process has stopped answering during a commit'
              description: 'Writes to its tables wait, and queries of plain files there fail. `libra admin doctor` names the process and the remedy.'
  - name: LibraTableIncomplete
    interval: 15s
    input_series:
      - {series: 'libra_table_locks{job="libra",instance="a",state="incomplete"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraTableIncomplete
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: 'A commit has left a table incomplete'
              description: 'Its queries fail. `libra admin doctor` names the table and the remedy.'
  - name: LibraRangerCopyMissing
    interval: 1m
    input_series:
      - {series: 'libra_ranger_copy_missing{job="down",instance="a"}', values: '1x5'}
      - {series: 'libra_ranger_copy_missing{job="starting",instance="a"}', values: '1 0x4'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraRangerCopyMissing
        exp_alerts:
          - exp_labels: {job: "down", severity: "page"}
            exp_annotations:
              summary: "Libra has no copy of Ranger's policies, so it denies all access to tables"
              description: '`libra admin doctor` shows the last error.'
  - name: LibraRangerCopyOld
    interval: 1m
    input_series:
      - {series: 'libra_ranger_poll_age_seconds{job="libra",instance="a"}', values: '0+60x20'}
    alert_rule_test:
      - {eval_time: 14m, alertname: LibraRangerCopyOld, exp_alerts: []}
      - eval_time: 17m
        alertname: LibraRangerCopyOld
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'No poll of Ranger has succeeded for 15 minutes'
              description: 'The last copy still decides, so changes in Ranger do not count. `libra admin doctor` shows the last error.'
  - name: LibraLineageNotSent
    interval: 1m
    input_series:
      - {series: 'libra_lineage_failing{job="down",instance="a"}', values: '1x15'}
      - {series: 'libra_lineage_unsent_runs{job="slow",instance="a"}', values: '20000x15'}
      - {series: 'libra_lineage_unsent_runs{job="busy",instance="a"}', values: '500x15'}
    alert_rule_test:
      - {eval_time: 9m, alertname: LibraLineageNotSent, exp_alerts: []}
      - eval_time: 11m
        alertname: LibraLineageNotSent
        exp_alerts:
          - exp_labels: {job: "down", severity: "ticket"}
            exp_annotations: &lineage_not_sent
              summary: 'The receiver of lineage is down, or too slow'
              description: '`libra admin doctor` shows the last error. The runs wait in the history, up to a limit.'
          - exp_labels: {job: "slow", severity: "ticket"}
            exp_annotations: *lineage_not_sent
  - name: LibraLineageDropped
    interval: 1m
    input_series:
      - {series: 'libra_lineage_dropped_runs_total{job="libra",instance="a"}', values: '3x5 4x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: LibraLineageDropped, exp_alerts: []}
      - eval_time: 8m
        alertname: LibraLineageDropped
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Runs have left the history before their lineage was sent'
  - name: LibraLineageRejected
    interval: 1m
    input_series:
      - {series: 'libra_lineage_rejected_runs_total{job="libra",instance="a"}', values: '0x5 1x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: LibraLineageRejected, exp_alerts: []}
      - eval_time: 8m
        alertname: LibraLineageRejected
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'The receiver of lineage has rejected runs'
              description: "The leader's log names their statements and batches."
  - name: LibraStreamStalled
    interval: 15s
    input_series:
      - {series: 'libra_stream_stalled_seconds{job="libra",instance="a",pool="etl",stream="orders"}', values: '700x80'}
      - {series: 'libra_stream_stalled_seconds{job="libra",instance="b",pool="etl",stream="orders"}', values: '700x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LibraStreamStalled
        exp_alerts:
          - exp_labels: {job: "libra", pool: "etl", stream: "orders", severity: "ticket"}
            exp_annotations:
              summary: 'The stream orders in the pool etl makes no progress'
              description: 'It is more than 10 minutes overdue. The console names its statement or batch, under Statements, Streaming queries.'
  - name: LibraStreamLags
    interval: 15s
    input_series:
      - {series: 'libra_stream_lag_seconds{job="libra",instance="a",pool="etl",stream="orders"}', values: '1000x80'}
      - {series: 'libra_stream_lag_seconds{job="libra",instance="b",pool="etl",stream="orders"}', values: '1000x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LibraStreamLags
        exp_alerts:
          - exp_labels: {job: "libra", pool: "etl", stream: "orders", severity: "ticket"}
            exp_annotations:
              summary: 'The stream orders in the pool etl is more than 15 minutes behind its input'
              description: 'It may need more cores. The console names its statement or batch, under Statements, Streaming queries.'
  - name: LibraStreamFailed
    interval: 15s
    input_series:
      - {series: 'libra_stream_recent_failures{job="libra",instance="a",pool="etl",stream="orders"}', values: '1x80'}
      - {series: 'libra_stream_recent_failures{job="libra",instance="b",pool="etl",stream="orders"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LibraStreamFailed
        exp_alerts:
          - exp_labels: {job: "libra", pool: "etl", stream: "orders", severity: "ticket"}
            exp_annotations:
              summary: 'The stream orders in the pool etl has failed'
              description: 'Nothing starts it again. Its statement or batch has the error.'
  - name: LibraBatchesRestartOften
    interval: 15s
    input_series:
      - {series: 'libra_batch_restarts_total{job="libra",instance="a"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LibraBatchesRestartOften
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Batches have restarted more than 10 times in an hour'
              description: '`libra batches show` has the cause of the last restart.'
  - name: LibraBatchCannotRestart
    interval: 15s
    input_series:
      - {series: 'libra_batches_awaiting_termination{job="libra",instance="a"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LibraBatchCannotRestart
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'A batch cannot restart until the termination of its program is confirmed'
              description: 'Make sure that it has ended. Then cancel the batch, and submit it again.'
  - name: LibraMetastoreDown
    interval: 15s
    input_series:
      - {series: 'libra_health_up{job="libra",instance="a",component="metastore"}', values: '0x12'}
      - {series: 'libra_health_up{job="libra",instance="a",component="raft"}', values: '1x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraMetastoreDown
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: 'Spark cannot use its metastore'
              description: 'Statements on its tables fail. `libra admin doctor` names the servers and the error.'
  - name: LibraAuditFails
    interval: 15s
    input_series:
      - {series: 'libra_health_up{job="libra",instance="a",component="audit"}', values: '0x12'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LibraAuditFails
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", component: "audit", severity: "page"}
            exp_annotations:
              summary: 'a cannot write its audit log'
              description: 'It serves, and loses the lines. `libra admin doctor` names the file and the error.'
  - name: LibraSparkCallsFail
    interval: 15s
    input_series:
      - {series: 'libra_spark_calls_total{job="libra",instance="a",call="GetStatus",code="UNAVAILABLE"}', values: '0+2x60'}
      - {series: 'libra_spark_calls_total{job="libra",instance="a",call="ExecutePlan",code="OK"}', values: '0+8x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraSparkCallsFail
        exp_alerts:
          - exp_labels: {job: "libra", instance: "a", severity: "ticket"}
            exp_annotations:
              summary: '20% of the calls of a to Spark fail'
  - name: LibraOutcomesUnknown
    interval: 15s
    input_series:
      - {series: 'libra_statements_failed_total{job="libra",instance="a",error_class="LIBRA_OUTCOME_UNKNOWN"}', values: '0x30 1x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraOutcomesUnknown
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Statements ended with an unknown outcome'
              description: The Spark process died, or no longer knows them. They may have had an effect; Libra does not run them again.
  - name: LibraSessionsReset
    interval: 15s
    input_series:
      - {series: 'libra_session_events_total{job="libra",instance="a",event="reset"}', values: '0x30 1x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraSessionsReset
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Spark sessions were lost'
  - name: LibraOrphanedOperationsRemain
    interval: 15s
    input_series:
      - {series: 'libra_scheduler_orphaned_operations{job="libra",instance="a"}', values: '2x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraOrphanedOperationsRemain
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: '2 slot(s) are held by operations that Spark could not be told to stop'
  - name: LibraResultsLost
    interval: 15s
    input_series:
      - {series: 'libra_statements_failed_total{job="libra",instance="a",error_class="LIBRA_RESULT_LOST"}', values: '0x30 1x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraResultsLost
        exp_alerts:
          - exp_labels: {job: "libra", severity: "page"}
            exp_annotations:
              summary: 'Results of statements were lost'
              description: 'They finished in Spark, but their results could not be stored, or are on no running node.'
  - name: LibraResultsUnderReplicated
    interval: 15s
    input_series:
      - {series: 'libra_results_under_replicated{job="libra",instance="a"}', values: '3x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraResultsUnderReplicated
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: '3 result(s) are on fewer nodes than libra.results.replicas'
  - name: LibraReplicaRepairsFail
    interval: 15s
    input_series:
      - {series: 'libra_results_replicas_repaired_total{job="libra",instance="a",outcome="failed"}', values: '0+1x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: LibraReplicaRepairsFail
        exp_alerts:
          - exp_labels: {job: "libra", severity: "ticket"}
            exp_annotations:
              summary: 'Lost replicas of results cannot be replaced'
  - name: a healthy cluster fires nothing
    interval: 15s
    input_series:
      - {series: 'libra_raft_leader_known{job="libra",instance="a"}', values: '1x480'}
      - {series: 'libra_cluster_nodes{job="libra",instance="a",state="down"}', values: '0x480'}
      - {series: 'up{job="libra",instance="a"}', values: '1x480'}
      - {series: 'libra_raft_leader_changes_total{job="libra",instance="a"}', values: '1x480'}
      - {series: 'libra_raft_member_lag_entries{job="libra",instance="a",node="2"}', values: '12x480'}
      - {series: 'libra_raft_last_log_index{job="libra",instance="a"}', values: '1000+50x480'}
      - {series: 'libra_raft_applied_index{job="libra",instance="a"}', values: '990+50x480'}
      - {series: 'libra_lease_expirations_total{job="libra",instance="a"}', values: '0x480'}
      - {series: 'libra_lease_held{job="libra",instance="a"}', values: '1x480'}
      - {series: 'libra_clock_behind_seconds{job="libra",instance="a"}', values: '0x480'}
      - {series: 'libra_build_info{job="libra",instance="a",version="1.0.0"}', values: '1x480'}
      - {series: 'libra_build_info{job="libra",instance="b",version="1.0.0"}', values: '1x480'}
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="0.01"}', values: '0+99x480'}
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="0.1"}', values: '0+100x480'}
      - {series: 'libra_raft_fsync_seconds_bucket{job="libra",instance="a",le="+Inf"}', values: '0+100x480'}
      - {series: 'libra_disk_free_bytes{job="libra",instance="a"}', values: '50x480'}
      - {series: 'libra_disk_total_bytes{job="libra",instance="a"}', values: '100x480'}
      - {series: 'libra_raft_disk_full{job="libra",instance="a"}', values: '0x480'}
      - {series: 'libra_cluster_sessions{job="libra",instance="a"}', values: '7x480'}
      - {series: 'libra_sessions_max{job="libra",instance="a"}', values: '10x480'}
      - {series: 'libra_limit_rejections_total{job="libra",instance="a",limit="libra.session.max-sessions"}', values: '0x480'}
      - {series: 'libra_pool_queue_time_seconds_bucket{job="libra",instance="a",pool="p",le="1"}', values: '0+9x480'}
      - {series: 'libra_pool_queue_time_seconds_bucket{job="libra",instance="a",pool="p",le="+Inf"}', values: '0+9x480'}
      - {series: 'libra_pool_queued{job="libra",instance="a",pool="p"}', values: '5x480'}
      - {series: 'libra_pool_running{job="libra",instance="a",pool="p"}', values: '3x480'}
      - {series: 'libra_pool_started_total{job="libra",instance="a",pool="p"}', values: '0+4x480'}
      - {series: 'http_server_requests_seconds_count{job="libra",instance="a",status="200"}', values: '0+90x480'}
      - {series: 'http_server_requests_seconds_count{job="libra",instance="a",status="503"}', values: '0x480'}
      - {series: 'process_open_fds{job="libra",instance="a"}', values: '100x480'}
      - {series: 'process_max_fds{job="libra",instance="a"}', values: '1000x480'}
      - {series: 'libra_spark_server_up{job="libra",instance="a",server="sc://s:15002"}', values: '1x480'}
      - {series: 'libra_server_group_failed_starts{job="libra",instance="a",server_group="bi"}', values: '0x480'}
      - {series: 'libra_spark_calls_total{job="libra",instance="a",call="ExecutePlan",code="OK"}', values: '0+9x480'}
      - {series: 'libra_statements_failed_total{job="libra",instance="a",error_class="LIBRA_OUTCOME_UNKNOWN"}', values: '0x480'}
      - {series: 'libra_statements_failed_total{job="libra",instance="a",error_class="LIBRA_RESULT_LOST"}', values: '0x480'}
      - {series: 'libra_session_events_total{job="libra",instance="a",event="reset"}', values: '0x480'}
      - {series: 'libra_scheduler_orphaned_operations{job="libra",instance="a"}', values: '0x480'}
      - {series: 'libra_results_under_replicated{job="libra",instance="a"}', values: '0x480'}
      - {series: 'libra_results_replicas_repaired_total{job="libra",instance="a",outcome="failed"}', values: '0x480'}
      - {series: 'libra_table_locks{job="libra",instance="a",state="stuck"}', values: '0x400'}
      - {series: 'libra_table_locks{job="libra",instance="a",state="granted"}', values: '2x400'}
      - {series: 'libra_stream_stalled_seconds{job="libra",instance="a",pool="etl",stream="orders"}', values: '30x400'}
      - {series: 'libra_stream_lag_seconds{job="libra",instance="a",pool="etl",stream="orders"}', values: '60x400'}
      - {series: 'libra_stream_recent_failures{job="libra",instance="a",pool="etl",stream="orders"}', values: '0x400'}
      - {series: 'libra_batches_awaiting_termination{job="libra",instance="a"}', values: '0x400'}
      - {series: 'libra_batch_restarts_total{job="libra",instance="a"}', values: '0x400'}
      - {series: 'libra_health_up{job="libra",instance="a",component="metastore"}', values: '1x400'}
      - {series: 'libra_health_up{job="libra",instance="a",component="audit"}', values: '1x400'}
    alert_rule_test:
      - {eval_time: 100m, alertname: LibraNoLeader, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraNodeCutOff, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraNodeDown, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraNotScraped, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraElections, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraMemberLags, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraApplyLags, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraLeaseExpired, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraLeaseNotHeld, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraClockBehind, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraVersionsDiffer, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraFsyncSlow, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraDiskNearlyFull, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraDiskFull, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraNearMaxSessions, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraLimitRejections, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraQueueWaits, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraQueueStuck, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraRequestsFail, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraFileDescriptors, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraSparkUnreachable, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraSparkUnreachableFromNode, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraServerStartsFail, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraSparkCallsFail, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraOutcomesUnknown, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraSessionsReset, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraOrphanedOperationsRemain, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraResultsLost, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraResultsUnderReplicated, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraReplicaRepairsFail, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraLockStuck, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraTableIncomplete, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraStreamStalled, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraStreamLags, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraStreamFailed, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraBatchesRestartOften, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraBatchCannotRestart, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraMetastoreDown, exp_alerts: []}
      - {eval_time: 100m, alertname: LibraAuditFails, exp_alerts: []}
