// Package parity runs scenarios on troupe and on real etcd, and reports where troupe does worse.
// README.md describes the scenarios, the rows that are compared, and how to run it.
package parity
