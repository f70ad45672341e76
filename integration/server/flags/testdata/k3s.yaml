# The keys that k3s generates.
advertise-client-urls: https://localhost:2379
initial-advertise-peer-urls: https://localhost:2380
initial-cluster: m1=https://localhost:2380
listen-client-urls: https://localhost:2379
listen-peer-urls: https://localhost:2380
name: m1
data-dir: data
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
initial-cluster-state: new
log-outputs:
- stderr
logger: zap
snapshot-count: 10000
socket-options: {reuse-address: true, reuse-port: true}
client-transport-security:
  cert-file: tls.crt
  client-cert-auth: true
  key-file: tls.key
  trusted-ca-file: ca.crt
peer-transport-security:
  cert-file: tls.crt
  client-cert-auth: true
  key-file: tls.key
  trusted-ca-file: ca.crt
