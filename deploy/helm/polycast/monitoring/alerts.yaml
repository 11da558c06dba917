# Alert rules for Prometheus, with or without the Helm chart. docs/operating/alerts.md says what to do about each alert.
#
# One job is one cluster, and its name must contain "polycast". An alert fires once for a cluster, however many agents have the problem.
# The first rules mark each such agent. The alerts count the marks, and name up to ten agents in the annotation `nodes`.
# All rules are in one group, because the later ones need the results of the earlier ones.
groups:
  - name: polycast
    interval: 1m
    rules:
      - record: job:polycast_targets:count
        expr: |
          count by (job) (up{job=~".*polycast.*"})

      # The time is measured for each agent, because in a rolling upgrade some agent is always down.
      # A target that is new, or no longer listed, does not count.
      - record: instance:polycast_problem:present
        labels: { problem: down }
        expr: |
          group by (job, instance) (
            max_over_time(up{job=~".*polycast.*"}[10m]) == 0
            and up{job=~".*polycast.*"}
            and up{job=~".*polycast.*"} offset 10m
          )

      - record: instance:polycast_problem:present
        labels: { problem: restarting }
        expr: |
          group by (job, instance) (
            changes(process_start_time_seconds{job=~".*polycast.*"}[30m]) >= 3
            unless on (job, instance) instance:polycast_problem:present{problem="down"}
          )

      # Every split has a side that sees at most half of the agents that answer.
      - record: instance:polycast_problem:present
        labels: { problem: cut-off }
        expr: |
          group by (job, instance) (
            max_over_time(polycast_members{status="alive"}[10m]) <= on (job) group_left count by (job) (polycast_members{status="alive"}) / 2
            and polycast_members{status="alive"}
            and polycast_members{status="alive"} offset 10m
          )

      - record: instance:polycast_problem:present
        labels: { problem: overloaded }
        expr: |
          group by (job, instance) (
            min_over_time(polycast_gossip_health_score[10m]) > 0
            and polycast_gossip_health_score
            and polycast_gossip_health_score offset 10m
            unless on (job, instance) instance:polycast_problem:present{problem="cut-off"}
          )

      - record: instance:polycast_problem:present
        labels: { problem: unreadable-gossip }
        expr: group by (job, instance) (rate(polycast_gossip_unreadable_packets_total[5m]) > 0)

      # An agent renews its certificate when 20 days are left.
      - record: instance:polycast_problem:present
        labels: { problem: certificate-late }
        expr: group by (job, instance) ((polycast_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400)

      - record: instance:polycast_problem:present
        labels: { problem: certificate-ending }
        expr: group by (job, instance) ((polycast_certificate_expiry_timestamp_seconds > 0) - time() < 3 * 86400)

      # The store leaves 10 % or 20 GiB free by default. This is half of that.
      - record: instance:polycast_problem:present
        labels: { problem: disk-full }
        expr: |
          group by (job, instance) (
            max_over_time(polycast_disk_free_bytes[10m]) < 0.05 * polycast_disk_size_bytes
            and polycast_disk_free_bytes < 10 * 1024 ^ 3
          )

      - record: instance:polycast_problem:present
        labels: { problem: damaged }
        expr: |
          group by (job, instance) (polycast_log_last_line_age_seconds{code="store-damaged"} < 3600)

      - record: instance:polycast_problem:present
        labels: { problem: wrong-bytes }
        expr: |
          group by (job, instance) (polycast_log_last_line_age_seconds{code="peer-sent-wrong-bytes"} < 3600)

      - record: instance:polycast_problem:present
        labels: { problem: delivery-failed }
        expr: |
          group by (job, instance) (increase(polycast_deliveries_total{result="failed"}[30m]) > 0)

      - record: instance:polycast_problem:present
        labels: { problem: delivery-paused }
        expr: |
          group by (job, instance) (polycast_deliveries_held{reason="failures"} > 0)

      - record: instance:polycast_problem:present
        labels: { problem: delivery-stuck }
        expr: |
          group by (job, instance) (polycast_deliveries_held{reason=~"no-driver|unconfirmed|lapsed"} > 0)

      - record: instance:polycast_problem:present
        labels: { problem: missed-messages }
        expr: group by (job, instance) (increase(polycast_topic_missed_messages_total[15m]) > 0)

      - record: job_problem:polycast_problem:count
        expr: count by (job, problem) (instance:polycast_problem:present)

      # More than a tenth of the agents, and more than one.
      - record: job_problem:polycast_problem:widespread
        expr: |
          (job_problem:polycast_problem:count{problem=~"down|cut-off"} > 1)
          > on (job) group_left 0.1 * job:polycast_targets:count

      - record: job:polycast_failed_receipts:increase30m
        expr: sum by (job) (increase(polycast_failed_receipts_total[30m]))

      # A ratio exists only with at least five failures, so that a few requests in a quiet night wake nobody.
      - record: job:polycast_failed_receipts:ratio30m
        expr: |
          (job:polycast_failed_receipts:increase30m >= 5)
          / (job:polycast_failed_receipts:increase30m + sum by (job) (increase(polycast_receipts_total{result="done"}[30m])))

      - record: job:polycast_mirror_failures:ratio10m
        expr: |
          (sum by (job) (increase(polycast_mirror_requests_total{kind=~"manifest|blob", code=~"5.."}[10m])) >= 5)
          / sum by (job) (increase(polycast_mirror_requests_total{kind=~"manifest|blob"}[10m]))

      - record: job:polycast_registry_failures:ratio10m
        expr: |
          (sum by (job) (increase(polycast_registry_requests_total{code=~"429|5..|none"}[10m])) >= 5)
          / sum by (job) (increase(polycast_registry_requests_total[10m]))

      # Critical: these are worth a call at night.
      - alert: PolycastManyAgentsDown
        expr: |
          job_problem:polycast_problem:widespread{problem="down"}
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have not answered for 10 minutes.'
          nodes: &nodes >-
            {{ range printf "topk(10, instance:polycast_problem:present{job=%q, problem=%q})" $labels.job $labels.problem
            | query | sortByLabel "instance" }}{{ .Labels.instance }} {{ end }}
          runbook: docs/operating/alerts.md#polycastmanyagentsdown

      - alert: PolycastClusterSplit
        expr: |
          job_problem:polycast_problem:widespread{problem="cut-off"}
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} run, and see at most half of the cluster.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastclustersplit

      # It waits longer than the two above, which would have the same cause.
      - alert: PolycastNoSeedAlive
        expr: |
          quantile by (job) (0.5, polycast_seeds{status="alive"}) == 0
          and quantile by (job) (0.5, sum by (job, instance) (polycast_seeds)) > 0
          unless on (job) job_problem:polycast_problem:widespread
        for: 12m
        labels: { severity: critical }
        annotations:
          summary: 'All seeds of {{ $labels.job }} are gone.'
          runbook: docs/operating/alerts.md#polycastnoseedalive

      - alert: PolycastCertificatesExpiring
        expr: |
          job_problem:polycast_problem:count{problem="certificate-ending"}
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'The certificates of {{ $value }} agents of {{ $labels.job }} expire within 3 days.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastcertificatesexpiring

      - alert: PolycastDeliveriesFailing
        expr: |
          job:polycast_failed_receipts:ratio30m > 0.2
          unless on (job) job_problem:polycast_problem:widespread
        for: 12m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the receipts of the last 30 minutes in {{ $labels.job }} are failures.'
          runbook: docs/operating/alerts.md#polycastdeliveriesfailing

      - alert: PolycastDeliveryStuck
        expr: |
          job_problem:polycast_problem:count{problem="delivery-stuck"}
          unless on (job) job_problem:polycast_problem:widespread
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'A delivery in {{ $labels.job }} waits for lost nodes or for a person, or a standing order has lapsed.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastdeliverystuck

      # It waits longer than the window of the ratio, so that one short outage does not fire it.
      - alert: PolycastImagePullsFailing
        expr: job:polycast_mirror_failures:ratio10m > 0.2
        for: 12m
        labels: { severity: critical }
        annotations:
          summary: 'The mirrors of {{ $labels.job }} fail {{ $value | humanizePercentage }} of the requests for images.'
          runbook: docs/operating/alerts.md#polycastimagepullsfailing

      # Warnings: these can wait for the morning.
      - alert: PolycastNotScraped
        expr: |
          absent(up{job=~".*polycast.*"})
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Prometheus has no job with "polycast" in its name, so no other alert of Polycast can fire.'
          runbook: docs/operating/alerts.md#polycastnotscraped

      - alert: PolycastAgentsDown
        expr: |
          job_problem:polycast_problem:count{problem="down"}
          unless job_problem:polycast_problem:widespread
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have not answered for 10 minutes.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastagentsdown

      # This finds the machines that have vanished from service discovery, too. The median keeps the view of one odd agent out.
      - alert: PolycastMembersDead
        expr: |
          floor(quantile by (job) (0.5, polycast_members{status="dead"})) - sum by (job) (1 - up{job=~".*polycast.*"}) > 0
          unless on (job) job_problem:polycast_problem:count{problem="cut-off"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has {{ $value }} more dead members than Prometheus has silent targets.'
          runbook: docs/operating/alerts.md#polycastmembersdead

      - alert: PolycastAgentsCutOff
        expr: |
          job_problem:polycast_problem:count{problem="cut-off"}
          unless job_problem:polycast_problem:widespread
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} run, and see at most half of the cluster.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastagentscutoff

      - alert: PolycastAgentsRestarting
        expr: |
          job_problem:polycast_problem:count{problem="restarting"}
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have restarted three times in 30 minutes.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastagentsrestarting

      - alert: PolycastAgentsOverloaded
        expr: |
          job_problem:polycast_problem:count{problem="overloaded"}
          unless on (job) job_problem:polycast_problem:widespread
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have doubted their own health for 10 minutes.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastagentsoverloaded

      - alert: PolycastGossipUnreadable
        expr: |
          job_problem:polycast_problem:count{problem="unreadable-gossip"}
          unless on (job) job_problem:polycast_problem:count{problem="cut-off"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} keep getting gossip that they cannot read.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastgossipunreadable

      - alert: PolycastCertificatesNotRenewed
        expr: |
          job_problem:polycast_problem:count{problem="certificate-late"}
          unless on (job) job_problem:polycast_problem:count{problem="certificate-ending"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} are at least 6 days late with the renewal of their certificates.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastcertificatesnotrenewed

      - alert: PolycastDiskFull
        expr: |
          job_problem:polycast_problem:count{problem="disk-full"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of the data directory is nearly full on {{ $value }} agents of {{ $labels.job }}.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastdiskfull

      - alert: PolycastStoreDamaged
        expr: |
          job_problem:polycast_problem:count{problem="damaged"}
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have found damaged chunks on their disks.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycaststoredamaged

      - alert: PolycastWrongBytes
        expr: |
          job_problem:polycast_problem:count{problem="wrong-bytes"}
        labels: { severity: warning }
        annotations:
          summary: 'A peer in {{ $labels.job }} has sent wrong bytes. The logs of these nodes name it.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastwrongbytes

      # It waits until a full disk would be known as the cause.
      - alert: PolycastErrorsLogged
        expr: |
          count by (job, code) (
            polycast_log_last_line_age_seconds{level="error"} < 1800
            unless on (job, instance) instance:polycast_problem:present{problem="disk-full"}
          )
        for: 11m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents of {{ $labels.job }} have logged an error. Run: polycast explain {{ $labels.code }}'
          nodes: >-
            {{ range printf "bottomk(10, polycast_log_last_line_age_seconds{job=%q, code=%q} < 1800)" $labels.job $labels.code
            | query | sortByLabel "instance" }}{{ .Labels.instance }} {{ end }}
          runbook: docs/operating/alerts.md#polycasterrorslogged

      - alert: PolycastDeliveryFailed
        expr: |
          job_problem:polycast_problem:count{problem="delivery-failed"}
          unless on (job) job:polycast_failed_receipts:ratio30m > 0.2
        labels: { severity: warning }
        annotations:
          summary: 'A delivery in {{ $labels.job }} has reached none of its members.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastdeliveryfailed

      - alert: PolycastDeliveryPaused
        expr: |
          job_problem:polycast_problem:count{problem="delivery-paused"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'A rolling delivery in {{ $labels.job }} has paused, because too many members have failed.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastdeliverypaused

      - alert: PolycastRegistryFailing
        expr: |
          job:polycast_registry_failures:ratio10m > 0.5
          unless job:polycast_mirror_failures:ratio10m > 0.2
        for: 12m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of {{ $labels.job }} to registries fail.'
          runbook: docs/operating/alerts.md#polycastregistryfailing

      - alert: PolycastMessagesMissed
        expr: |
          job_problem:polycast_problem:count{problem="missed-messages"}
        labels: { severity: warning }
        annotations:
          summary: 'Subscribers at {{ $value }} agents of {{ $labels.job }} have missed messages.'
          nodes: *nodes
          runbook: docs/operating/alerts.md#polycastmessagesmissed
