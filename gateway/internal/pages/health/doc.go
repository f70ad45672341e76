// Package health serves /livez, /readyz and /health in etcd's format, and summarizes a member's health in one line.
package health
