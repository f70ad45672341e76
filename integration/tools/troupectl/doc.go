// Package troupectl tests the troupectl program against troupe and etcd, and compares it with etcdctl.
package troupectl
