# The keys and values of etcd 3.5's sample file.
advertise-client-urls: http://localhost:2379
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cors:
data-dir:
discovery:
discovery-fallback: proxy
discovery-proxy:
discovery-srv:
election-timeout: 1000
enable-pprof: true
force-new-cluster: false
heartbeat-interval: 100
initial-advertise-peer-urls: http://localhost:2380
initial-cluster:
initial-cluster-state: new
initial-cluster-token: etcd-cluster
listen-client-urls: http://localhost:2379
listen-peer-urls: http://localhost:2380
log-level: debug
log-outputs: [stderr]
logger: zap
max-snapshots: 5
max-wals: 5
name: default
proxy: "off"
proxy-dial-timeout: 1000
proxy-failure-wait: 5000
proxy-read-timeout: 0
proxy-refresh-interval: 30000
proxy-write-timeout: 5000
quota-backend-bytes: 0
self-signed-cert-validity: 1
snapshot-count: 10000
strict-reconfig-check: false
wal-dir:
client-transport-security: {auto-tls: false, cert-file: , client-cert-auth: false, key-file: , trusted-ca-file: }
enable-v2: true
peer-transport-security:
  auto-tls: false
  cert-file:
  client-cert-auth: false
  key-file:
  trusted-ca-file:
  allowed-cn:
  allowed-hostname:
