# Rules for Prometheus: docs/metrics.md. Written for the job "parlor".
groups:
  - name: parlor
    rules:
      - alert: ParlorNodeDown
        expr: up{job="parlor"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer: one more failure and the group stands still"
          do: "docs/operations.md, A node has died"
      - alert: ParlorNoLeader
        expr: parlor_leader_known == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: it takes no writes"
          do: "parlor status on each node; docs/operations.md, The majority is lost"
      - alert: ParlorNodesApart
        expr: parlor_voters_unreached > 0 unless on (job) up{job="parlor"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not reach a node that runs: if the leader fails, there may be no other"
          do: "parlor status says who does not reach whom; mend the network between the two"
      - alert: ParlorShortOfRoom
        expr: max by (job) (parlor_alarms) > 0
        labels: {severity: critical}
        annotations:
          summary: "a node is short of room: the group takes only what makes room"
          do: "parlor status says which node; docs/operations.md, The disk fills up"
      - alert: ParlorRoomRunsOut
        expr: predict_linear(parlor_disk_free_bytes[6h], 3 * 24 * 3600) < parlor_disk_needed_bytes and parlor_disk_free_bytes < 0.5 * parlor_disk_total_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: at this rate there is too little room on the disk within three days"
          do: "make the disk larger or remove data before the group takes no more"
      - alert: ParlorStateDiffers
        expr: parlor_quarantined == 1 or increase(parlor_state_mismatches_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found a state that differs from the group's"
          do: "parlor status; parlor cluster reseed on the node in quarantine; look for damage of its disk and memory"
      - alert: ParlorTableDamaged
        expr: parlor_table_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is the only node, and its table is damaged"
          do: "keep the backups that there are; docs/operations.md, The table of the only node is damaged"
      - alert: ParlorLeaderChanges
        expr: increase(parlor_leader_changes_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} changes of leader in a quarter of an hour"
          do: "the network between the nodes, or a machine that stands still: parlor doctor on each"
      - alert: ParlorLagging
        expr: parlor_peer_reachable == 1 and parlor_peer_lag_entries > 5000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} entries behind"
          do: "parlor status says so if it has no room for the table that it is sent; else its disk or its network is too slow: parlor doctor there"
      - alert: ParlorLongEntry
        expr: parlor_long_entry_seconds > 15
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has been at one log entry for {{ $value }} s: its reads and writes wait"
          do: "do not restart it, that begins the entry again; parlor status names the command"
      - alert: ParlorSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(parlor_log_append_seconds_bucket[10m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one in a hundred writes takes {{ $value }} s to reach the disk"
          do: "parlor doctor; what else writes to that disk?"
      - alert: ParlorSlowWrites
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(parlor_propose_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one in a hundred writes takes {{ $value }} s"
          do: "compare log appends, checkpoints and load of the nodes"
      - alert: ParlorTableOutgrowsMap
        expr: parlor_table_bytes / parlor_table_map_bytes > 0.8
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its table has filled {{ $value | humanizePercentage }} of its address space, and the node ends when that is full"
          do: "restart the nodes, one at a time; lift ulimit -v (LimitAS=) if there is one"
      - alert: ParlorSwapped
        expr: parlor_swapped_bytes > 32 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize1024 }}B of its memory are in swap, and all its clients wait while a page comes back"
          do: "docs/configuration.md, Memory"
      - alert: ParlorClockSkew
        expr: abs(parlor_peer_clock_skew_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.peer }} is {{ $value }} s off the leader's"
          do: "have somebody keep the clocks right (chrony, systemd-timesyncd)"
      - alert: ParlorCertificateEnds
        expr: (parlor_certificate_expiry_timestamp_seconds - time()) < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate for {{ $labels.use }} ends in {{ $value | humanizeDuration }}"
          do: "http, resp: put another one into the files. cluster: it should have renewed itself, see the log; parlor cert renew"
      - alert: ParlorErrors
        expr: sum by (instance) (rate(parlor_http_requests_total{status=~"5.."}[5m])) > 0.01 * sum by (instance) (rate(parlor_http_requests_total[5m])) and sum by (instance) (rate(parlor_http_requests_total{status=~"5.."}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} requests a second fail"
          do: "its log has each with its request id"
      - alert: ParlorVisitorsTurnedAway
        expr: rate(parlor_http_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for more connections of browsers"
          do: "look who holds them (ss -tn); docs/configuration.md, Connections"
      - alert: ParlorConsumerBehind
        expr: parlor_pipeline_pending_events > 1000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer }} of {{ $labels.site }} is {{ $value }} events behind"
          do: "what the webhook's receiver answers is in the log"
