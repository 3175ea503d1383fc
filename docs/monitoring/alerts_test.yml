# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'up{job="parlor", instance="a"}', values: "1x40"}
      - {series: 'up{job="parlor", instance="b"}', values: "1x3 0x40"}
      - {series: 'parlor_leader_known{job="parlor", instance="a"}', values: "1x3 0x1 1x40"}
      - {series: 'parlor_leader_known{job="parlor", instance="c"}', values: "1x3 0x40"}
      - {series: 'parlor_alarms{job="parlor", instance="a"}', values: "0x20 1x20"}
      - {series: 'parlor_alarms{job="parlor", instance="b"}', values: "0x20 1x20"}
      - {series: 'parlor_table_damaged{job="parlor", instance="a"}', values: "0x20 1x20"}
      - {series: 'parlor_quarantined{job="parlor", instance="a"}', values: "0x20 1x20"}
      - {series: 'parlor_leader_changes_total{job="parlor", instance="a"}', values: "0+1x40"}
      - {series: 'parlor_leader_changes_total{job="parlor", instance="b"}', values: "1x40"}
    alert_rule_test:
      - eval_time: 1m
        alertname: ParlorNodeDown
      - eval_time: 3m
        alertname: ParlorNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: parlor, instance: b}
            exp_annotations:
              summary: "b does not answer: one more failure and the group stands still"
              do: "docs/operations.md, A node has died"
      - eval_time: 3m
        alertname: ParlorNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: parlor, instance: c}
            exp_annotations:
              summary: "c knows no leader: it takes no writes"
              do: "parlor status on each node; docs/operations.md, The majority is lost"
      - eval_time: 4m
        alertname: ParlorShortOfRoom
      - eval_time: 6m
        alertname: ParlorShortOfRoom
        exp_alerts:
          - exp_labels: {severity: critical, job: parlor}
            exp_annotations:
              summary: "a node is short of room: the group takes only what makes room"
              do: "parlor status says which node; docs/operations.md, The disk fills up"
      - eval_time: 6m
        alertname: ParlorTableDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: parlor, instance: a}
            exp_annotations:
              summary: "a is the only node, and its table is damaged"
              do: "keep the backups that there are; docs/operations.md, The table of the only node is damaged"
      - eval_time: 6m
        alertname: ParlorStateDiffers
        exp_alerts:
          - exp_labels: {severity: critical, job: parlor, instance: a}
            exp_annotations:
              summary: "a has found a state that differs from the group's"
              do: "parlor status; parlor cluster reseed on the node in quarantine; look for damage of its disk and memory"
  - interval: 1m
    input_series:
      - {series: 'parlor_log_append_seconds_bucket{job="parlor", instance="a", le="0.05"}', values: "0+90x40"}
      - {series: 'parlor_log_append_seconds_bucket{job="parlor", instance="a", le="0.2"}', values: "0+100x40"}
      - {series: 'parlor_log_append_seconds_bucket{job="parlor", instance="a", le="+Inf"}', values: "0+100x40"}
      - {series: 'parlor_log_append_seconds_bucket{job="parlor", instance="b", le="0.05"}', values: "0+100x40"}
      - {series: 'parlor_log_append_seconds_bucket{job="parlor", instance="b", le="+Inf"}', values: "0+100x40"}
      - {series: 'parlor_long_entry_seconds{job="parlor", instance="a"}', values: "0x28 3+60x10"}
      - {series: 'parlor_long_entry_seconds{job="parlor", instance="b"}', values: "3x40"}
      - {series: 'parlor_swapped_bytes{job="parlor", instance="a"}', values: "0x20 200000000x20"}
      - {series: 'parlor_swapped_bytes{job="parlor", instance="b"}', values: "2000000x40"}
      - {series: 'parlor_table_bytes{job="parlor", instance="a"}', values: "0+30x40"}
      - {series: 'parlor_table_bytes{job="parlor", instance="b"}', values: "0+20x40"}
      - {series: 'parlor_table_map_bytes{job="parlor", instance="a"}', values: "1024x40"}
      - {series: 'parlor_table_map_bytes{job="parlor", instance="b"}', values: "1024x40"}
    promql_expr_test:
      - expr: ALERTS{alertname="ParlorTableOutgrowsMap", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorTableOutgrowsMap", alertstate="firing", instance="a", job="parlor", severity="warning"}'
            value: 1
      - expr: ALERTS{alertname="ParlorSwapped", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorSwapped", alertstate="firing", instance="a", job="parlor", severity="warning"}'
            value: 1
      - expr: ALERTS{alertname="ParlorLongEntry", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorLongEntry", alertstate="firing", instance="a", job="parlor", severity="critical"}'
            value: 1
      - expr: ALERTS{alertname="ParlorSlowDisk", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorSlowDisk", alertstate="firing", instance="a", severity="warning"}'
            value: 1
  - interval: 1m
    input_series:
      - {series: 'parlor_http_connections_refused_total{job="parlor", instance="a"}', values: "0+5x20"}
      - {series: 'parlor_http_connections_refused_total{job="parlor", instance="b"}', values: "0+0x10 500+0x10"}
    promql_expr_test:
      - expr: ALERTS{alertname="ParlorVisitorsTurnedAway", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorVisitorsTurnedAway", alertstate="firing", instance="a", job="parlor", severity="warning"}'
            value: 1
  - interval: 1m
    input_series:
      - {series: 'parlor_voters_unreached{job="parlor", instance="a"}', values: "1x20"}
      - {series: 'parlor_voters_unreached{job="parlor", instance="c"}', values: "0x20"}
      - {series: 'up{job="parlor", instance="b"}', values: "0x10 1x10"}
    promql_expr_test:
      - expr: ALERTS{alertname="ParlorNodesApart", alertstate="firing"}
        eval_time: 9m
      - expr: ALERTS{alertname="ParlorNodesApart", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="ParlorNodesApart", alertstate="firing", instance="a", job="parlor", severity="warning"}'
            value: 1
