apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: default}}
- {apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: swordfish}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: settings}
  data: {agent: "007", country: "no", empty: "", unix: "a \n\tb 🎭\n\n", windows: "a\r\n b\r\n"}
  binaryData: {blob: AP8=}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec: &workload
    selector: &selector {matchLabels: {app: web}}
    template: &template
      metadata: {labels: {app: web}}
      spec: &pod
        containers:
        - name: web
          image: nginx:1.27
          args: [--port=80, "-", "*"]
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}]
          ports: [{name: http, containerPort: 80}]
          readinessProbe: {httpGet: {port: http}}
          resources: {limits: {cpu: "1", memory: 128Mi}}
          securityContext: {runAsUser: 0, privileged: false}
        volumes: [{name: scratch, emptyDir: {}}, {name: settings, configMap: {name: settings}}]
- {apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {<<: *workload, replicas: 0}}
- {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web}, spec: *workload}
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: web}, spec: *workload}
- {apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: web}, revision: 1, data: *workload}
- {apiVersion: v1, kind: PodTemplate, metadata: {name: web}, template: *template}
- {apiVersion: v1, kind: Pod, metadata: {name: web}, spec: *pod}
- {apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: &job {template: {spec: {<<: *pod, restartPolicy: Never}}}}
- {apiVersion: batch/v1, kind: CronJob, metadata: {name: often}, spec: {schedule: "*/5 * * * *", jobTemplate: {spec: *job}}}
- {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, ports: [{port: 80}]}}
- {apiVersion: v1, kind: Node, metadata: {name: one}, status: {capacity: {cpu: 2, memory: 4Gi}}}
- {apiVersion: v1, kind: Event, metadata: {name: web}, involvedObject: {namespace: shop}, message: 'Pulled: "nginx"'}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 50%, selector: *selector}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: low}, value: -10}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local}, provisioner: none}
- {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open}, spec: {ingress: [{}]}}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: web}, spec: {renewTime: "2026-01-02T03:04:05.000006Z"}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: web}
  spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Widget, plural: widgets}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
