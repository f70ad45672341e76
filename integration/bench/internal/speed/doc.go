// Package speed measures throughput and CPU under etcd's benchmark tool, with a full pipeline, and during a backup.
package speed
