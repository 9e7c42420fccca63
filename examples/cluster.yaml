# Start this cluster with `klog cluster up -f cluster.yaml`. Flags override the file.
name: example
port: auto # or the first node's port; the other nodes use the next ports
nodes: # a count, or a list with per-node broker configs
  - id: 1
    settings: { broker.rack: a }
  - id: 2
    settings: { broker.rack: b }
  - id: 3
    settings: { broker.rack: c }
settings: # broker configs for all nodes
  num.partitions: 3
  min.insync.replicas: 2
topics: # created if missing
  orders: { partitions: 6, replicas: 3, configs: { retention.ms: 86400000 } }
  audit: { partitions: 1, replicas: 3 }
