# A cluster of three nodes, which clients in the same namespace reach at klog:9092. It needs Kubernetes 1.32.
# The command line, variables and probes are tested with local processes. This file has not run on Kubernetes.
# Set the image, then:
#   kubectl create secret generic klog --from-literal=cluster-secret="$(openssl rand -hex 32)"
#   kubectl apply -f statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: klog
spec:
  serviceName: klog
  replicas: 3
  # The number of a pod is its node id.
  ordinals: {start: 1}
  # No node becomes ready without a majority, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: klog-broker}
  template:
    metadata:
      labels: {app: klog-broker}
    spec:
      automountServiceAccountToken: false
      # The Service would otherwise add variables that begin with KLOG_.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext: {runAsUser: 1000, runAsNonRoot: true, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: klog-broker}
      containers:
        - name: klog
          image: klog
          command: [klog]
          args:
            - serve
            - --node-id=$(NODE_ID)
            # A subdirectory, because the root of a volume has lost+found.
            - --data=/var/lib/kafka/data/klog
            - --listen=0.0.0.0:9092
            - --advertise=klog-$(NODE_ID).klog.$(NAMESPACE).svc:9092
            - --internal-listen=0.0.0.0:9093
            - --peers=1@klog-1.klog:9093,2@klog-2.klog:9093,3@klog-3.klog:9093
            - --http=0.0.0.0:9308
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: KLOG_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: klog, key: cluster-secret}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: internal, containerPort: 9093}
            - {name: http, containerPort: 9308}
          # A node is ready once it is back in every ISR, so a rolling update takes one replica at a time.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
          # Recovery after a crash can take long.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            failureThreshold: 180
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: klog
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app: klog-broker}
  ports:
    - {name: kafka, port: 9092}
    - {name: internal, port: 9093}
    - {name: http, port: 9308}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: klog
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: klog-broker}
