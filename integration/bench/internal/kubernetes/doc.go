// Package kubernetes simulates the writes, watches and compactions of large Kubernetes clusters.
package kubernetes
