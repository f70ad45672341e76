// Package kubernetes simulates the writes, watches, reads and compactions of Kubernetes clusters.
package kubernetes
