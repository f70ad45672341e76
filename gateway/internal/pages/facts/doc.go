// Package facts exports the metrics that describe a member and not its work: versions, features, peers, alarms and the
// process. Names and help texts are etcd's.
package facts
