// Package doctor tests troupectl doctor and troupectl top against real clusters with staged problems. Most
// tests need -tags slow,compat: their clusters include etcd, or the printed fixes call etcdctl.
package doctor
