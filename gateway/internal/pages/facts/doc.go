// Package facts exports the metrics that describe a member itself rather than its workload: versions, feature gates,
// peers, alarms and the process. The names and help texts are the same as in etcd.
package facts
