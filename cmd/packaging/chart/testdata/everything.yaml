# Turns on every object and every optional field. With secrets.yaml, it covers each branch of the templates.
size: 5
image: {repository: registry.example.com/troupe, tag: "1", pullSecrets: [registry]}
storage: {size: 20Gi, className: fast}
resources: {limits: {memory: 2Gi}}
tls:
  certManager: {issuerRef: {name: my-ca, kind: ClusterIssuer}, dnsNames: [etcd.example.com]}
rootPassword: {secret: root}
backup:
  url: s3://backups/production?region=eu-west-1&endpoint=https://s3.example.com
  credentialsSecret: s3
  encryptTo: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
  verify: {schedule: "17 3 * * *", maxAge: 10m}
restore: {moment: 2000004711, users: latest, chain: c1-000001, identitySecret: backup-key}
leaderPriorities: [5, 10]
monitoring: {serviceMonitor: true, alerts: true, dropSeries: true, labels: {release: prometheus}}
networkPolicy:
  enabled: true
  clients: [{podSelector: {matchLabels: {app: shop}}}]
  metrics: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
antiAffinity: required
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {app.kubernetes.io/name: troupe}}
priorityClassName: system-cluster-critical
serviceAccountName: default
podAnnotations: {example.com/owner: shop}
extraArgs: [--auto-compaction-retention=5m]
extraEnv: [{name: TROUPE_MAX_TXN_OPS, value: "256"}]
updateStrategy: RollingUpdate
podSecurityContext: {runAsUser: 1000680000, supplementalGroups: [2000]}
