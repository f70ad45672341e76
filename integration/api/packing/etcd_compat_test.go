//go:build compat

package packing

import "troupe/integration/harness"

func init() { servers = append(servers, harness.Etcd) }
