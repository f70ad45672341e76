# Three members; clients use http://troupe-client:2379. TLS and authentication are off, so every pod that can reach
# the ports has full access. See ../installing.md and ../security.md.
apiVersion: v1
kind: Service
metadata:
  name: troupe
  labels: {app.kubernetes.io/name: troupe}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: troupe}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: troupe-client
  labels: {app.kubernetes.io/name: troupe}
spec:
  selector: {app.kubernetes.io/name: troupe}
  ports:
    - {name: client, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: troupe
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: troupe}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: troupe
spec:
  serviceName: troupe
  # Changing this number does not change the cluster's membership.
  replicas: 3
  # No member is ready until a second one runs, at the first start and after a full outage.
  podManagementPolicy: Parallel
  # Under Parallel, a rolling update would stop a member while another is down. Update by evicting the pods instead,
  # which obeys the PodDisruptionBudget.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: troupe}
  template:
    metadata:
      labels: {app.kubernetes.io/name: troupe}
    spec:
      automountServiceAccountToken: false
      # Service links are variables named TROUPE_*, which the server would take for settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # Make this "required" if you have three or more nodes.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: troupe}
      containers:
        - name: troupe
          # Load the image on every node, or name your registry here and remove the pull policy.
          image: troupe:0.3.0
          imagePullPolicy: Never
          command: [troupe]
          args:
            - --name=$(POD)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://$(POD).$(DOMAIN):2379
            - --initial-advertise-peer-urls=http://$(POD).$(DOMAIN):2380
            - --initial-cluster=troupe-0=http://troupe-0.$(DOMAIN):2380,troupe-1=http://troupe-1.$(DOMAIN):2380,troupe-2=http://troupe-2.$(DOMAIN):2380
            - --initial-cluster-token=$(DOMAIN)
            - --auto-compaction-retention=1h
            - --auto-defrag-percent=40
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: troupe.$(NAMESPACE).svc
          # Further settings, such as ETCD_INITIAL_CLUSTER_STATE. Changing them restarts no pod.
          envFrom:
            - configMapRef: {name: troupe, optional: true}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Only readiness depends on the quorum: a restart would not bring it back.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # The 2 GiB quota, copies for defragmentation and snapshots, and the WAL.
          requests: {storage: 10Gi}
