# Apply with `klog topic apply -f topics.yaml`. With --prune, topics and configs that are not listed here are deleted.
topics:
  orders:
    partitions: 6
    configs:
      cleanup.policy: compact
      min.compaction.lag.ms: 60000
  clicks:
    partitions: 12
    replicas: 1
    configs:
      retention.ms: 86400000
      compression.type: zstd
  audit: {} # uses the broker defaults
