# Ships the logs of all containers on each node to the topic `logs`, exactly once.
# Set the image and the brokers, then: kubectl apply -n logging -f daemonset.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: klog
spec:
  selector:
    matchLabels: {app: klog}
  template:
    metadata:
      labels: {app: klog}
    spec:
      automountServiceAccountToken: false
      tolerations:
        - operator: Exists
      containers:
        - name: klog
          image: klog
          command: [klog]
          args:
            - produce
            - logs
            - --create
            - --follow=/var/log/pods/*/*/*.log
            # Its own messages would be shipped, and could cause more.
            - --exclude=/var/log/pods/*_klog-*/klog/*
            - --input=cri
            # The positions belong to the node, because each pod has another host name.
            - --txn=klog-$(NODE_NAME)
            - --header=node=$(NODE_NAME)
            # One partition keeps the lines of a pod in order.
            - --map=.key=.headers.pod
            # A line that is too large must not stop the others.
            - --failed=/var/log/klog/failed.jsonl
            - --http=0.0.0.0:9400
          env:
            - name: KLOG_BROKERS
              value: kafka:9092
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
          ports:
            - {name: metrics, containerPort: 9400}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
          securityContext:
            runAsUser: 0 # the owner of the logs
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: pods, mountPath: /var/log/pods, readOnly: true}
            - {name: failed, mountPath: /var/log/klog}
      volumes:
        - name: pods
          hostPath: {path: /var/log/pods}
        - name: failed
          hostPath: {path: /var/log/klog, type: DirectoryOrCreate}
