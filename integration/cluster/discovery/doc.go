// Package discovery tests v3 discovery with real processes: troupe and etcd, as members and as the discovery service.
package discovery
