# Configuration of troupe. The keys are the flags of `troupe --help`. This file replaces all flags and all ETCD_* and
# TROUPE_* variables. Restart the service after a change, one member at a time.
#
# Unchanged, it runs a single member on localhost:2379. The commented settings are examples.
# For a cluster with TLS, `troupectl init NAME=HOST...` writes the certificates and a file to replace this one.

data-dir: /var/lib/troupe/data

# Cluster. Set these BEFORE the first start; afterwards the data directory decides who the members are.
# The name and the URLs are this member's own.
#name: m1
#listen-client-urls: http://192.0.2.1:2379,http://127.0.0.1:2379
#advertise-client-urls: http://192.0.2.1:2379
#listen-peer-urls: http://192.0.2.1:2380
#initial-advertise-peer-urls: http://192.0.2.1:2380

# These two are the same on all members. Give each cluster a token of its own.
#initial-cluster: m1=http://192.0.2.1:2380,m2=http://192.0.2.2:2380,m3=http://192.0.2.3:2380
#initial-cluster-token: my-cluster

# "existing" joins a running cluster after `troupectl member add`. Copy the values that it prints into this file:
# ETCD_NAME is name, ETCD_INITIAL_CLUSTER is initial-cluster, and so on.
#initial-cluster-state: new

# TLS. Without it, anyone who can reach the ports can read and change all data. Change the URLs above to https, and
# make the files readable by the user troupe. The peer CA must sign only the members' peer certificates: whoever has
# one can read and change all data, whatever the users and roles say.
#client-transport-security:
#  cert-file: /etc/troupe/server.crt
#  key-file: /etc/troupe/server.key
#  trusted-ca-file: /etc/troupe/ca.crt
#  client-cert-auth: true
#peer-transport-security:
#  cert-file: /etc/troupe/peer.crt
#  key-file: /etc/troupe/peer.key
#  trusted-ca-file: /etc/troupe/peer-ca.crt
#  client-cert-auth: true

# Space. Old revisions are kept until a compaction, and writes are refused at the quota (2 GiB by default).
# Kubernetes compacts by itself.
#auto-compaction-retention: 1h
#quota-backend-bytes: 8589934592

# Shrink the database when this percentage of it has stayed unused through three compactions. 0 turns it off.
auto-defrag-percent: 40

# Scheduled backups. Copy them to another machine. A directory outside /var/lib/troupe needs ReadWritePaths= in
# `systemctl edit troupe`.
#backup-dir: /var/lib/troupe/backups
#backup-interval: 1h
#backup-keep: 24

# Continuous backup, restorable to any moment. Mount another machine's disk here, or use S3 and encryption: see
# docs/backup.md. A mount needs RequiresMountsFor= under [Unit] in `systemctl edit troupe`.
#backup-url: /var/lib/troupe/archive

# A port for metrics and health checks only.
#listen-metrics-urls: http://192.0.2.1:2381

# Logs. Read the server log with `journalctl -u troupe`.
#log-level: info
#audit-log: /var/log/troupe/audit.log
