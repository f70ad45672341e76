// Package troupectl tests the troupectl program against troupe. With -tags slow,compat, it repeats tests against etcd
// and compares troupectl with etcdctl.
package troupectl
