// Package leaderfailures kills, freezes, cuts off and pauses the leaders of real clusters, while the other members get
// every kind of write. None of those may fail, and package history must find every guarantee kept.
//
// Clusters that are mixed with etcd 3.5, etcd 3.7 or 0.5.0, which repeats no write, may fail writes. But they fail no
// more than the same cluster does with 0.5.0 in place of this version.
//
// The tests need the build tag long. CI runs each failure once.
//
//	just campaign writes-in-failover count=200 mixed=24 clusters=4
package leaderfailures
