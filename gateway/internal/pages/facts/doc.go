// Package facts exports the metrics that describe a member itself rather than its workload: versions, feature gates,
// peers, alarms and the process. Except for troupe_version, the names and help texts are the same as in etcd.
package facts
