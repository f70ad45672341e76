// Package usage counts what calls cost, by client, connection and key prefix, for /debug/clients. It also keeps
// each client's last denial.
//
// Handlers record on their own goroutines, without allocating. The package starts no goroutine and reads no clock:
// callers pass the time, and counts expire when they are next touched. Clients choose the names, so the tables have a
// fixed size and keep the heaviest names (see table). No name becomes a metric's label.
package usage
