# Run with: promtool test rules alerts_test.yaml
#
# Each alert is tested just above and just below its threshold, and must not fire early.
# The scrape interval is 15 s unless a test is about slower scrapes.
rule_files: [alerts.yaml]
evaluation_interval: 5s
tests:
  - name: no alert fires for two healthy clusters during a rolling restart
    interval: 15s
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x240}
      - {series: 'up{job="sema", instance="b"}', values: 1x240}
      - {series: 'up{job="sema-b", instance="c"}', values: 1x240}
      - {series: 'sema_has_leader{job="sema", instance="a"}', values: 1x100 _x4 1x136}
      - {series: 'sema_has_leader{job="sema", instance="b"}', values: 1x240}
      - {series: 'sema_has_leader{job="sema-b", instance="c"}', values: 1x240}
      - {series: 'sema_ready{job="sema", instance="a"}', values: 1x100 _x4 0x3 1x133}
      - {series: 'sema_quarantined{job="sema", instance="a"}', values: 0x100 _x4 0x136}
      - {series: 'sema_raft_commit_index{job="sema", instance="a"}', values: 0+1000x240}
      - {series: 'sema_raft_applied_index{job="sema", instance="a"}', values: 0+1000x240}
      - {series: 'sema_raft_applied_index{job="sema", instance="b"}', values: 0+1000x240}
      # A second cluster with a much higher log index.
      - {series: 'sema_raft_commit_index{job="sema-b", instance="c"}', values: 900000+10x240}
      - {series: 'sema_raft_applied_index{job="sema-b", instance="c"}', values: 900000+10x240}
      - {series: 'sema_leader_changes_total{job="sema", instance="a"}', values: 5x100 _x4 1 2x135}
      - {series: 'sema_leader_changes_total{job="sema", instance="b"}', values: 5x100 6x10 7x10 8x120}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="0.032768"}', values: 0+1000x240}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="+Inf"}', values: 0+1000x240}
      - {series: 'sema_disk_slow_operations{job="sema", instance="a"}', values: 0x240}
      - {series: 'sema_queue_commands{job="sema", instance="a"}', values: 100x240}
      - {series: 'sema_queue_limit_commands{job="sema", instance="a"}', values: 65536x240}
      - {series: 'sema_overloaded_total{job="sema", instance="a"}', values: 3x240}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Acquire", code="OK"}', values: 0+1000x240}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Acquire", code="NOT_LEADER"}', values: 0x100 60x140}
      - {series: 'sema_overdue_holds{job="sema", instance="a"}', values: 11x240}
      - {series: 'sema_holds_ended_total{job="sema", instance="a", how="forced"}', values: 3x240}
      - {series: 'sema_holds_ended_total{job="sema", instance="a", how="released"}', values: 0+1000x240}
      - {series: 'sema_cluster_time_lag_seconds{job="sema", instance="a"}', values: 0.2x240}
      - {series: 'sema_snapshots_total{job="sema", instance="a", result="failed"}', values: 1x240}
      - {series: 'sema_snapshots_total{job="sema", instance="a", result="ok"}', values: 0+1x240}
      - {series: 'sema_certificate_not_after_seconds{job="sema", instance="a", port="grpc"}', values: 2000000x240}
      - {series: 'sema_state_bytes{job="sema", instance="a"}', values: 79x240}
      - {series: 'sema_state_limit_bytes{job="sema", instance="a"}', values: 100x240}
      - {series: 'sema_waiting_calls{job="sema", instance="a"}', values: 79x240}
      - {series: 'sema_waiting_limit_calls{job="sema", instance="a"}', values: 100x240}
      - {series: 'sema_full_total{job="sema", instance="a", what="memory"}', values: 5x240}
      - {series: 'sema_disk_free_bytes{job="sema", instance="a"}', values: 100x240}
      - {series: 'sema_disk_needed_bytes{job="sema", instance="a"}', values: 99x240}
      # An unrelated job.
      - {series: 'up{job="semaphore", instance="d"}', values: 0x240}
      - {series: 'sema_ready{job="semaphore", instance="d"}', values: 0x240}
    promql_expr_test:
      # Check the whole hour, so that a pending alert has time to fire.
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))', eval_time: 1h, exp_samples: []}

  - name: SemaNoLeader fires only for the cluster without a leader
    interval: 15s
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x40}
      - {series: 'up{job="sema", instance="b"}', values: 1x40}
      - {series: 'sema_has_leader{job="sema", instance="a"}', values: 1x40}
      - {series: 'sema_has_leader{job="sema", instance="b"}', values: 0x40}
      - {series: 'up{job="sema-b", instance="c"}', values: 1x40}
      - {series: 'sema_has_leader{job="sema-b", instance="c"}', values: 1x3 0x37}
    alert_rule_test:
      - {alertname: SemaNoLeader, eval_time: 65s, exp_alerts: []}
      - alertname: SemaNoLeader
        eval_time: 75s
        exp_alerts:
          - exp_labels: {job: sema-b, severity: critical}
            exp_annotations:
              summary: "No node of sema-b has a leader. The cluster cannot grant, renew or release locks."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanoleader

  - name: SemaSeveralLeaders fires if the nodes of one job form two clusters
    interval: 15s
    input_series:
      - {series: 'sema_raft_state{job="sema", instance="a", state="leader"}', values: 1x40}
      - {series: 'sema_raft_state{job="sema", instance="b", state="leader"}', values: 0x3 1x37}
      - {series: 'sema_raft_state{job="sema-b", instance="c", state="leader"}', values: 1x40}
    alert_rule_test:
      - {alertname: SemaSeveralLeaders, eval_time: 170s, exp_alerts: []}
      - alertname: SemaSeveralLeaders
        eval_time: 180s
        exp_alerts:
          - exp_labels: {job: sema, severity: critical}
            exp_annotations:
              summary: "The nodes of sema form 2 clusters. Two clients can hold the same lock."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaseveralleaders

  - name: SemaSeveralLeaders does not fire for a single cluster
    interval: 15s
    input_series:
      # In a failover, the new leader is scraped before the old one.
      - {series: 'sema_raft_state{job="sema-failover", instance="a", state="leader"}', values: 1x9 0x31}
      - {series: 'sema_raft_state{job="sema-failover", instance="b", state="leader"}', values: 0x8 1x32}
      - {series: 'sema_raft_state{job="sema-failover", instance="a", state="follower"}', values: 0x9 1x31}
      # Two services select the same pod.
      - {series: 'sema_raft_state{job="sema-twice", instance="a", service="one", state="leader"}', values: 1x40}
      - {series: 'sema_raft_state{job="sema-twice", instance="a", service="two", state="leader"}', values: 1x40}
      # The leader dies while Prometheus restarts, so its series is never marked as stale.
      - {series: 'sema_raft_state{job="sema-dead", instance="a", state="leader"}', values: 1x8}
      - {series: 'sema_raft_state{job="sema-dead", instance="b", state="leader"}', values: 0x8 1x32}
      # Two namespaces have a cluster each.
      - {series: 'sema_raft_state{job="sema", namespace="one", instance="a", state="leader"}', values: 1x40}
      - {series: 'sema_raft_state{job="sema", namespace="two", instance="b", state="leader"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="SemaSeveralLeaders", alertstate="firing"}[10m])', eval_time: 10m, exp_samples: []}

  - name: SemaNoLeader fires when all nodes are unreachable
    interval: 15s
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x3 0x37}
      - {series: 'up{job="sema", instance="b"}', values: 1x3 0x37}
      - {series: 'sema_has_leader{job="sema", instance="a"}', values: 1x3 _x37}
      - {series: 'sema_has_leader{job="sema", instance="b"}', values: 1x3 _x37}
    alert_rule_test:
      - {alertname: SemaNoLeader, eval_time: 65s, exp_alerts: []}
      - alertname: SemaNoLeader
        eval_time: 75s
        exp_alerts:
          - exp_labels: {job: sema, severity: critical}
            exp_annotations:
              summary: "No node of sema has a leader. The cluster cannot grant, renew or release locks."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanoleader

  - name: SemaNoLeader fires when there are no targets
    interval: 15s
    input_series:
    alert_rule_test:
      - {alertname: SemaNoLeader, eval_time: 5s, exp_alerts: []}
      - alertname: SemaNoLeader
        eval_time: 15s
        exp_alerts:
          - exp_labels: {job: sema, severity: critical}
            exp_annotations:
              summary: "No node of sema has a leader. The cluster cannot grant, renew or release locks."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanoleader

  - name: SemaNodeDown fires after a minute
    interval: 15s
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x3 0x37}
      - {series: 'up{job="sema", instance="b"}', values: 1x3 0x3 1x34}
    alert_rule_test:
      - {alertname: SemaNodeDown, eval_time: 115s, exp_alerts: []}
      - alertname: SemaNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a is unreachable. Another failure may cost the cluster its quorum."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanodedown

  - name: SemaMemberMissing fires with fewer targets than members, but not during a restart
    interval: 1m
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x30}
      - {series: 'up{job="sema", instance="b"}', values: 1x2 _x5 1x2 _x20}
      - {series: 'sema_voting_members{job="sema", instance="a"}', values: 2x30}
      - {series: 'sema_voting_members{job="sema", instance="b"}', values: 1x2 _x5 2x2 _x20}
      - {series: 'up{job="sema-b", instance="a"}', values: 0x30}
      - {series: 'up{job="sema-b", instance="b"}', values: 1x30}
      - {series: 'sema_voting_members{job="sema-b", instance="b"}', values: 2x30}
    alert_rule_test:
      - {alertname: SemaMemberMissing, eval_time: 15m, exp_alerts: []}
      - alertname: SemaMemberMissing
        eval_time: 28m
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "sema has 2 voting members, but Prometheus has fewer targets. A member may be permanently gone."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semamembermissing

  - name: SemaNodeNotReady fires after a minute
    interval: 15s
    input_series:
      - {series: 'sema_ready{job="sema", instance="a"}', values: 1x3 0x37}
      - {series: 'sema_ready{job="sema", instance="b"}', values: 1x3 0x3 1x34}
    alert_rule_test:
      - {alertname: SemaNodeNotReady, eval_time: 115s, exp_alerts: []}
      - alertname: SemaNodeNotReady
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a is running but not ready. See /readyz for the reason."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanodenotready

  - name: SemaNodeQuarantined fires at once, and SemaNoLeader only if no other node has a leader
    interval: 15s
    input_series:
      - {series: 'up{job="sema", instance="a"}', values: 1x40}
      - {series: 'up{job="sema", instance="b"}', values: 1x40}
      - {series: 'sema_quarantined{job="sema", instance="a"}', values: 0x3 1x37}
      - {series: 'sema_quarantined{job="sema", instance="b"}', values: 0x40}
      - {series: 'sema_ready{job="sema", instance="a"}', values: 1x3 0x37}
      - {series: 'sema_has_leader{job="sema", instance="a"}', values: 1x3 0x37}
      - {series: 'sema_has_leader{job="sema", instance="b"}', values: 1x20 0x20}
    alert_rule_test:
      - {alertname: SemaNodeQuarantined, eval_time: 55s, exp_alerts: []}
      - alertname: SemaNodeQuarantined
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: critical}
            exp_annotations:
              summary: "Node a is quarantined and does not recover by itself. Save its data before you delete it."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanodequarantined
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="SemaNodeQuarantined"}', value: 1}
          - {labels: '{alertname="SemaNodeNotReady"}', value: 1}
      - expr: count(ALERTS{alertname="SemaNoLeader", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 1}]

  - name: SemaNodeBehind fires at more than 5,000 entries behind the node's own cluster
    interval: 15s
    input_series:
      - {series: 'sema_raft_commit_index{job="sema", instance="a"}', values: 20000x40}
      - {series: 'sema_raft_applied_index{job="sema", instance="a"}', values: 14999x40}
      - {series: 'sema_raft_applied_index{job="sema", instance="b"}', values: 15000x40}
      - {series: 'sema_raft_commit_index{job="sema-b", instance="c"}', values: 90000x40}
      - {series: 'sema_raft_applied_index{job="sema-b", instance="c"}', values: 90000x40}
    alert_rule_test:
      - {alertname: SemaNodeBehind, eval_time: 2m55s, exp_alerts: []}
      - alertname: SemaNodeBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a has not applied 5001 entries that were committed a minute ago."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semanodebehind

  - name: SemaNodeBehind ignores staggered scrapes of a busy cluster
    interval: 1m
    input_series:
      - {series: 'sema_raft_commit_index{job="sema", instance="a"}', values: 0+60000x20}
      - {series: 'sema_raft_applied_index{job="sema", instance="a"}', values: 0+60000x20}
      - {series: 'sema_raft_applied_index{job="sema", instance="b"}', values: 0 0+60000x19}
    alert_rule_test:
      - {alertname: SemaNodeBehind, eval_time: 5m, exp_alerts: []}
      - {alertname: SemaNodeBehind, eval_time: 10m, exp_alerts: []}

  - name: SemaLeaderChanges fires at five changes in 15 minutes
    interval: 15s
    input_series:
      - {series: 'sema_leader_changes_total{job="sema", instance="a"}', values: 1x60 2 3 4 5x20 6x60}
      - {series: 'sema_leader_changes_total{job="sema-b", instance="b"}', values: 1x60 2 3 4 5x90}
    alert_rule_test:
      - {alertname: SemaLeaderChanges, eval_time: 15m55s, exp_alerts: []}
      - {alertname: SemaLeaderChanges, eval_time: 21m10s, exp_alerts: []}
      - alertname: SemaLeaderChanges
        eval_time: 21m15s
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "The leader of sema changed at least five times in 15 minutes."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaleaderchanges

  - name: SemaLeaderChanges ignores four changes with a scrape interval of a minute
    interval: 1m
    input_series:
      - {series: 'sema_leader_changes_total{job="sema", instance="a"}', values: 1x10 2 3 4 5x20}
    alert_rule_test:
      - {alertname: SemaLeaderChanges, eval_time: 13m, exp_alerts: []}
      - {alertname: SemaLeaderChanges, eval_time: 20m, exp_alerts: []}
      - {alertname: SemaLeaderChanges, eval_time: 25m, exp_alerts: []}

  - name: SemaDiskSlow fires when more than 1% of writes are slow
    interval: 15s
    input_series:
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="0.032768"}', values: 0+98x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="0.065536"}', values: 0+100x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="+Inf"}', values: 0+100x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="b", what="log", le="0.032768"}', values: 0+995x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="b", what="log", le="0.065536"}', values: 0+1000x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="b", what="log", le="+Inf"}', values: 0+1000x40}
    alert_rule_test:
      - {alertname: SemaDiskSlow, eval_time: 2m10s, exp_alerts: []}
      - alertname: SemaDiskSlow
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Disk syncs on a are slow, which can make elections fail."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semadiskslow

  - name: SemaDiskSlow fires when an operation stalls on an idle disk
    interval: 15s
    input_series:
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="0.032768"}', values: 5x40}
      - {series: 'sema_disk_write_seconds_bucket{job="sema", instance="a", what="log", le="+Inf"}', values: 5x40}
      - {series: 'sema_disk_slow_operations{job="sema", instance="a"}', values: 0x3 1 0x36}
      - {series: 'sema_disk_slow_operations{job="sema", instance="b"}', values: 0x40}
    alert_rule_test:
      - {alertname: SemaDiskSlow, eval_time: 2m55s, exp_alerts: []}
      - alertname: SemaDiskSlow
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Disk syncs on a are slow, which can make elections fail."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semadiskslow
      - {alertname: SemaDiskSlow, eval_time: 6m15s, exp_alerts: []}

  - name: SemaQueueLong fires after 30 seconds, relative to the node's own limit
    interval: 15s
    input_series:
      - {series: 'sema_queue_commands{job="sema", instance="a"}', values: 0x3 501x37}
      - {series: 'sema_queue_limit_commands{job="sema", instance="a"}', values: 1000x40}
      - {series: 'sema_queue_commands{job="sema-b", instance="c"}', values: 0x3 500x37}
      - {series: 'sema_queue_limit_commands{job="sema-b", instance="c"}', values: 1000x40}
    alert_rule_test:
      - {alertname: SemaQueueLong, eval_time: 85s, exp_alerts: []}
      - alertname: SemaQueueLong
        eval_time: 90s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "The leader's proposal queue is more than half full. Requests are rejected when it fills up."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaqueuelong

  - name: SemaOverloaded fires on the first rejection
    interval: 15s
    input_series:
      - {series: 'sema_overloaded_total{job="sema", instance="a"}', values: 5x20 35x20}
      - {series: 'sema_overloaded_total{job="sema-b", instance="c"}', values: 5x40}
    alert_rule_test:
      - {alertname: SemaOverloaded, eval_time: 5m10s, exp_alerts: []}
      - alertname: SemaOverloaded
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {job: sema, severity: critical}
            exp_annotations:
              summary: "sema is overloaded and rejects 0.10 requests per second."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaoverloaded

  - name: SemaOverloaded fires with a scrape interval of a minute
    interval: 1m
    input_series:
      - {series: 'sema_overloaded_total{job="sema", instance="a"}', values: 5x5 29x20}
    alert_rule_test:
      - {alertname: SemaOverloaded, eval_time: 5m50s, exp_alerts: []}
      - alertname: SemaOverloaded
        eval_time: 6m30s
        exp_alerts:
          - exp_labels: {job: sema, severity: critical}
            exp_annotations:
              summary: "sema is overloaded and rejects 0.10 requests per second."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaoverloaded

  - name: SemaErrors fires above 1% for five minutes, ignoring busy locks, forwarded requests and interrupted waits
    interval: 15s
    input_series:
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Acquire", code="OK"}', values: 0+980x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Acquire", code="INTERNAL"}', values: 0+20x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Touch", code="OK"}', values: 0+995x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Touch", code="UNAVAILABLE"}', values: 0+5x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Release", code="OK"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Release", code="NOT_HELD"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Get", code="OK"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="peer", method="Get", code="NOT_LEADER"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="OK"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="DEADLINE_EXCEEDED"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="OUTCOME_UNKNOWN"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="UNKNOWN"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="CANCELED"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="ATTEMPT_FINISHED"}', values: 0+500x80}
      - {series: 'sema_calls_total{job="sema-b", instance="a", from="client", method="Acquire", code="OK"}', values: 0+1000x80}
    alert_rule_test:
      - {alertname: SemaErrors, eval_time: 5m10s, exp_alerts: []}
      - alertname: SemaErrors
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {job: sema, method: Acquire, severity: warning}
            exp_annotations:
              summary: "More than 1% of Acquire requests are failing."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaerrors

  - name: SemaErrors sums error codes and counts deadlines of methods other than Wait
    interval: 15s
    input_series:
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Touch", code="OK"}', values: 0+985x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Touch", code="DEADLINE_EXCEEDED"}', values: 0+9x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="process", method="Touch", code="OUTCOME_UNKNOWN"}', values: 0+6x80}
    alert_rule_test:
      - {alertname: SemaErrors, eval_time: 5m10s, exp_alerts: []}
      - alertname: SemaErrors
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {job: sema, method: Touch, severity: warning}
            exp_annotations:
              summary: "More than 1% of Touch requests are failing."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaerrors

  - name: SemaErrors counts waits that the cluster cannot serve
    interval: 15s
    input_series:
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="OK"}', values: 0+988x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="INTERNAL"}', values: 0+4x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="NOT_LEADER"}', values: 0+4x80}
      - {series: 'sema_calls_total{job="sema", instance="a", from="client", method="Wait", code="UNAVAILABLE"}', values: 0+4x80}
    alert_rule_test:
      - alertname: SemaErrors
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {job: sema, method: Wait, severity: warning}
            exp_annotations:
              summary: "More than 1% of Wait requests are failing."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaerrors

  - name: SemaOverdueGrowing fires above ten locks after 30 minutes
    interval: 1m
    input_series:
      - {series: 'sema_overdue_holds{job="sema", instance="a"}', values: 0+1x60}
      - {series: 'sema_overdue_holds{job="sema-b", instance="c"}', values: 10x60}
      - {series: 'sema_overdue_holds{job="sema-d", instance="d"}', values: 100-1x60}
    alert_rule_test:
      - {alertname: SemaOverdueGrowing, eval_time: 40m, exp_alerts: []}
      - alertname: SemaOverdueGrowing
        eval_time: 41m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "41 locks have expired without being released, and the number is growing."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaoverduegrowing

  - name: SemaHoldersMissing fires after three minutes, and failovers neither delay nor resolve it
    interval: 15s
    input_series:
      - {series: 'sema_lock_holders_expected{job="sema", instance="a", name="shards/"}', values: 64x40}
      - {series: 'sema_lock_holders_expected{job="sema", instance="b", name="shards/"}', values: 64x40}
      # One holder is missing from 1m to 8m. There is no leader at 2m and at 5m.
      - {series: 'sema_lock_holders{job="sema", instance="a", name="shards/"}', values: 64x3 63x3 stale _x13 63x9 64x8}
      - {series: 'sema_lock_holders{job="sema", instance="b", name="shards/"}', values: _x10 63x9 stale}
      # Another cluster uses the same name.
      - {series: 'sema_lock_holders_expected{job="sema-b", instance="c", name="shards/"}', values: 64x40}
      - {series: 'sema_lock_holders{job="sema-b", instance="c", name="shards/"}', values: 65x40}
    alert_rule_test:
      - {alertname: SemaHoldersMissing, eval_time: 235s, exp_alerts: []}
      - {alertname: SemaHoldersMissing, eval_time: 8m, exp_alerts: []}
      - alertname: SemaHoldersMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: sema, name: shards/, severity: critical}
            exp_annotations:
              summary: "sema reports fewer holders of shards/ than the expected 64. Work may have stopped."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaholdersmissing
      - alertname: SemaHoldersMissing
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {job: sema, name: shards/, severity: critical}
            exp_annotations:
              summary: "sema reports fewer holders of shards/ than the expected 64. Work may have stopped."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaholdersmissing

  - name: SemaHoldersMissing fires if no leader reports a name, but not during a failover or for a name that needs no holder
    interval: 15s
    input_series:
      - {series: 'sema_lock_holders_expected{job="sema", instance="a", name="leader"}', values: 1x40}
      - {series: 'sema_lock_holders_expected{job="sema", instance="a", name="exports"}', values: 0x40}
      - {series: 'sema_lock_holders{job="sema", instance="a", name="leader"}', values: 1x3 stale _x3 1x11 stale}
    alert_rule_test:
      - {alertname: SemaHoldersMissing, eval_time: 4m, exp_alerts: []}
      - {alertname: SemaHoldersMissing, eval_time: 475s, exp_alerts: []}
      - alertname: SemaHoldersMissing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: sema, name: leader, severity: critical}
            exp_annotations:
              summary: "sema reports fewer holders of leader than the expected 1. Work may have stopped."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaholdersmissing

  - name: SemaHoldersMissing names the lock if the targets have a label "name" of their own
    interval: 15s
    input_series:
      - {series: 'sema_lock_holders_expected{job="sema", instance="a", name="pod-a", exported_name="scheduler"}', values: 1x20}
      - {series: 'sema_lock_holders_expected{job="sema", instance="a", name="pod-a", exported_name="shards/"}', values: 2x20}
      - {series: 'sema_lock_holders_expected{job="sema", instance="b", name="pod-b", exported_name="scheduler"}', values: 1x20}
      - {series: 'sema_lock_holders_expected{job="sema", instance="b", name="pod-b", exported_name="shards/"}', values: 2x20}
      - {series: 'sema_lock_holders{job="sema", instance="a", name="pod-a", exported_name="scheduler"}', values: 0x20}
      - {series: 'sema_lock_holders{job="sema", instance="a", name="pod-a", exported_name="shards/"}', values: 2x20}
    alert_rule_test:
      - alertname: SemaHoldersMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: sema, name: scheduler, severity: critical}
            exp_annotations:
              summary: "sema reports fewer holders of scheduler than the expected 1. Work may have stopped."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaholdersmissing

  - name: SemaHoldersMissing works if the targets differ only in their label "name"
    interval: 15s
    input_series:
      - {series: 'sema_lock_holders_expected{job="sema", instance="proxy", name="pod-a", exported_name="shards/"}', values: 2x20}
      - {series: 'sema_lock_holders_expected{job="sema", instance="proxy", name="pod-b", exported_name="shards/"}', values: 2x20}
      - {series: 'sema_lock_holders{job="sema", instance="proxy", name="pod-a", exported_name="shards/"}', values: 1x20}
      - {series: 'sema_lock_holders{job="sema", instance="proxy", name="pod-b", exported_name="shards/"}', values: 1x20}
    alert_rule_test:
      - alertname: SemaHoldersMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: sema, name: shards/, severity: critical}
            exp_annotations:
              summary: "sema reports fewer holders of shards/ than the expected 2. Work may have stopped."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaholdersmissing

  - name: SemaDeadlock fires after a minute and ignores shorter deadlocks
    interval: 15s
    input_series:
      - {series: 'sema_deadlocks{job="sema", instance="a"}', values: 0x3 2x16 0x20}
      - {series: 'sema_deadlocks{job="sema-b", instance="b"}', values: 0x5 1x2 0x32}
    alert_rule_test:
      - {alertname: SemaDeadlock, eval_time: 115s, exp_alerts: []}
      - {alertname: SemaDeadlock, eval_time: 6m, exp_alerts: []}
      - alertname: SemaDeadlock
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "Suspected deadlocks in sema: 2. The leader's log names the owners and their locks."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semadeadlock

  - name: SemaForcedReleases fires for ten minutes after a forced release
    interval: 15s
    input_series:
      - {series: 'sema_holds_ended_total{job="sema", instance="a", how="forced"}', values: 0x40 1x80}
      - {series: 'sema_holds_ended_total{job="sema", instance="a", how="released"}', values: 0+10x120}
      - {series: 'sema_holds_ended_total{job="sema-b", instance="a", how="released"}', values: 0+10x120}
    alert_rule_test:
      - {alertname: SemaForcedReleases, eval_time: 10m10s, exp_alerts: []}
      - {alertname: SemaForcedReleases, eval_time: 20m30s, exp_alerts: []}
      - alertname: SemaForcedReleases
        eval_time: 10m15s
        exp_alerts:
          - exp_labels: {job: sema, severity: info}
            exp_annotations:
              summary: "Forced releases in the last 10 minutes: 1. See the audit log for the caller."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaforcedreleases

  - name: SemaClockLag fires above five seconds in either direction
    interval: 15s
    input_series:
      - {series: 'sema_cluster_time_lag_seconds{job="sema", instance="a"}', values: 0x3 -90x37}
      - {series: 'sema_cluster_time_lag_seconds{job="sema", instance="b"}', values: 5x40}
    alert_rule_test:
      - {alertname: SemaClockLag, eval_time: 115s, exp_alerts: []}
      - alertname: SemaClockLag
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Cluster time and the wall clock on a have diverged by 1m 30s."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaclocklag

  - name: SemaSnapshotsFail fires on the first failure
    interval: 15s
    input_series:
      - {series: 'sema_snapshots_total{job="sema", instance="a", result="failed"}', values: 0x40 1x10}
      - {series: 'sema_snapshots_total{job="sema", instance="a", result="ok"}', values: 0+1x50}
      - {series: 'sema_snapshots_total{job="sema", instance="b", result="ok"}', values: 0+1x50}
    alert_rule_test:
      - {alertname: SemaSnapshotsFail, eval_time: 10m10s, exp_alerts: []}
      - alertname: SemaSnapshotsFail
        eval_time: 10m15s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a cannot write snapshots, so its log will grow until the disk is full."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semasnapshotsfail

  - name: SemaReadPanics fires on the first panic
    interval: 15s
    input_series:
      - {series: 'sema_read_panics_total{job="sema", instance="a"}', values: 0x40 1x10}
      - {series: 'sema_read_panics_total{job="sema", instance="b"}', values: 0x50}
    alert_rule_test:
      - {alertname: SemaReadPanics, eval_time: 10m10s, exp_alerts: []}
      - alertname: SemaReadPanics
        eval_time: 10m15s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "A read has failed because of a bug in node a. Locks are not affected."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semareadpanics

  - name: SemaMemoryScarce uses the limit of the smallest node
    interval: 15s
    input_series:
      - {series: 'sema_state_bytes{job="sema", instance="a"}', values: 100x10 150x30}
      - {series: 'sema_state_bytes{job="sema", instance="b"}', values: 100x10 170x30}
      - {series: 'sema_state_limit_bytes{job="sema", instance="a"}', values: 200x40}
      - {series: 'sema_state_limit_bytes{job="sema", instance="b"}', values: 1000x40}
      - {series: 'sema_state_bytes{job="sema-b", instance="c"}', values: 160x40}
      - {series: 'sema_state_limit_bytes{job="sema-b", instance="c"}', values: 200x40}
    alert_rule_test:
      - {alertname: SemaMemoryScarce, eval_time: 3m40s, exp_alerts: []}
      - alertname: SemaMemoryScarce
        eval_time: 3m45s
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "sema is using 85% of its memory for locks. New locks are rejected at 100%."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semamemoryscarce

  - name: SemaWaitersScarce fires for a single node
    interval: 15s
    input_series:
      - {series: 'sema_waiting_calls{job="sema", instance="a"}', values: 80x40}
      - {series: 'sema_waiting_calls{job="sema", instance="b"}', values: 80x10 81x30}
      - {series: 'sema_waiting_limit_calls{job="sema", instance="a"}', values: 100x40}
      - {series: 'sema_waiting_limit_calls{job="sema", instance="b"}', values: 100x40}
    alert_rule_test:
      - {alertname: SemaWaitersScarce, eval_time: 3m40s, exp_alerts: []}
      - alertname: SemaWaitersScarce
        eval_time: 3m45s
        exp_alerts:
          - exp_labels: {job: sema, instance: b, severity: warning}
            exp_annotations:
              summary: "Node b is at 81% of its limit on waiting requests. New waiters are rejected at 100%."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semawaitersscarce

  - name: SemaFull fires on the first rejection
    interval: 15s
    input_series:
      - {series: 'sema_full_total{job="sema", instance="a", what="memory"}', values: 0x10 1x30}
      - {series: 'sema_full_total{job="sema", instance="a", what="disks"}', values: 7x40}
      - {series: 'sema_full_total{job="sema", instance="b", what="memory"}', values: 3x40}
    alert_rule_test:
      - {alertname: SemaFull, eval_time: 2m40s, exp_alerts: []}
      - alertname: SemaFull
        eval_time: 2m45s
        exp_alerts:
          - exp_labels: {job: sema, what: memory, severity: critical}
            exp_annotations:
              summary: "sema is rejecting new locks because it is out of capacity (memory)."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semafull

  - name: SemaDiskFull fires below the space that the node needs
    interval: 15s
    input_series:
      - {series: 'sema_disk_free_bytes{job="sema", instance="a"}', values: 1048576x40}
      - {series: 'sema_disk_free_bytes{job="sema", instance="b"}', values: 1048576x10 524288x30}
      - {series: 'sema_disk_needed_bytes{job="sema", instance="a"}', values: 1048576x40}
      - {series: 'sema_disk_needed_bytes{job="sema", instance="b"}', values: 1048576x40}
    alert_rule_test:
      - {alertname: SemaDiskFull, eval_time: 3m10s, exp_alerts: []}
      - alertname: SemaDiskFull
        eval_time: 3m15s
        exp_alerts:
          - exp_labels: {job: sema, instance: b, severity: critical}
            exp_annotations:
              summary: "The disk of b has 512kiB free. New locks are rejected unless a majority of the nodes has enough space."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semadiskfull

  - name: SemaCertificateExpires fires in the last fifth of a one-week lifetime, which starts at 14m
    interval: 15s
    input_series:
      - {series: 'sema_certificate_not_before_seconds{job="sema", instance="a", port="grpc"}', values: -483000x120}
      - {series: 'sema_certificate_not_after_seconds{job="sema", instance="a", port="grpc"}', values: 121800x120}
      # This certificate is renewed in time.
      - {series: 'sema_certificate_not_before_seconds{job="sema", instance="b", port="grpc"}', values: -483000x50 0x70}
      - {series: 'sema_certificate_not_after_seconds{job="sema", instance="b", port="grpc"}', values: 121800x50 604800x70}
    alert_rule_test:
      - {alertname: SemaCertificateExpires, eval_time: 24m, exp_alerts: []}
      - alertname: SemaCertificateExpires
        eval_time: 24m10s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, port: grpc, severity: warning}
            exp_annotations:
              summary: "The certificate for the grpc port of a expires in 1d 9h 25m 50s."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semacertificateexpires

  - name: SemaCertificateExpires fires two weeks before a long-lived certificate expires, per port
    interval: 15s
    input_series:
      - {series: 'sema_certificate_not_before_seconds{job="sema", instance="a", port="raft"}', values: -30326340x80}
      - {series: 'sema_certificate_not_before_seconds{job="sema", instance="a", port="grpc"}', values: -30326340x80}
      - {series: 'sema_certificate_not_after_seconds{job="sema", instance="a", port="raft"}', values: 1209660x80}
      - {series: 'sema_certificate_not_after_seconds{job="sema", instance="a", port="grpc"}', values: 1296000x80}
    alert_rule_test:
      - {alertname: SemaCertificateExpires, eval_time: 11m, exp_alerts: []}
      - alertname: SemaCertificateExpires
        eval_time: 11m5s
        exp_alerts:
          - exp_labels: {job: sema, instance: a, port: raft, severity: warning}
            exp_annotations:
              summary: "The certificate for the raft port of a expires in 13d 23h 49m 55s."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semacertificateexpires

  - name: SemaAccessBypassed fires after five minutes
    interval: 15s
    input_series:
      - {series: 'sema_access_unchecked_nodes{job="sema", instance="a"}', values: 0x10 1x40}
      - {series: 'sema_access_unchecked_nodes{job="sema", instance="b"}', values: 0x10 1x40}
      # This cluster is in the middle of enabling access control.
      - {series: 'sema_access_unchecked_nodes{job="sema-b", instance="a"}', values: 0x10 2x10 1x8 0x20}
    alert_rule_test:
      - {alertname: SemaAccessBypassed, eval_time: 7m30s, exp_alerts: []}
      - alertname: SemaAccessBypassed
        eval_time: 7m45s
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "Access control is not enforced on 1 of the nodes of sema. Their clients have full access."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaaccessbypassed

  - name: SemaAccessFilesDiffer fires after 30 minutes
    interval: 1m
    input_series:
      - {series: 'sema_access_files{job="sema", instance="a"}', values: 1x5 2x60}
      - {series: 'sema_access_files{job="sema-b", instance="a"}', values: 1x5 2x20 1x40}
    alert_rule_test:
      - {alertname: SemaAccessFilesDiffer, eval_time: 35m, exp_alerts: []}
      - alertname: SemaAccessFilesDiffer
        eval_time: 36m
        exp_alerts:
          - exp_labels: {job: sema, severity: warning}
            exp_annotations:
              summary: "The nodes of sema have 2 different access files."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaaccessfilesdiffer

  - name: SemaAccessFileRejected fires after a minute
    interval: 15s
    input_series:
      - {series: 'sema_access_file_rejected{job="sema", instance="a"}', values: 0x3 1x37}
      - {series: 'sema_access_file_rejected{job="sema", instance="b"}', values: 0x3 1x3 0x34}
    alert_rule_test:
      - {alertname: SemaAccessFileRejected, eval_time: 115s, exp_alerts: []}
      - alertname: SemaAccessFileRejected
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a rejected its access file. A deleted token may still work, and the node may not restart."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaaccessfilerejected

  - name: SemaIssuerKeysStale fires after ten minutes
    interval: 15s
    input_series:
      - {series: 'sema_stale_issuers{job="sema", instance="a"}', values: 0x3 2x60}
      - {series: 'sema_stale_issuers{job="sema", instance="b"}', values: 0x3 1x30 0x30}
    alert_rule_test:
      - {alertname: SemaIssuerKeysStale, eval_time: 655s, exp_alerts: []}
      - alertname: SemaIssuerKeysStale
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: sema, instance: a, severity: warning}
            exp_annotations:
              summary: "Node a cannot update the keys of a JWT issuer. JWTs with a new key fail, and a withdrawn key still works."
              runbook_url: https://github.com/semanode/sema/blob/main/docs/troubleshooting.md#semaissuerkeysstale

  - name: alerts keep the namespace, and do not mix clusters whose jobs have the same name
    interval: 15s
    input_series:
      - {series: 'up{namespace="one", job="sema", instance="a"}', values: 1x20}
      - {series: 'up{namespace="two", job="sema", instance="a"}', values: 1x20}
      - {series: 'sema_has_leader{namespace="one", job="sema", instance="a"}', values: 0x20}
      - {series: 'sema_has_leader{namespace="two", job="sema", instance="a"}', values: 1x20}
      - {series: 'sema_raft_commit_index{namespace="one", job="sema", instance="a"}', values: 10x20}
      - {series: 'sema_raft_commit_index{namespace="two", job="sema", instance="a"}', values: 9000x20}
      - {series: 'sema_raft_applied_index{namespace="one", job="sema", instance="a"}', values: 10x20}
      - {series: 'sema_raft_applied_index{namespace="two", job="sema", instance="a"}', values: 10x20}
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="SemaNoLeader", namespace="one"}', value: 1}
          - {labels: '{alertname="SemaNodeBehind", namespace="two"}', value: 1}
