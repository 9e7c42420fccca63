# Prometheus alert rules for the metrics of `klog serve --http`. Add this file to `rule_files`, and scrape the nodes as the job `klog`.
groups:
  - name: klog
    rules:
      - alert: KlogNodeDown
        expr: up{job="klog"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not respond"}
      - alert: KlogNoController
        expr: klog_has_controller == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} reaches no majority of the voters"}
      - alert: KlogOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions have no leader"}
      - alert: KlogUnderMinIsr
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions on {{ $labels.instance }} reject writes with acks=all"}
      - alert: KlogUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions on {{ $labels.instance }} lack an in-sync replica"}
      - alert: KlogOfflineReplicas
        expr: kafka_server_replicamanager_offlinereplicacount > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot open {{ $value }} replicas"}
      - alert: KlogDamagedLog
        expr: klog_log_damaged_partitions > 0
        for: 30m
        labels: {severity: critical}
        annotations: {summary: "A repair on {{ $labels.instance }} does not finish"}
      - alert: KlogFailedWrites
        expr: rate(kafka_server_brokertopicmetrics_failedproducerequests_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} keeps rejecting writes"}
      - alert: KlogDiskNearlyFull
        expr: klog_disk_free_bytes / klog_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk free"}
      - alert: KlogClockIsWrong
        expr: klog_clock_skew_seconds != 0 or klog_clock_expiry_paused != 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The clock of {{ $labels.instance }} differs from the cluster's"}
      - alert: KlogGroupKeepsRebalancing
        expr: sum by (consumergroup) (increase(klog_consumergroup_rebalances_total[10m])) > 20
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Group {{ $labels.consumergroup }} keeps rebalancing; 'klog group describe' says why"}
      - alert: KlogGroupFallsBehind
        expr: deriv(sum by (consumergroup) (kafka_consumergroup_lag)[15m:1m]) > 1
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "The lag of group {{ $labels.consumergroup }} keeps growing"}
