# Keys from install guides, several of which etcd ignores.
advertise-client-urls: https://localhost:2379
initial-advertise-peer-urls: https://localhost:2380
initial-cluster: m1=https://localhost:2380
listen-client-urls: https://localhost:2379
listen-peer-urls: https://localhost:2380
name: m1
Data-dir: data
debug: false
log-package-levels:
quota-backend-bytes: 8.589934592e+09
corrupt-check-time: 3600000000000
v2-deprecation: not-yet
client-transport-security:
  cert-file: tls.crt
  client-cert-auth: true
  key-file: tls.key
  trusted-ca-file: ca.crt
  ca-file: ca.crt
  auto-tls: true
peer-transport-security:
  cert-file: tls.crt
  peer-client-cert-auth: true
  key-file: tls.key
  trusted-ca-file: ca.crt
  auto-tls: true
