// Package speed measures throughput and CPU under etcd's benchmark tool, and with a full pipeline.
package speed
